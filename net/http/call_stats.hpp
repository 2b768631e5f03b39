// The resources that calls use in an HTTP server, and the calls that it has rejected at a limit.
//
// Threads   any.
#pragma once

#include <atomic>
#include <cstdint>

namespace posthorn::http {

struct call_stats {
  std::atomic<std::uint64_t> connections = 0;
  std::atomic<std::uint64_t> connections_max = 0;  // The file limit may make this less than the setting.
  std::atomic<std::uint64_t> waiting = 0;          // These calls were read, and have no response yet.
  std::atomic<std::uint64_t> body_memory = 0;      // Large bodies have reserved this many bytes.
  std::atomic<std::uint64_t> over_connections = 0, over_body_size = 0, over_body_memory = 0;
};

}  // namespace posthorn::http
