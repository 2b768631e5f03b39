// The leaderships of this node. It creates a group's journal and ports when the node becomes its leader, and
// discards them when the node loses leadership.
//
// Threads   as documented for the two base classes.
#pragma once

#include "broker/interfaces/replication.hpp"
#include "cluster/leads/group_leaderships.hpp"
#include "cluster/leads/journal_outboxes.hpp"
#include "cluster/leads/leader_journal.hpp"
#include "persist/replicas/replicas.hpp"

#include <map>
#include <mutex>
#include <optional>
#include <set>

namespace posthorn::cluster {

class shared_schema;

class node_leaderships final : public group_leaderships, public replication {
public:
  // Construct it before the cluster thread starts.
  node_leaderships(const leader_journal::parts& with, const shared_schema& schema,
                   address_registry& addresses, const recovered_store& recovered);
  // Call it when the broker is running.
  void serve();
  // Ends all leaderships. Call it after the cluster thread has stopped; it runs on the caller's thread.
  void detach();
  // Call it when no actor runs any more.
  void let_go() { own_outboxes_.reset(); }

  // Returns true if the mailbox is in the node's topology, or if this node still runs it as the leader.
  [[nodiscard]] bool has_port_for(group_id group, mailbox_id id) const;

  // A group that is about to be split gets a *closed* lead, which only empties its outboxes. A sealed group gets
  // no other. The cluster's thread calls these functions.
  enum class lead_state : std::uint8_t { none, open, closed };
  [[nodiscard]] lead_state state_of(group_id group) const;
  // Decides how the group's next lead on this node begins.
  void keep_closed(group_id group, bool is_closed);
  [[nodiscard]] bool has_empty_outboxes(group_id group) const;
  [[nodiscard]] bool has_stalled_outbox(group_id group) const;
  // The lead must be closed.
  void seal(group_id group);
  // Returns true if this node's replica has applied the seal.
  [[nodiscard]] bool is_sealed(group_id group) const;

  void listen(listener told) override { listeners_.push_back(std::move(told)); }
  void open(group_id group, std::map<mailbox_id, std::shared_ptr<claims>> gathered) override;
  [[nodiscard]] std::shared_ptr<queue_port> find(group_id group, mailbox_id id,
                                                 std::string_view name) override;

  [[nodiscard]] std::optional<node_number> leader_of(group_id group) const override {
    return with_.groups.leader_of(group);
  }
  [[nodiscard]] std::vector<node_number> replicas_of(group_id group) const override;
  [[nodiscard]] std::shared_ptr<journal> journal_of(group_id group) const override;
  void on_defined(const std::shared_ptr<queue_port>& proxy) override;
  void on_removed(const std::shared_ptr<queue_port>& proxy) override;
  [[nodiscard]] way way_to(const journal& from, queue_port& to, const envelope_ptr& message) override;
  [[nodiscard]] way way_through_outbox(const journal& from, const queue_port& to,
                                       const envelope_ptr& message) override;
  [[nodiscard]] std::shared_ptr<queue_port> outbox_for(const journal& from, const queue_port& to) override;
  [[nodiscard]] bool has_earlier_messages(const journal& from, mailbox_id outbox,
                                          std::string_view actor) override;

private:
  using port_ptr = std::shared_ptr<queue_port>;

  struct lead {
    enum class phase : std::uint8_t { waits_for_store, begun, open, closed };

    std::shared_ptr<leader_journal> journal;
    journal_outboxes outboxes;
    phase now = phase::waits_for_store;
    std::map<mailbox_id, port_ptr> queues{};
    std::set<mailbox_id> unknown{};  // in the store, but not in any topology
  };

  void on_won(group_id group, std::uint64_t epoch);
  void begin(group_id group, std::uint64_t epoch, unsigned waits_left);
  void end(group_id group);
  void erase_orphans();
  void throw_away(group_id group, mailbox_id id);
  [[nodiscard]] std::shared_ptr<leader_journal> any_journal_of(group_id group) const;

  // These are called under the mutex.
  [[nodiscard]] bool knows_outboxes(const lead& of, const std::vector<replicated_mailbox>& stored) const;
  void take_stock(lead& of, const std::vector<replicated_mailbox>& stored);
  journal_outboxes& own_outboxes();

  const leader_journal::parts with_;
  const shared_schema& schema_;
  address_registry& addresses_;
  change_pacer pacer_;
  std::vector<listener> listeners_;
  std::set<group_id> kept_closed_;

  mutable std::mutex mutex_;  // guards the following; the actor registry wakes no actor while it is held
  std::map<group_id, std::map<mailbox_id, port_ptr>> proxies_;
  std::map<group_id, lead> leads_;
  std::map<mailbox_id, recovered_mailbox> recovered_outboxes_;
  std::optional<journal_outboxes> own_outboxes_;
  bool is_detached_ = false;
};

}  // namespace posthorn::cluster
