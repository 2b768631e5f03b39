// The state of one channel of a connection.
//
//   open --on_close (the client)--> gone
//   open --refuse (an error)------> closing --on_close_ok--> gone
//
// Threads   a plain value, owned by its connection.
#pragma once

#include "broker/queues/clients/publish_budget.hpp"
#include "gateway/core/session_channel.hpp"
#include "gateway/core/transaction.hpp"
#include "mailbox/message/envelope.hpp"
#include "mailbox/routing/topology.hpp"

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

using gateway::route_cache;
using gateway::session_channel;

// A channel has a part in the traffic with queues, and settings that its client has made.
struct channel : session_channel {
  bool closing = false;  // we sent channel.close, and wait for its ok

  std::uint64_t confirmed = 0;  // all up to this delivery tag were confirmed
  content_in_progress content;
  std::unique_ptr<gateway::transaction> tx;  // after tx.select

  // The prefetch of consumers that come later [amqp 44]. Quorum queues and streams know no limit for a channel: there, the
  // last one that the client has set counts, as in RabbitMQ 4.3.6.
  std::uint16_t prefetch = 0, prefetch_last = 0;
  std::unordered_map<std::string, std::uint32_t> consumers;  // tag -> index of the holder
  std::string last_queue;  // declared last; an empty name means this one [amqp 8]
};

}  // namespace posthorn::amqp091
