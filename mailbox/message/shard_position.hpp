// An actor's shard key hashes to a position, and each shard owns a range of positions. Both the cluster metadata
// and the store use it to find an actor's shard.
#pragma once

#include "mailbox/message/outbox_ids.hpp"

#include <charconv>
#include <cstdint>
#include <string_view>

namespace posthorn {

// The part of an actor's id that selects its shard.
struct shard_key {
  // The values are stored.
  enum class part : std::uint8_t {
    whole_id = 0,
    before_separator = 1,
    position = 2,  // the id is the position itself, as for the queues of an activity
  };
  part from = part::whole_id;
  char separator = 0;

  friend bool operator==(const shard_key&, const shard_key&) = default;
};

// Both ends belong to the range.
struct shard_range {
  std::uint32_t first = 0, last = UINT32_MAX;
};

// This function is part of the store format, and must never change.
[[nodiscard]] inline std::uint32_t shard_position(shard_key key, std::string_view id) noexcept {
  if (key.from == shard_key::part::position) {
    std::uint32_t position = 0;
    if (std::from_chars(id.data(), id.data() + id.size(), position).ec == std::errc{}) return position;
  }
  if (key.from == shard_key::part::before_separator) id = id.substr(0, id.find(key.separator));
  // The last byte of an id hardly reaches the high bits of FNV-1a, so these are mixed once more.
  const auto hash = lasting_hash(id);
  return static_cast<std::uint32_t>((hash ^ (hash >> 32U)) * 0x9e3779b97f4a7c15U >> 32U);
}

}  // namespace posthorn
