// In a cluster, the actors of virtual hosts and of the access registry decide nothing themselves. They
// propose changes to the cluster metadata here, and receive `follow_topology` and `follow_access` for every
// decided change, whichever node proposed it (docs/internals/adr/0015-one-schema-that-nodes-follow.md).
//
// Proposals are decided and answered in the order of the calls. The reply arrives when this node's snapshots
// include the decision, and each other node's snapshots do too or its lease has expired. After an error, the
// change may still be applied. Errors are delayed long enough that the caller may retry at once.
//
// Threads   any. Replies arrive on the cluster's thread; none arrives after that thread has stopped.
#pragma once

#include "access/topology_rules.hpp"
#include "broker/messages.hpp"

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <vector>

namespace posthorn {

// Whether this node's snapshots include every declaration that any node has confirmed.
enum class lease_state : std::uint8_t {
  held,     // they do
  awaited,  // the node is catching up: a publish waits, and asks again after `lease_poll_interval`
  lost,     // it has not caught up in time: a publish is routed, and is rejected if it reaches no queue
};
inline constexpr std::chrono::milliseconds lease_poll_interval{20};

// A member whose port refuses this node's connections has probably stopped, but a firewall looks the same.
enum class member_presence : std::uint8_t { running, refusing };

class metadata_log {
public:
  metadata_log() = default;
  virtual ~metadata_log() = default;
  metadata_log(const metadata_log&) = delete;
  metadata_log& operator=(const metadata_log&) = delete;

  using answer = std::function<void(result<std::vector<command_outcome>>)>;

  // The reply has an outcome for each command. An empty proposal is answered in order, and needs no majority.
  // Like any other, it waits for the nodes that have not applied the latest declaration yet.
  virtual void propose(topology_proposal what, answer told) = 0;
  // The reply has one outcome. The proposal changes nothing if the records are no longer at version
  // `built_on`.
  virtual void propose(std::vector<access_record> records, std::uint64_t built_on, answer told) = 0;
  // Returns the member protocol that all members are known to have. It never decreases.
  [[nodiscard]] virtual std::uint16_t protocol() const noexcept = 0;
  // Sends messages to the other nodes for the recent history of their exchanges, as far as the links have
  // capacity.
  virtual void share(std::string vhost, remember passed) = 0;

  // Call this after a request has arrived, and before reading the snapshot for it.
  [[nodiscard]] virtual lease_state lease() const noexcept = 0;
  // Returns false while this node may show a declaration that another node with a lease does not show.
  [[nodiscard]] virtual bool is_shown_everywhere() const noexcept = 0;
  // Returns true for a mailbox that a queue got because its node was replaced or forgotten. It may also return true
  // after a recovery.
  [[nodiscard]] virtual bool is_replacement(mailbox_id /*id*/) const { return false; }
  // Returns the other members, except standbys and those that a majority reports as down. If this node has no link
  // to one of them, only that link may have failed. It must then not conclude that the member's clients are gone.
  [[nodiscard]] virtual std::map<node_number, member_presence> present_members() const { return {}; }
};

// A standalone node has no schema log, and its metadata is always current.
[[nodiscard]] inline lease_state lease_of(const metadata_log* schema) noexcept {
  return schema != nullptr ? schema->lease() : lease_state::held;
}

[[nodiscard]] inline bool replaces_mailbox(const metadata_log* schema, mailbox_id id) {
  return schema != nullptr && schema->is_replacement(id);
}

}  // namespace posthorn
