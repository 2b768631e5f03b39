// Runs this node's steps when a new journal group adopts mailboxes that had a single replica. The node learns
// of such a group only after all of its queues have durably received their new ports (actor cells). The owner
// node of the group goes through these phases:
//
//   waiting    until the other nodes have applied the change, so that their clients publish to the new ports
//   calming    until the old ports have received the last publishes and acks, or a short timeout expires
//   retiring   until the old actors have written everything (broker/queues/replication/succession.hpp)
//
// Then the store adopts the queues, or the actors of the group's kinds, and the group starts. After a restart
// the owner node has old ports only for queues with prepared transactions. Other nodes only retire their outboxes.
//
// Threads   the cluster's.
#pragma once

#include "broker/queues/queue_port.hpp"
#include "cluster/groups/journal_groups.hpp"
#include "cluster/schema/shared_schema.hpp"

#include <chrono>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

namespace posthorn::cluster {

class adoptions {
public:
  struct parts {
    node_context& node;
    links& network;
    shared_schema& schema;
    journal_groups& groups;
    replica_store& store;
  };
  explicit adoptions(parts with);
  adoptions(const adoptions&) = delete;
  adoptions& operator=(const adoptions&) = delete;

  // Call it when the broker is running, before the schema is attached.
  void attach(broker& running) noexcept { broker_ = &running; }
  // Call it after the cluster thread has stopped.
  void detach() { open_.clear(); }

  // An old outbox is stored under the id of its queue, so the node can receive a copy of the group only once
  // that outbox is empty.
  [[nodiscard]] bool may_take_copy(group_id group) const { return !open_.contains(group); }

private:
  enum class phase : std::uint8_t { waiting, calming, retiring };
  struct adoption {
    bool is_home = false;
    phase at = phase::waiting;
    std::chrono::milliseconds since{0};  // when the phase began
    std::uint64_t schema_index = 0;      // a metadata log index at which the group exists
    std::uint64_t sequences = 0;         // sequence numbers issued by the old ports at the last check
    std::vector<std::shared_ptr<queue_port>> old_ports{};
    std::vector<mailbox_id> mailboxes{};
    std::vector<std::string> kinds{};  // kinds whose actors are still to be listed
    std::string listed{};              // listing of the last kind resumes after this path
  };

  void on_groups(const std::vector<group_definition>& all);
  void go_on(group_id group);
  void take_step(group_id group);
  void enter(adoption& one, phase next) const;
  [[nodiscard]] bool is_calm(adoption& one) const;
  result<void> list_actors(group_id group, adoption& one) const;

  parts with_;
  broker* broker_ = nullptr;
  std::set<group_id> known_;
  std::map<group_id, adoption> open_;
};

}  // namespace posthorn::cluster
