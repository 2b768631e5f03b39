// Collects the paths of actors that have had an event, until their owner takes them.
//
// Threads   any.
// Limits    `paths_max` paths; further ones are only noted as missed.
#pragma once

#include <cstddef>
#include <mutex>
#include <set>
#include <string>
#include <utility>

namespace posthorn::http {

class live_news {
public:
  static constexpr std::size_t paths_max = 2048;

  void add(const std::string& path) {
    const std::lock_guard guard{mutex_};
    if (paths_.size() < paths_max)
      paths_.insert(path);
    else
      some_missed_ = true;
  }
  // Returns the paths, and whether some were missed.
  std::pair<std::set<std::string>, bool> take() {
    const std::lock_guard guard{mutex_};
    return {std::exchange(paths_, {}), std::exchange(some_missed_, false)};
  }

private:
  std::mutex mutex_;
  std::set<std::string> paths_;
  bool some_missed_ = false;
};

}  // namespace posthorn::http
