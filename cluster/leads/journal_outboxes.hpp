// The outboxes of one journal for mailboxes of other journals: one for each queue, each kind of actors, and the clients of each
// node. Their messages carry their addresses, so the next leader needs nothing else to send them on.
//
// Threads   one at a time.
#pragma once

#include "broker/replication.hpp"
#include "cluster/queues/address_registry.hpp"

#include <map>
#include <memory>
#include <optional>
#include <vector>

namespace posthorn::cluster {

class journal_outboxes {
public:
  // Without a `lead`, they belong to the node's own journal. No earlier outbox has used a sequence behind `unused`.
  journal_outboxes(node_context& node, std::shared_ptr<journal> lead, sequence unused)
      : node_{node}, lead_{std::move(lead)}, unused_{unused} {}

  // The store has messages of this outbox. One of a lead counts them itself.
  void go_on_with(mailbox_id id, const recovered_mailbox& recovered);
  [[nodiscard]] replication::way way_to(const queue_port& to, const envelope& message);
  // Returns null if there is no outbox for this mailbox yet.
  [[nodiscard]] std::shared_ptr<queue_port> find(const queue_port& to) const;

  // The queues that have an outbox here, and that this node's snapshots do not show.
  [[nodiscard]] std::vector<mailbox_id> missing_queues(const address_registry& addresses);
  // Ends the outbox for a deleted queue, if there is one. The caller erases its messages.
  [[nodiscard]] std::shared_ptr<queue_port> remove(mailbox_id queue);
  [[nodiscard]] std::vector<std::shared_ptr<queue_port>> ports() const;

private:
  struct outbox {
    std::shared_ptr<queue_port> port;
    std::optional<mailbox_address> queue{};  // nothing: it is for actors, or only its messages say it
  };
  outbox& open(mailbox_id id, recovered_mailbox recovered);
  [[nodiscard]] mailbox_id outbox_for_queue(mailbox_id queue) const;
  [[nodiscard]] mailbox_id outbox_for_actor(std::string_view name) const;

  node_context& node_;
  std::shared_ptr<journal> lead_;
  sequence unused_;
  std::map<mailbox_id, outbox> outboxes_;
};

}  // namespace posthorn::cluster
