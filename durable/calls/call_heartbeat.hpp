// The last heartbeat of a call or a function, and the message that tells its run
// (docs/services/activities.md).
//
// Threads   a plain value. Times are in milliseconds.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>

namespace posthorn {

class raw_turn;
struct node_context;
struct reply_address;

struct call_heartbeat {
  static constexpr std::size_t progress_size_max = 4096, progress_depth_max = 32;
  // The node stores the heartbeats of a thread or a function at most once in this time.
  static constexpr std::int64_t interval = 1000;

  std::int64_t at = 0;        // by the wall clock
  std::uint32_t attempt = 0;  // counted from 1
  std::string progress{};     // JSON; empty if there is none

  friend bool operator==(const call_heartbeat&, const call_heartbeat&) = default;

  // Does nothing unless the caller is the step of a run.
  void send_to(const reply_address& caller, raw_turn& turn) const;
  // Reads the body of that message. Returns nullopt if it is invalid.
  [[nodiscard]] static std::optional<call_heartbeat> in(std::span<const std::byte> body);
};

// Returns why a worker may not report this progress, or an empty text.
[[nodiscard]] std::string problem_of_progress(std::string_view json);

// These two count in the metrics of an activity or a workflow. The second returns the reason of the failure.
void count_heartbeat(const node_context& node, const std::string& kind);
[[nodiscard]] std::string report_missed_heartbeat(const node_context& node, const std::string& kind,
                                                  std::int64_t timeout);

}  // namespace posthorn
