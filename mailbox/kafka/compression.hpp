// The four compressions of Kafka's record batches.
#pragma once

#include "base/result.hpp"

#include <cstdint>
#include <string>
#include <string_view>

namespace posthorn::kafka {

enum class codec : std::uint8_t { none = 0, gzip = 1, snappy = 2, lz4 = 3, zstd = 4 };

// `overloaded`: the result would exceed `size_max` bytes. `corrupted`: the input is malformed.
[[nodiscard]] result<std::string> decompress(codec how, std::string_view input, std::size_t size_max);
[[nodiscard]] std::string compress(codec how, std::string_view input);

}  // namespace posthorn::kafka
