// A stream shows no message from a fence on. A sender sets one before it reserves sequences, so that readers cannot
// pass its messages. The stream would otherwise write these a second time, and a crash could leave both copies.
//
// Threads   any.
#pragma once

#include "mailbox/queue/sequence_set.hpp"

#include <atomic>
#include <mutex>
#include <set>

namespace posthorn {

class stream_fences {
public:
  void add(sequence at) {
    const std::lock_guard guard{mutex_};
    all_.insert(at);
    first_ = all_.begin()->value;
  }
  void remove(sequence at) {
    const std::lock_guard guard{mutex_};
    all_.erase(all_.find(at));
    first_ = (all_.empty() ? sequence_end : *all_.begin()).value;
  }
  // Returns `sequence_end` if there is none.
  [[nodiscard]] sequence first() const noexcept { return {first_}; }

private:
  std::mutex mutex_;
  std::multiset<sequence> all_;
  std::atomic<std::uint64_t> first_{sequence_end.value};
};

}  // namespace posthorn
