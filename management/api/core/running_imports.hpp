// Tracks the progress of the definition imports that are running.
//
// Threads   any.
#pragma once

#include <atomic>
#include <cstddef>
#include <memory>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

namespace posthorn::http {

struct import_progress {
  std::string id;                                // chosen by the client
  std::atomic<std::size_t> done = 0, total = 0;  // objects
};

class running_imports {
public:
  // An import is listed for as long as a pointer to its progress exists.
  [[nodiscard]] std::shared_ptr<import_progress> begin(std::string id) {
    auto out = std::make_shared<import_progress>();
    out->id = std::move(id);
    const std::lock_guard guard{mutex_};
    std::erase_if(all_, [](const auto& each) { return each.expired(); });
    all_.push_back(out);
    return out;
  }

  [[nodiscard]] std::vector<std::weak_ptr<const import_progress>> list() const {
    const std::lock_guard guard{mutex_};
    return all_;
  }

private:
  mutable std::mutex mutex_;
  std::vector<std::weak_ptr<const import_progress>> all_;
};

}  // namespace posthorn::http
