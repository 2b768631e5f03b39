// The actors that this node runs for supervisors of other nodes, at /guests in its tree. They are never restarted here: their
// own supervisors order another. remote_children.hpp is the other end.
//
// Threads   the cluster's, unless a function says otherwise. Starters run in the actor of /guests.
#pragma once

#include "cluster/actors/actor_session.hpp"

namespace posthorn::cluster {

class hosted_children {
public:
  hosted_children(std::shared_ptr<actor_network> network, supervisor& root)
      : network_{std::move(network)}, root_{root} {}

  // These two may be called on any thread. A starter that is not offered is empty.
  [[nodiscard]] result<void> offer(const std::string& name, actor_starter start);
  [[nodiscard]] actor_starter starter(const std::string& name) const;
  // Waits for the end of all guests, on the thread that stops the node, when the cluster's calls nothing here any more.
  void shut_down();

  void on_start(actor_session& from, std::uint64_t id, wire::PlainFrame::StartChild::Reader order);
  void on_stop(actor_session& from, std::uint64_t id, const caf::error& reason);
  void on_down(const actor_session& with);

private:
  // A node that starts anew counts its ids anew, so that they belong to a session.
  using key = std::pair<std::shared_ptr<actor_session>, std::uint64_t>;
  struct guest {
    std::string name;     // in /guests
    std::string awaited;  // the starter, until it is offered
    caf::actor running{};
  };

  void start_if_offered(const key& which, guest& one);
  void on_started(const key& which, const caf::actor& running, const std::string& why_not);

  const std::shared_ptr<actor_network> network_;
  supervisor& root_;
  std::map<key, guest> guests_;

  mutable std::mutex mutex_;  // guards what follows
  std::map<std::string, actor_starter> starters_;
  std::shared_ptr<supervisor> host_;  // fixed from the first starter on
};

}  // namespace posthorn::cluster
