// The built-in kind of durable actors that stores sessions, wills and retained messages. A node adds it at first use, so
// that a cluster without such clients has no Raft groups for it.
//
// Threads   any. Adding a kind waits for the cluster, so it has a thread that ends afterwards.
#pragma once

#include "base/result.hpp"

#include <atomic>
#include <memory>
#include <mutex>
#include <thread>

namespace posthorn::mqtt {

class hub;

class state_kind {
public:
  explicit state_kind(hub& shared) : hub_{shared} {}

  // Adds the kind if it was used before.
  result<void> start();
  // No turn uses the hub after this has returned.
  void stop();

  // Returns true if any node has added it.
  [[nodiscard]] bool exists() const;
  [[nodiscard]] bool is_added() const noexcept { return is_added_; }
  void add_soon();

private:
  struct hub_slot;
  struct handler;

  result<void> add();

  hub& hub_;
  std::shared_ptr<hub_slot> slot_;
  std::atomic<bool> is_added_{false};
  std::once_flag thread_started_;
  std::jthread thread_;
};

}  // namespace posthorn::mqtt
