// In AMQP 1.0 and in ActiveMQ's STOMP, a consumer that rejects a message expects it in a dead-letter queue. Its answer
// therefore carries `rejected_mark`, for which a queue without a dead-letter exchange keeps the message.
//
// A member of the previous release would erase the message. Until all members are upgraded, it is requeued with a delay.
#pragma once

#include "broker/interfaces/upgrade_gate.hpp"
#include "broker/node_context.hpp"
#include "gateway/core/session_channel.hpp"
#include "mailbox/queue/held_answer.hpp"
#include "mailbox/queue/rejected_mark.hpp"

#include <chrono>
#include <cstdint>
#include <memory>
#include <utility>

namespace posthorn::gateway {

struct modified_outcome {
  outcome how = outcome::acknowledged;
  modification_ptr change{};  // may be null
};

// Returns what the queue gets if the client gives this answer to the delivery with this tag.
[[nodiscard]] inline modified_outcome with_kept_rejection(const node_context& node, const session_channel& c,
                                                          std::uint64_t tag, modified_outcome given) {
  constexpr std::chrono::milliseconds redelivery_delay{30'000};
  if (given.how == outcome::acknowledged || comes_back(given.how)) return given;
  const auto due_at = [&given](std::int64_t due) {
    return std::make_shared<const modification>(
        modification{given.change ? given.change->annotations : "", due});
  };
  if (is_upgraded_everywhere(node.schema)) return {given.how, due_at(rejected_mark)};
  const auto* const delivery = c.delivered.find_open(tag);
  if (delivery == nullptr) return given;
  const auto& port = port_of(*c.holders[delivery->holder].queue);
  if (port.stream || port.rules()->dead_letter_exchange) return given;
  return {outcome::released, due_at(node.clock.date() + redelivery_delay.count())};
}

}  // namespace posthorn::gateway
