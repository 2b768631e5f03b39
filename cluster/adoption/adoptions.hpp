// Does a node's part when a new journal group adopts mailboxes that had one replica. The node hears of such a group only when
// all of its queues have their new ports, durably. On the group's home:
//
//   waiting    until the other nodes have followed, so that their clients publish to the new ports
//   calming    until the old ports have the last publishes and acknowledgements, for a short time at most
//   retiring   until the old actors have written all (broker/queues/succession.hpp)
//
// Then the store adopts the queues or the actors of the group's kinds, and the group starts. A home that starts again has no old
// ports, and does that at once. Other nodes only retire their outboxes.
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

  // The broker runs, and the schema is not attached yet.
  void attach(broker& running) noexcept { broker_ = &running; }
  // The cluster's thread has stopped.
  void detach() { open_.clear(); }

  // An old outbox is stored under the id of its queue, so a copy of the group has to wait until it is empty.
  [[nodiscard]] bool may_take_copy(group_id group) const { return !open_.contains(group); }

private:
  enum class phase : std::uint8_t { waiting, calming, retiring };
  struct adoption {
    bool is_home = false;
    phase at = phase::waiting;
    std::chrono::milliseconds since{0};  // the phase began then
    std::uint64_t schema_index = 0;      // the schema had the group by then
    std::uint64_t sequences = 0;         // the old ports had given so many at the last look
    std::vector<std::shared_ptr<queue_port>> old_ports{};
    std::vector<mailbox_id> mailboxes{};
    std::vector<std::string> kinds{};  // these are still to be listed,
    std::string listed{};              // and the last of them behind this path
  };

  void on_groups(const std::vector<group_definition>& all);
  void go_on(group_id group);
  void take_step(group_id group);
  void enter(adoption& one, phase next) const;
  [[nodiscard]] bool is_calm(adoption& one) const;
  result<void> list_actors(adoption& one) const;

  parts with_;
  broker* broker_ = nullptr;
  std::set<group_id> known_;
  std::map<group_id, adoption> open_;
};

}  // namespace posthorn::cluster
