// The state of one channel of a connection.
//
//   open --on_close (the client)--> gone
//   open --refuse (an error)------> closing --on_close_ok--> gone
//
// Threads   a plain value, owned by its connection.
#pragma once

#include "broker/node_totals.hpp"
#include "broker/queues/publish_budget.hpp"
#include "gateway/core/queue_traffic.hpp"
#include "gateway/core/reply_to.hpp"
#include "gateway/core/transaction.hpp"
#include "mailbox/message/envelope.hpp"
#include "mailbox/routing/topology.hpp"

#include <array>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <unordered_map>
#include <vector>

namespace posthorn::amqp091 {

// A publish between its method and the end of its body.
struct content_in_progress {
  enum class part : std::uint8_t { none, header, body };
  part expected = part::none;
  std::string exchange, routing_key;
  bool mandatory = false;
  envelope_builder builder;
  publish_budget::share upload;  // the memory that is reserved for a large body
};

// The queues of the last message, for the next one that goes there, too.
struct route_cache {
  std::uint64_t version = 0;  // the route is true for this version of the topology; 0: for none
  std::string exchange, routing_key;
  std::vector<queue_ptr> queues;
  reply_route replies;                      // only for the last message that was routed
  std::shared_ptr<exchange_stats> figures;  // of that exchange
};

// A channel has a part in the traffic with queues, and settings that its client has made.
struct channel : channel_traffic {
  std::uint16_t number = 0;
  bool closing = false;  // we sent channel.close, and wait for its ok

  bool confirming = false;
  std::uint64_t confirm_base = 0;  // publishes before confirm.select have no confirm number
  std::uint64_t confirmed = 0;     // all up to here were confirmed
  std::array<std::uint64_t, channel_number_count> passed{};  // messages since it was opened
  struct {
    std::array<std::uint64_t, channel_number_count> passed{};
    std::array<double, channel_number_count> rates{};
  } looked;  // when somebody looked last: see connection.hpp
  struct {
    std::uint64_t number = 0;  // 0: none
    std::int64_t since = 0;    // nanoseconds
  } timed;                     // the publish whose confirm is waited for with a clock
  content_in_progress content;
  route_cache route;
  // The exchange that it published to last, with permission; forgotten when permissions change.
  std::optional<std::string> may_publish_to;
  std::unique_ptr<transaction> tx;  // after tx.select

  // The prefetch of consumers that come later [amqp 44]. Quorum queues and streams know no limit for a channel: there, the
  // last one that the client has set counts, as in RabbitMQ 4.3.6.
  std::uint16_t prefetch = 0, prefetch_last = 0;
  std::unordered_map<std::string, std::uint32_t> consumers;  // tag -> index of the holder
  reply_consumer_ptr replies;                                // null: it does not wait for any
  std::string last_queue;  // declared last; an empty name means this one [amqp 8]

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

}  // namespace posthorn::amqp091
