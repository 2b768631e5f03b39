// The file format of one write: a header with checksums, the content, and zeros up to the end of a sector
// (docs/internals/store.md).
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

namespace posthorn::cluster {

inline constexpr std::size_t log_sector_size = 512, log_header_size = 40;

struct log_block {
  std::uint64_t number = 0;  // counts the writes of a log, from 1
  std::uint64_t oldest = 0;  // the log consists of the writes from this one on
  std::string_view content{};
};

[[nodiscard]] std::uint64_t log_checksum(std::string_view octets, std::uint64_t salt) noexcept;
[[nodiscard]] std::size_t sealed_size(std::size_t content_size) noexcept;
// No client knows the salt, so no client can send data that would look like a valid block inside an old one.
[[nodiscard]] std::string seal(const log_block& block, std::uint64_t salt);
// The content must already be in `target`, after the space for the header. `target` must be large enough for
// the sealed size.
void seal_in_place(char* target, const log_block& block, std::uint64_t salt) noexcept;
// Returns the number of the write if the bytes begin with an undamaged header, whatever the state of its
// content.
[[nodiscard]] std::optional<std::uint64_t> number_in_header(std::string_view bytes,
                                                            std::uint64_t salt) noexcept;
// Returns nullopt unless the bytes begin with a complete block.
[[nodiscard]] std::optional<log_block> unseal(std::string_view octets, std::uint64_t salt) noexcept;

}  // namespace posthorn::cluster
