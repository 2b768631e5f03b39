#include "persist/lmdb/record.hpp"

#define XXH_INLINE_ALL
#include <xxhash.h>

#include <cstring>
#include <string>

namespace posthorn {

void write_record(std::span<std::byte> buffer, const record& r, std::uint64_t seed) noexcept {
  expects(buffer.size() == record::header_size + r.bytes.size(), "a record fills its buffer");
  if (!r.bytes.empty()) std::memcpy(buffer.data() + record::header_size, r.bytes.data(), r.bytes.size());
  seal_record(buffer, r.flags, seed);
}

void seal_record(std::span<std::byte> buffer, std::uint32_t flags, std::uint64_t seed) noexcept {
  expects(buffer.size() - record::header_size <= UINT32_MAX,
          "a record has a header, and its size fits there");
  const auto size = static_cast<std::uint32_t>(buffer.size() - record::header_size);
  std::memcpy(buffer.data() + 8, &flags, 4);
  std::memcpy(buffer.data() + 12, &size, 4);
  const std::uint64_t checksum = XXH3_64bits_withSeed(buffer.data() + 8, buffer.size() - 8, seed);
  std::memcpy(buffer.data(), &checksum, 8);
}

result<record> read_record(std::span<const std::byte> stored, std::uint64_t seed) {
  if (stored.size() < record::header_size) return corrupted("a record is too short");
  std::uint64_t checksum = 0;
  std::memcpy(&checksum, stored.data(), 8);
  if (XXH3_64bits_withSeed(stored.data() + 8, stored.size() - 8, seed) != checksum) {
    return corrupted("a record's checksum does not match its content");
  }
  record r;
  std::uint32_t size = 0;
  std::memcpy(&r.flags, stored.data() + 8, 4);
  std::memcpy(&size, stored.data() + 12, 4);
  if (size != stored.size() - record::header_size)
    return corrupted("a record's size does not match its content");
  r.bytes = stored.subspan(record::header_size);
  return r;
}

result<std::span<const std::byte>> read_plain_record(std::span<const std::byte> stored, std::uint64_t seed) {
  const auto r = read_record(stored, seed);
  if (!r) return r.error();
  if (r->flags != 0) return corrupted("a record has flags that this version does not know");
  return r->bytes;
}

std::uint64_t seed_of_key(std::span<const std::byte> key) noexcept {
  return XXH3_64bits(key.data(), key.size());
}

}  // namespace posthorn
