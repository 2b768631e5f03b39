// Decides which Raft groups are split when an operator raises the number of shards.
//
// Threads   plain functions.
#pragma once

#include "access/access_registry.hpp"
#include "access/group_record.hpp"

#include <map>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn {

struct split_plan {
  std::map<group_id, std::uint32_t> pieces{};  // only groups that are split; empty if nothing has to change
  std::map<std::string, shard_rule> rules{};   // of all kinds in the groups
};

// Returns the groups that hold a kind, or else all kinds of a service, ordered by id.
[[nodiscard]] std::vector<const group_record*> groups_named(const access_registry& access,
                                                            std::string_view name);

// `name` is a kind or a service. Returns `unreachable` if there is none, and `refused` with a remedy if it
// cannot get `count` shards.
[[nodiscard]] result<split_plan> plan_split(const access_registry& access, std::string_view name,
                                            std::uint32_t count);

}  // namespace posthorn
