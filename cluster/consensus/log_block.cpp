#include "cluster/consensus/log_block.hpp"

#define XXH_INLINE_ALL
#include <xxhash.h>

#include <bit>
#include <cstring>

namespace posthorn::cluster {
namespace {

static_assert(std::endian::native == std::endian::little);

struct block_header {
  std::uint64_t number, oldest, size, content_checksum;
  std::uint64_t checksum;  // covers the four before it
};
static_assert(sizeof(block_header) == log_header_size);

std::uint64_t header_checksum(const block_header& header, std::uint64_t salt) noexcept {
  return log_checksum({reinterpret_cast<const char*>(&header), offsetof(block_header, checksum)}, salt);
}

}  // namespace

std::uint64_t log_checksum(std::string_view octets, std::uint64_t salt) noexcept {
  return XXH3_64bits_withSeed(octets.data(), octets.size(), salt);
}

std::size_t sealed_size(std::size_t content_size) noexcept {
  return (sizeof(block_header) + content_size + log_sector_size - 1) / log_sector_size * log_sector_size;
}

void seal_in_place(char* target, const log_block& block, std::uint64_t salt) noexcept {
  block_header header{block.number, block.oldest, block.content.size(), log_checksum(block.content, salt), 0};
  header.checksum = header_checksum(header, salt);
  std::memcpy(target, &header, sizeof header);
  const auto end = sizeof header + block.content.size();
  std::memset(target + end, 0, sealed_size(block.content.size()) - end);
}

std::string seal(const log_block& block, std::uint64_t salt) {
  std::string octets(sealed_size(block.content.size()), '\0');
  block.content.copy(octets.data() + log_header_size, block.content.size());
  seal_in_place(octets.data(), block, salt);
  return octets;
}

std::optional<std::uint64_t> number_in_header(std::string_view bytes, std::uint64_t salt) noexcept {
  block_header header{};
  if (bytes.size() < sizeof header) return std::nullopt;
  std::memcpy(&header, bytes.data(), sizeof header);
  if (header.number == 0 || header.checksum != header_checksum(header, salt)) return std::nullopt;
  return header.number;
}

std::optional<log_block> unseal(std::string_view octets, std::uint64_t salt) noexcept {
  if (!number_in_header(octets, salt)) return std::nullopt;
  block_header header{};
  std::memcpy(&header, octets.data(), sizeof header);
  const auto content = octets.substr(sizeof header, header.size);
  if (content.size() != header.size || log_checksum(content, salt) != header.content_checksum)
    return std::nullopt;
  return log_block{header.number, header.oldest, content};
}

}  // namespace posthorn::cluster
