// An `actor_reference` leads here, whether its actor runs on this node or on another.
#pragma once

#include <caf/actor.hpp>

#include <mutex>
#include <string>
#include <utility>

namespace posthorn::detail {

// Where one actor of a program stands; its successors come here, too.
struct user_actor {
  explicit user_actor(std::string p) : path{std::move(p)} {}

  const std::string path;
  mutable std::mutex mutex;   // guards what follows
  caf::actor now;             // null: none runs
  bool unwanted = false;      // it was stopped, and is not to be started again
  bool has_declined = false;  // and when it was asked to start all the same, it did not
  bool is_nothing = false;    // its starter gave no actor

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
