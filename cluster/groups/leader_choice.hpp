// Decides which node's program should run the durable actors of a Raft group.
//
// No transfer that is decided here lowers the schema version of a kind, so leadership cannot alternate
// between the old and the new program of a rollout.
#pragma once

#include "mailbox/message/ids.hpp"

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

namespace posthorn::cluster {

struct kind_version {
  std::uint32_t schema_version = 0, release = 0;
};

// The kinds that a program has.
using program_kinds = std::map<std::string, kind_version>;

struct leader_candidate {
  node_number node{};
  program_kinds kinds{};  // only those of the group
  bool votes = false;
  bool can_lead = false;  // it votes, is running, and has the group's data
  bool is_fit = true;     // it is neither drained, leaving nor full
};

struct leader_choice {
  enum class reason : std::uint8_t { newer_state, more_kinds, newer_release };
  node_number node{};
  reason why{};
};

[[nodiscard]] program_kinds restricted_to(const program_kinds& all, const std::vector<std::string>& kinds);

// Returns true if `other` has at least as many kinds as `leader`, and can read the states that it writes.
[[nodiscard]] bool can_replace(const program_kinds& other, const program_kinds& leader);
// Returns true if, in addition, its release is not older.
[[nodiscard]] bool is_up_to_date(const program_kinds& other, const program_kinds& leader);

// `stored` has the schema versions of states that the leader found and could not read. Among equal
// candidates, the first wins. Returns nullopt if the leader should stay.
[[nodiscard]] std::optional<leader_choice> choose_leader(const program_kinds& leader,
                                                         const std::map<std::string, std::uint64_t>& stored,
                                                         const std::vector<leader_candidate>& others,
                                                         std::size_t voter_count);

}  // namespace posthorn::cluster
