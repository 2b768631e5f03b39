// The rules that assign durable actors to shards. They are data in the cluster metadata, so that a node can
// route to a kind that its program does not have (docs/internals/adr/0027-shards.md).
//
// An actor's shard key hashes to a *position*, and each shard owns a range of positions.
//
// Threads   plain values.
#pragma once

#include "base/result.hpp"
#include "mailbox/message/shard_position.hpp"

#include <cstdint>
#include <string>
#include <string_view>

namespace posthorn {

// An entry of the metadata's log creates shards only if the log had reached this member protocol by then.
inline constexpr std::uint16_t sharding_protocol = 5;
// The same for splits and the recovery of actors.
inline constexpr std::uint16_t succession_protocol = 6;

// The metadata keeps a cluster singleton as a kind with one shard, whose name starts with this.
inline constexpr std::string_view singleton_prefix = "singleton:";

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

// Divides all positions evenly among `count` shards.
[[nodiscard]] shard_range range_of_shard(std::uint32_t index, std::uint32_t count);

// Divides a range evenly into `count` pieces, and returns one of them.
[[nodiscard]] shard_range piece_of(shard_range whole, std::uint32_t index, std::uint32_t count);

// Returns `refused`, with a remedy, if the kind cannot have this rule.
[[nodiscard]] result<void> check_shard_rule(const std::string& kind, const shard_rule& rule);
// Returns a phrase such as "the id before the first '.'".
[[nodiscard]] std::string describe(shard_key key);

}  // namespace posthorn
