// The singletons that this node's supervisors want. Every node gets each order, so that the next leader can start
// the actor without asking. singleton_host.hpp is the other end.
//
// Threads   `start` on any, the rest on the cluster's.
#pragma once

#include "cluster/actors/singleton_host.hpp"

namespace posthorn::cluster {

class singleton_orders {
public:
  singleton_orders(std::shared_ptr<actor_network> network, singleton_host& own)
      : network_{std::move(network)}, own_{own} {}

  // See `actors_elsewhere::start_child`. The handle outlives a move of the actor.
  [[nodiscard]] caf::actor start(child_order order);

  void on_up(actor_session& with) const;
  void on_runs(std::uint64_t id, const caf::actor& running, std::uint64_t fence);
  // The actor has ended by itself, or its supervisor stops it.
  void end(std::uint64_t id, const caf::error& reason);

private:
  struct wanted {
    child_order order;
    caf::actor handle;  // its supervisor holds this
    caf::actor running{};
    std::uint64_t fence = 0;
  };

  const std::shared_ptr<actor_network> network_;
  singleton_host& own_;
  std::map<std::uint64_t, wanted> all_;
};

}  // namespace posthorn::cluster
