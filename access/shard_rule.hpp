// The rules that assign durable actors to shards. They are data in the cluster metadata, so that a node can
// route to a kind that its program does not have (docs/adr/0027-shards.md).
//
// An actor's shard key hashes to a *position*, and each shard owns a range of positions.
//
// Threads   plain values.
#pragma once

#include "base/result.hpp"

#include <cstdint>
#include <string>
#include <string_view>

namespace posthorn {

// Members of a cluster support shards from this version of their protocol on.
inline constexpr std::uint16_t sharding_protocol = 5;
// From this version on, they support splits, the recovery of actors, forgetting, maps and indexes.
inline constexpr std::uint16_t succession_protocol = 6;

// The metadata keeps a cluster singleton as a kind with one shard, whose name starts with this.
inline constexpr std::string_view singleton_prefix = "singleton:";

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

// The shards that a program requests for one kind.
struct shard_rule {
  static constexpr std::uint32_t count_max = 256;
  // No shards are created beyond this number of Raft groups, because every node follows every group.
  static constexpr std::size_t groups_max = 2048;

  std::string service{};  // empty if the kind is not sharded
  std::uint32_t count = 1, replicas = 3;
  shard_key key{};

  [[nodiscard]] bool is_sharded() const noexcept { return !service.empty(); }
  friend bool operator==(const shard_rule&, const shard_rule&) = default;
};

// Both ends belong to the range.
struct shard_range {
  std::uint32_t first = 0, last = UINT32_MAX;
};

// This function is part of the store format, and must never change.
[[nodiscard]] std::uint32_t shard_position(shard_key key, std::string_view id) noexcept;
// Divides all positions evenly among `count` shards.
[[nodiscard]] shard_range range_of_shard(std::uint32_t index, std::uint32_t count);

// Divides a range evenly into `count` pieces, and returns one of them.
[[nodiscard]] shard_range piece_of(shard_range whole, std::uint32_t index, std::uint32_t count);

// Returns `refused`, with a remedy, if the kind cannot have this rule.
[[nodiscard]] result<void> check_shard_rule(const std::string& kind, const shard_rule& rule);
// Returns a phrase such as "the id before the first '.'".
[[nodiscard]] std::string describe(shard_key key);

}  // namespace posthorn
