// Passes items from any thread to the cluster thread, in order. Items that arrive while that thread is busy
// are handled as one batch.
//
// Ownership   shared with the producers, so that they may outlive the consumer.
#pragma once

#include "cluster/links/links.hpp"

#include <functional>
#include <memory>
#include <mutex>
#include <utility>
#include <vector>

namespace posthorn::cluster {

template <class Item>
class intake : public std::enable_shared_from_this<intake<Item>> {
public:
  intake(links& network, std::function<void(std::vector<Item>&)> take)
      : network_{network}, take_{std::move(take)} {}

  // The item is handled before any work that the caller posts afterwards.
  void add(Item item) {
    const std::lock_guard guard{mutex_};
    if (is_closed_) return;
    items_.push_back(std::move(item));
    if (items_.size() > 1) return;
    network_.post([self = this->shared_from_this()] {
      if (auto all = self->take_out(false); !all.empty()) self->take_(all);
    });
  }
  // The consumer calls this before it is destroyed.
  void close() { (void)take_out(true); }

private:
  std::vector<Item> take_out(bool closes) {
    const std::lock_guard guard{mutex_};
    is_closed_ = is_closed_ || closes;
    return std::exchange(items_, {});
  }

  links& network_;
  const std::function<void(std::vector<Item>&)> take_;
  std::mutex mutex_;  // guards what follows
  std::vector<Item> items_;
  bool is_closed_ = false;
};

}  // namespace posthorn::cluster
