// Which messages were named in the log because their headers do not fit a client's frames: each once, however often a client
// ends over it, comes back, and gets it again.
//
// Threads   any.
#pragma once

#include "mailbox/message/ids.hpp"

#include <cstddef>
#include <mutex>
#include <set>
#include <utility>

namespace posthorn::amqp091 {

class headers_told {
public:
  // True the first time. Of more than `known_max` messages, all are forgotten, and told again.
  [[nodiscard]] bool first_time(mailbox_id queue, sequence at) {
    const std::lock_guard guard{mutex_};
    if (known_.size() >= known_max) known_.clear();
    return known_.emplace(queue, at).second;
  }

private:
  static constexpr std::size_t known_max = 1000;

  std::mutex mutex_;
  std::set<std::pair<mailbox_id, sequence>> known_;
};

}  // namespace posthorn::amqp091
