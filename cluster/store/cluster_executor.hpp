// Lets the committer post results to the cluster thread. It stays safe to use after the cluster has stopped.
//
// Threads   any.
#pragma once

#include "cluster/links/links.hpp"

#include <functional>
#include <mutex>

namespace posthorn::cluster {

class cluster_executor {
public:
  explicit cluster_executor(links& network) : network_{&network} {}

  void post(std::function<void()> work) {
    const std::lock_guard guard{mutex_};
    if (network_ != nullptr) network_->post(std::move(work));
  }
  void close() {
    const std::lock_guard guard{mutex_};
    network_ = nullptr;
  }

private:
  std::mutex mutex_;
  links* network_;
};

}  // namespace posthorn::cluster
