// An actor that only waits for its exit. It represents a process or a worker in the supervision tree.
#pragma once

#include "actors/own_actors.hpp"

#include <caf/actor_system.hpp>
#include <caf/event_based_actor.hpp>
#include <caf/send.hpp>

#include <string>

namespace posthorn {

class placeholder_actor : public caf::event_based_actor {
public:
  using event_based_actor::event_based_actor;

  [[nodiscard]] static caf::actor start(caf::actor_system& system) {
    count_as_own(typeid(placeholder_actor));
    return system.spawn<placeholder_actor>();
  }
  // Ends the actor with a failure, which its supervisor records.
  static void fail(const caf::actor& actor, const std::string& reason) {
    caf::anon_send(actor, caf::exit_msg{actor.address(), caf::make_error(caf::sec::runtime_error, reason)});
  }

  // An actor without a handler would end at once.
  caf::behavior make_behavior() override {
    return {[](caf::ok_atom) {}};
  }
};

}  // namespace posthorn
