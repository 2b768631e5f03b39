// A kind of durable actors that the node itself runs. It is added at first use, so that a cluster that does not
// use the feature has no Raft groups for it.
//
// Threads   any. Adding a kind waits for the cluster, so it has a thread that ends afterwards.
#pragma once

#include "base/result.hpp"

#include <atomic>
#include <memory>
#include <mutex>
#include <thread>

namespace posthorn {
class broker;
struct actor_kind;
}  // namespace posthorn

namespace posthorn::gateway {

class builtin_kind {
public:
  builtin_kind(broker& owner, std::string_view name) : owner_{owner}, name_{name} {}

  // `kind` has its handlers, and gets its name and the common rules here. It is added now if it was used before.
  result<void> start(std::shared_ptr<actor_kind> kind);
  void stop() { thread_ = {}; }

  // Returns true if any node has added it.
  [[nodiscard]] bool exists() const;
  [[nodiscard]] bool is_added() const noexcept { return is_added_; }
  void add_soon();

private:
  result<void> add();

  broker& owner_;
  const std::string name_;
  std::shared_ptr<const actor_kind> kind_;
  std::atomic<bool> is_added_{false};
  std::once_flag thread_started_;
  std::jthread thread_;
};

}  // namespace posthorn::gateway
