// The messages that nodes exchange to form a cluster, manage its membership and replicate its log.
#pragma once

#include "cluster/consensus/group_log.hpp"

#include <variant>

namespace posthorn::cluster {

// Incremented once for each release. A new kind of entry or frame is used only once the roster shows that all
// members support it.
inline constexpr std::uint16_t member_protocol = 20;
// The oldest protocol that another member may have, and the release that introduced it.
inline constexpr std::uint16_t member_protocol_min = 19;
inline constexpr const char* member_release_min = "0.5.0";

struct group_note {
  group_id group{};
  raft_note note{};
};

// A node that is not in a cluster yet sends this to every node that it reaches.
struct formation_status {
  bool has_content = false;
  bool is_listed = false;   // it has found itself in its list
  bool stands = false;      // it asks for promises
  std::uint64_t round = 0;  // it will never use a promise made for an earlier round
  store_id promised_to{};
  std::uint64_t promised_round = 0;

  friend bool operator==(const formation_status&, const formation_status&) = default;
};

// A member sends this to a node that is looking for the cluster. The address is empty if the sender knows no
// leader other than itself.
struct leader_hint {
  std::string address;
};

// A node asks to be a member, or to have its start counted.
struct member_start {
  store_id store{};
  std::string name{}, address{};
  std::uint64_t incarnation = 0;
  std::uint64_t run = 0;  // random at each start; distinguishes a store from a copy of it
  bool keeps_queues = true;
  std::uint16_t protocol = member_protocol;
  bool is_standby = false;
  std::vector<std::uint32_t> master_keys{};  // the ids of those that it has at its start
};

struct start_refused {
  std::string why;
};

// Changes of one node, which become one entry. A large change is spread over several batches.
struct proposal_batch {
  store_id store{};
  std::uint64_t run = 0;
  std::uint64_t number = 0;  // grows within a run
  std::vector<std::string> parts{};
  bool continues = false;      // the first part continues the last change of the previous batch
  bool is_unfinished = false;  // the last part does not end its change
};

struct remove_member {
  node_number who{};
};

struct removal_refused {
  node_number who{};
  std::string why;
};

// The receiver is no longer a member.
struct member_removed {};

struct peer_message {
  using content = std::variant<group_note, formation_status, leader_hint, member_start, start_refused,
                               proposal_batch, remove_member, removal_refused, member_removed>;
  cluster_id cluster{};  // the cluster that the sender belongs to, or asks to join
  content what{};
};

[[nodiscard]] frame to_frame(const peer_message& message);
// Returns `corrupted` if the frame cannot be decoded, or contains values that no node would send.
[[nodiscard]] result<peer_message> read_peer_message(const frame& from, store_id sender);

}  // namespace posthorn::cluster
