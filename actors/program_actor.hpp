// The class of the actors that run a program's handlers on a durable mailbox.
#pragma once

#include "actors/runtime_messages.hpp"

#include <caf/stateful_actor.hpp>
#include <caf/typed_event_based_actor.hpp>

#include <cstddef>
#include <utility>

namespace posthorn {

// Actors with the same `line` wait for a thread in one line (fair_sharing.hpp).
class lined_actor : public worker_actor::impl {
public:
  using worker_actor::impl::impl;

  std::size_t line = 0;
};

template <class Shell>
class program_actor final : public caf::stateful_actor<Shell, lined_actor> {
public:
  template <class Port>
  program_actor(caf::actor_config& config, Port port, std::size_t own_line)
      : caf::stateful_actor<Shell, lined_actor>{config, std::move(port)} {
    this->line = own_line;
  }
};

}  // namespace posthorn
