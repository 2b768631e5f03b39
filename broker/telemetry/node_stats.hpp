// The node's counters of clients and messages, which lists, metrics and live pages show. Each counter is
// updated where the event happens, in batches on hot paths.
//
// Threads   any.
#pragma once

#include "base/duration_counts.hpp"

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>

namespace posthorn {

enum class queue_event : std::uint8_t {
  published,
  delivered,         // to a consumer that acknowledges
  delivered_no_ack,  // to one that does not
  fetched,           // by basic.get, in the same two ways
  fetched_no_ack,
  found_empty,  // by basic.get
  acknowledged,
  redelivered,  // deliveries that were redeliveries
};
inline constexpr std::size_t queue_event_count = 8;

enum class queue_type : std::uint8_t { classic, quorum, stream, actor };
inline constexpr std::size_t queue_type_count = 4;

// All queues of one type together.
struct type_figures {
  std::array<std::atomic<std::int64_t>, queue_event_count> events{};
  std::atomic<std::int64_t> ready{0}, held{0}, consumers{0};  // gauges; `held` is unacked

  [[nodiscard]] std::int64_t count(queue_event what) const noexcept {
    return events[static_cast<std::size_t>(what)].load(std::memory_order_relaxed);
  }
};

// Events at the listeners, and lifecycle events of queues.
enum class node_event : std::uint8_t {
  received,               // publishes of clients
  received_with_confirm,  // of those, the ones that are to be confirmed
  routed,                 // copies of them for queues
  returned,               // unroutable, and returned to the publisher
  dropped,                // unroutable, and not mandatory
  channel_opened,
  channel_closed,
  queue_declared,  // new or not
  queue_created,
  queue_deleted,
};
inline constexpr std::size_t node_event_count = 10;

// Logins by one protocol.
struct login_figures {
  std::atomic<std::uint64_t> accepted{0}, refused{0};

  void add(bool is_accepted) noexcept {
    (is_accepted ? accepted : refused).fetch_add(1, std::memory_order_relaxed);
  }
};

// Upper bounds of the buckets for body sizes, in bytes. One more bucket counts all larger bodies.
inline constexpr std::array<std::uint64_t, 8> message_size_bounds = {
    100, 1000, 10'000, 100'000, 1'000'000, 10'000'000, 50'000'000, 100'000'000};
using message_sizes = std::array<std::uint64_t, message_size_bounds.size() + 1>;
[[nodiscard]] constexpr std::size_t size_class_of(std::uint64_t size) noexcept {
  std::size_t out = 0;
  while (out < message_size_bounds.size() && size > message_size_bounds[out]) ++out;
  return out;
}

struct node_stats {
  std::array<type_figures, queue_type_count> queues{};
  type_figures answers{};  // client mailboxes for the replies of durable actors; not counted as queues
  std::array<std::atomic<std::int64_t>, message_size_bounds.size() + 1> sizes{};  // publishes by size
  std::atomic<std::int64_t> size_sum{0};
  std::atomic<std::int64_t> publishers{0};  // channels that are open and have published
  std::array<std::atomic<std::int64_t>, node_event_count> events{};
  login_figures amqp_logins, http_logins;
  // Latency from a publish to its confirm, and from a message's arrival in its queue to its acknowledgement.
  // Only one message at a time is sampled in each channel and queue, so the cost is negligible.
  duration_counts until_confirmed, until_acknowledged;

  void add(node_event what, std::uint64_t count = 1) noexcept {
    events[static_cast<std::size_t>(what)].fetch_add(static_cast<std::int64_t>(count),
                                                     std::memory_order_relaxed);
  }
  [[nodiscard]] std::int64_t count(node_event what) const noexcept {
    return events[static_cast<std::size_t>(what)].load(std::memory_order_relaxed);
  }
  // The sum over all types.
  [[nodiscard]] std::int64_t count(queue_event what) const noexcept {
    std::int64_t out = 0;
    for (const auto& type : queues) out += type.count(what);
    return out;
  }
};

}  // namespace posthorn
