// The children of this node's supervisors that run on other nodes; hosted_children.hpp is the other end.
//
//   waiting --on_up--> ordered --on_started--> running --its proxy terminates--> gone
//   waiting <--on_down-- ordered --on_ended--> gone
//
// Threads   `start` on any, the rest on the cluster's.
#pragma once

#include "cluster/actors/actor_session.hpp"

namespace posthorn::cluster {

class remote_children {
public:
  explicit remote_children(std::shared_ptr<actor_network> network) : network_{std::move(network)} {}

  // See `actors_elsewhere::start_child`.
  [[nodiscard]] caf::actor start(child_order order);

  void on_up(actor_session& with);
  // The session's proxies, and with them the running children, have already terminated when this is called.
  void on_down(const actor_session& with);
  void on_started(actor_session& from, std::uint64_t id, std::uint64_t actor);
  void on_ended(std::uint64_t id, const caf::error& reason);

private:
  struct ordered_child {
    child_order order;
    caf::actor handle;         // the handle that its supervisor holds
    caf::actor running{};      // null until the child has started
    caf::error stopped_for{};  // empty until the child is asked to stop
  };

  static void send_order(actor_session& to, std::uint64_t id, const child_order& order);
  void stop(std::uint64_t id, const caf::error& reason);

  const std::shared_ptr<actor_network> network_;
  std::map<std::uint64_t, ordered_child> children_;
};

}  // namespace posthorn::cluster
