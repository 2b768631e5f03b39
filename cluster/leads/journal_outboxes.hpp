// The outboxes of one journal for mailboxes of other journals: one for each queue, one for each kind of
// actor in each shard, and one for the clients of each node. Their messages carry their addresses, so the next leader needs
// nothing else to forward them.
//
// Threads   one at a time.
#pragma once

#include "broker/interfaces/replication.hpp"
#include "cluster/queues/address_registry.hpp"

#include <map>
#include <memory>
#include <optional>
#include <vector>

namespace posthorn::cluster {

class journal_outboxes {
public:
  // If `lead` is null, the outboxes belong to the node's own journal. No earlier outbox has used a sequence
  // after `unused`.
  journal_outboxes(node_context& node, std::shared_ptr<journal> lead, sequence unused);

  // Resumes an outbox that has messages in the store. An outbox of a leader's journal counts them itself.
  void go_on_with(mailbox_id id, const recovered_mailbox& recovered);
  [[nodiscard]] replication::way way_to(const queue_port& to, const envelope& message);
  // Returns null if there is no outbox for this mailbox yet.
  [[nodiscard]] std::shared_ptr<queue_port> find(const queue_port& to) const;

  // Each split or recovery of the sender's or the actor's group starts a new outbox for that actor. Returns the
  // ids of all, the oldest first.
  [[nodiscard]] std::vector<mailbox_id> line_for(std::string_view actor) const;
  [[nodiscard]] bool has_earlier_messages(mailbox_id outbox, std::string_view actor) const;
  // Returns true if every message was delivered.
  [[nodiscard]] bool are_empty() const;

  // Returns the queues that have an outbox here but are not in this node's topology snapshots.
  [[nodiscard]] std::vector<mailbox_id> missing_queues(const address_registry& addresses);
  // Ends the outbox for a deleted queue, if there is one. The caller erases its messages.
  [[nodiscard]] std::shared_ptr<queue_port> remove(mailbox_id queue);
  [[nodiscard]] std::vector<std::shared_ptr<queue_port>> ports() const;

private:
  struct outbox {
    std::shared_ptr<queue_port> port;
    // Nullopt if it is for actors, or if only its messages have the address.
    std::optional<mailbox_address> queue{};
  };
  outbox& open(mailbox_id id, recovered_mailbox recovered);
  [[nodiscard]] mailbox_id outbox_for_queue(mailbox_id queue) const;
  [[nodiscard]] mailbox_id outbox_for_actor(std::string_view name) const;

  node_context& node_;
  std::shared_ptr<journal> lead_;
  sequence unused_;
  std::uint64_t sender_hash_;  // The id of each outbox continues this hash.
  std::map<mailbox_id, outbox> outboxes_;
};

}  // namespace posthorn::cluster
