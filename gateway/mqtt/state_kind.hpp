// The built-in kind of durable actors that stores sessions, wills and retained messages.
//
// Threads   any.
#pragma once

#include "gateway/core/builtin_kind.hpp"

namespace posthorn::mqtt {

class hub;

class state_kind {
public:
  explicit state_kind(hub& shared);

  // Adds the kind if it was used before.
  result<void> start();
  // No turn uses the hub after this has returned.
  void stop();

  // Returns true if any node has added it.
  [[nodiscard]] bool exists() const { return kind_.exists(); }
  [[nodiscard]] bool is_added() const noexcept { return kind_.is_added(); }
  void add_soon() { kind_.add_soon(); }

private:
  struct hub_slot;
  struct handler;

  hub& hub_;
  std::shared_ptr<hub_slot> slot_;
  gateway::builtin_kind kind_;
};

}  // namespace posthorn::mqtt
