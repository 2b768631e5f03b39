// The checksum of Kafka's record batches.
#pragma once

#include <cstddef>
#include <cstdint>
#include <span>

namespace posthorn::kafka {

// Uses the CPU's instruction if there is one.
[[nodiscard]] std::uint32_t crc32c(std::span<const std::byte> data) noexcept;
[[nodiscard]] std::uint32_t crc32c_by_table(std::span<const std::byte> data) noexcept;

}  // namespace posthorn::kafka
