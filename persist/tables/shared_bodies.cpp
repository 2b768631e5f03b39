#include "persist/tables/shared_bodies.hpp"

#include "persist/lmdb/keys.hpp"
#include "persist/lmdb/record.hpp"

#include <cstring>
#include <span>

namespace posthorn {

sequence shared_place_of(const envelope& message) {
  return {std::uint64_t{message.fan_out_number()} << 32U | (seed_of_key(message.bytes()) & UINT32_MAX)};
}

result<std::uint64_t> read_reference_count(const cursor::item& item) {
  const auto bytes =
      read_plain_record(item.value, seed_of(shared_counts, message_key::sequence_of(item.key)));
  if (!bytes) return bytes.error();
  std::uint64_t count = 0;
  if (bytes->size() != sizeof count) return corrupted("the count of a shared message has an invalid size");
  std::memcpy(&count, bytes->data(), sizeof count);
  return count;
}

result<std::uint64_t> reference_count(cursor& messages, sequence place) {
  const auto item = messages.find(message_key{shared_counts, place});
  if (!item) return item.error();
  return *item ? read_reference_count(**item) : result<std::uint64_t>{0};
}

result<void> set_reference_count(cursor& messages, sequence place, std::uint64_t count) {
  const message_key key{shared_counts, place};
  if (count == 0) {
    const auto item = messages.find(key);
    if (!item) return item.error();
    return *item ? messages.erase() : result<void>{};
  }
  const auto buffer = messages.reserve(key, record::header_size + sizeof count);
  if (!buffer) return buffer.error();
  write_record(*buffer, {0, std::as_bytes(std::span{&count, 1})}, seed_of(shared_counts, place));
  return {};
}

}  // namespace posthorn
