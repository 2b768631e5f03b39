// An `actor_reference` leads here, whether its actor runs on this node or on another.
#pragma once

#include <caf/actor.hpp>

#include <mutex>
#include <string>
#include <utility>

namespace posthorn::detail {

// The stable slot of one actor of a program. After a restart, it holds the new instance.
struct user_actor {
  explicit user_actor(std::string p) : path{std::move(p)} {}

  const std::string path;
  mutable std::mutex mutex;   // guards what follows
  caf::actor now;             // null if no instance is running
  bool unwanted = false;      // it was stopped, and is not to be started again
  bool has_declined = false;  // a start was attempted while `unwanted`, and skipped
  bool is_nothing = false;    // its start function returned no actor

  void come(caf::actor who) {
    const std::lock_guard guard{mutex};
    now.swap(who);
  }
  void gone(const caf::actor_addr& who) {
    const std::lock_guard guard{mutex};
    if (now && now.address() == who) now = nullptr;
  }
};

}  // namespace posthorn::detail
