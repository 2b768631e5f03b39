// Repeats a read of durable actors for as long as an election, or the building of a small index, may take.
//
// Threads   blocks, so never an actor's or the cluster's.
#pragma once

#include "base/result.hpp"

#include <chrono>
#include <thread>

namespace posthorn {

// `read` returns a `result`.
template <class Read>
[[nodiscard]] auto retry_while_unreachable(const Read& read) {
  constexpr int tries_max = 150;
  constexpr std::chrono::milliseconds pause{20};
  for (int tries = 1;; ++tries) {
    auto found = read();
    if (found || found.error().code != errc::unreachable || tries == tries_max) return found;
    std::this_thread::sleep_for(pause);
  }
}

}  // namespace posthorn
