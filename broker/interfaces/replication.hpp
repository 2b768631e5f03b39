// The interface through which actors use the Raft groups of a cluster. cluster/leads/ implements it.
//
// Each term in which this node leads a group is called a *lead*, and has its own journal. When the term ends,
// that journal stops writing, and its ports are discarded with all their state. They send no replies: proxies
// resend their requests to the next leader.
//
// Threads   any.
#pragma once

#include "broker/interfaces/journal.hpp"

#include <memory>
#include <optional>
#include <vector>

namespace posthorn {

class replication {
public:
  replication() = default;
  virtual ~replication() = default;
  replication(const replication&) = delete;
  replication& operator=(const replication&) = delete;

  // Returns nullopt if this node currently knows no leader.
  [[nodiscard]] virtual std::optional<node_number> leader_of(group_id group) const = 0;
  // Returns the voting replicas, including those that are down.
  [[nodiscard]] virtual std::vector<node_number> replicas_of(group_id group) const = 0;
  // Returns null if this node is not the active leader of the group.
  [[nodiscard]] virtual std::shared_ptr<journal> journal_of(group_id group) const = 0;

  // A replicated queue or exchange has got its proxy port, or a policy has changed its rules there.
  virtual void on_defined(const std::shared_ptr<queue_port>& proxy) = 0;
  // The queue was removed from the cluster metadata.
  virtual void on_removed(const std::shared_ptr<queue_port>& proxy) = 0;

  struct way {
    std::shared_ptr<queue_port> port;  // null if the sender's leader term has ended
    envelope_ptr message;
  };
  // Says where a batch of `from` puts a message for `to`: into that mailbox, or into an outbox together with its address.
  [[nodiscard]] virtual way way_to(const journal& from, queue_port& to, const envelope_ptr& message) = 0;
  // Like `way_to`, but always chooses the outbox, which waits while `to` is full and follows it to a new id.
  [[nodiscard]] virtual way way_through_outbox(const journal& from, const queue_port& to,
                                               const envelope_ptr& message) = 0;
  // Returns the outbox that `way_through_outbox` would choose, or null if it does not exist yet.
  [[nodiscard]] virtual std::shared_ptr<queue_port> outbox_for(const journal& from, const queue_port& to) = 0;
  // Returns true if an outbox that `from` used for this actor before a split or recovery still has messages, so
  // that `outbox` has to wait.
  [[nodiscard]] virtual bool has_earlier_messages(const journal& from, mailbox_id outbox,
                                                  std::string_view actor) = 0;
};

}  // namespace posthorn
