// A channel numbers a client's publishes and deliveries, and has its consumers. A protocol without channels uses one.
//
// Threads   a plain value of one connection's thread.
#pragma once

#include "broker/publishing/publish_path.hpp"
#include "broker/telemetry/node_totals.hpp"
#include "gateway/core/client_report.hpp"
#include "gateway/core/queue_traffic.hpp"
#include "gateway/core/reply_to.hpp"

#include <array>
#include <cstddef>
#include <cstdint>
#include <map>
#include <optional>
#include <string>

namespace posthorn::gateway {

class transaction;

// The route of the last message, with its `queues`. It serves the next message that has the same names.
struct route_cache : publish_route {
  std::uint64_t version = 0;  // The topology's `route_version` for which it holds; 0 if it cannot be reused.
  std::string exchange, routing_key;
  reply_route replies;
};

struct publish_rejection {
  std::string queue{};   // Empty if it is not known.
  bool is_full = false;  // The queue is at its length limit. Otherwise it is unavailable.
};

struct session_channel : channel_traffic {
  std::uint16_t number = 1;
  // The protocol sets this while its client waits for confirms. It decides metrics and reports, not `on_settled`.
  bool confirming = false;
  std::uint64_t confirm_base = 0;  // Publishes up to this number came before `confirming` was set.
  std::uint64_t reported = 0;      // The protocol knows that the publishes up to this number are settled.
  std::array<std::uint64_t, channel_number_count> passed{};  // messages since it was opened
  struct {
    std::array<std::uint64_t, channel_number_count> passed{};
    std::array<double, channel_number_count> rates{};
  } looked;  // at the last report
  struct {
    std::uint64_t number = 0;  // 0: none
    std::int64_t since = 0;    // nanoseconds
  } timed;                     // the publish whose confirm latency is sampled
  route_cache route;
  // The exchange that it published to last, with permission; forgotten when permissions change.
  std::optional<std::string> may_publish_to;
  reply_consumer_ptr replies;        // null unless it consumes direct replies
  bool explains_rejections = false;  // The protocol sets this if it calls `rejection_of`.
  std::map<std::uint64_t, publish_rejection> rejections;  // By number, until they are reported.
  std::uint32_t commit_count = 0;     // The protocol parks the channel's frames unless this is 0.
  transaction* committing = nullptr;  // Its commit uses the channel now.

  // Call this in `protocol::on_settled`, for a rejected publish.
  [[nodiscard]] publish_rejection rejection_of(std::uint64_t publish) const {
    const auto found = rejections.find(publish);
    return found == rejections.end() ? publish_rejection{} : found->second;
  }

  void count(node_total what, std::uint64_t more = 1) noexcept {
    passed[static_cast<std::size_t>(what)] += more;
  }

  // A limit for the channel holds for this holder, too.
  [[nodiscard]] static bool may_share_limit(const channel_holder& h) {
    if (h.tag.empty() || h.no_ack || h.takes_replies()) return false;
    const auto& port = port_of(*h.queue);
    return !port.is_quorum && port.stream == nullptr;
  }
};

// The rates are those of the last `passed` milliseconds; with 0, those of the last report.
[[nodiscard]] channel_report report_of(session_channel& c, std::int64_t passed);

}  // namespace posthorn::gateway
