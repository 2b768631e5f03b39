// The options of the table [workers] in docs/reference/configuration.md, except its listeners.
#pragma once

#include <chrono>

namespace posthorn::worker_gateway {

struct settings {
  std::chrono::milliseconds silence_timeout{10'000};  // 0: no limit
  bool debug = false;              // lifts that limit, and the timeouts of turns and queries
  bool takes_only_tokens = false;  // Every login needs a call token.
};

}  // namespace posthorn::worker_gateway
