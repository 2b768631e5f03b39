// Decides which node supplies which part of a cluster backup, and lists the parts that no node can supply.
//
// Threads   plain values.
#pragma once

#include "persist/tools/merged_store.hpp"

#include <cstdint>
#include <map>
#include <string>
#include <vector>

namespace posthorn {

// A member of the cluster, and what its snapshot contains.
struct backup_member {
  struct replica {
    std::uint64_t index = 0;
    bool leads = false;  // a leader has everything that was confirmed
  };
  std::string name;
  node_number number{};
  bool has_snapshot = false;
  std::uint64_t schema_index = 0;
  std::int64_t clock_ahead = 0;
  std::map<group_id, replica> replicas{};
};

struct backup_plan {
  std::vector<std::vector<std::string>> parts;  // of each member, in the members' order
  std::size_t group_count = 0;
  // One sentence for each unreachable node or group that has data.
  std::vector<std::string> gaps;
  std::vector<group_id> leaderless;  // groups whose gaps an election would close
};

// Fails with `corrupted` if a record of the access registry is invalid.
[[nodiscard]] result<backup_plan> plan_backup(const std::vector<backup_member>& members,
                                              const copied_definitions& definitions);

}  // namespace posthorn
