// The actors that this node runs for supervisors on other nodes, under /guests in its actor tree. This node
// never restarts them: their own supervisors request a replacement. remote_children.hpp is the other end.
//
// Threads   the cluster's, unless a function says otherwise. Starters run in the actor of /guests.
#pragma once

#include "cluster/actors/actor_session.hpp"

namespace posthorn::cluster {

class hosted_children {
public:
  hosted_children(std::shared_ptr<actor_network> network, supervisor& root)
      : network_{std::move(network)}, root_{root} {}

  // These two may be called on any thread. `starter` returns an empty function if the name was not offered.
  [[nodiscard]] result<void> offer(const std::string& name, fenced_starter start);
  [[nodiscard]] actor_starter starter(const std::string& name, std::uint64_t fence = 0) const;
  // Waits until all hosted children have terminated. Call it on the thread that stops the node, once the
  // cluster thread no longer calls this object.
  void shut_down();

  // Starts an actor under /guests. `on_started` gets it on the cluster's thread, or null and the reason.
  void run(const std::string& name, actor_starter start,
           std::function<void(const caf::actor&, const std::string&)> on_started);
  // Stops it, and kills it if it takes too long.
  void remove(const std::string& name) { host_->remove(name); }

  void on_start(actor_session& from, std::uint64_t id, wire::PlainFrame::StartChild::Reader order);
  void on_stop(actor_session& from, std::uint64_t id, const caf::error& reason);
  void on_down(const actor_session& with);

private:
  // A restarted node reuses its ids, so an id is unique only within a session.
  using key = std::pair<std::shared_ptr<actor_session>, std::uint64_t>;
  struct guest {
    std::string name;     // in /guests
    std::string awaited;  // name of the starter, until it is offered
    caf::actor running{};
  };

  void start_if_offered(const key& which, guest& one);
  void on_started(const key& which, const caf::actor& running, const std::string& why_not);

  const std::shared_ptr<actor_network> network_;
  supervisor& root_;
  std::map<key, guest> guests_;

  mutable std::mutex mutex_;  // guards what follows
  std::map<std::string, fenced_starter> starters_;
  std::shared_ptr<supervisor> host_;  // set with the first starter, then constant
};

}  // namespace posthorn::cluster
