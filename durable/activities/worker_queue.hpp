// Carries the attempts of an activity to AMQP consumers, through the quorum queue with the activity's name.
//
// Threads   the handlers'.
#pragma once

#include "durable/calls/call.hpp"
#include "durable/turns/turn.hpp"

#include <capnp/schema.h>

namespace posthorn::worker_queue {

// Tells an actor that the queue has dead-lettered one of its attempts.
inline constexpr std::string_view dropped_type = "posthorn.dropped";

struct attempt {
  typed_message request;
  std::string_view correlation, message_id;
  std::uint32_t failures = 0;
  std::int64_t heartbeat_timeout = 0;
  std::chrono::milliseconds expiration{0};  // 0: none
};

void publish(raw_turn& turn, const std::string& queue, const attempt& next);
// Removes the attempts of a call, up to the one with this id: see broker/queues/dead_letters/recalled_requests.hpp.
void recall(raw_turn& turn, const std::string& queue, std::string correlation);

// Returns the type of a message about an attempt. That of the queue's dead letter is `dropped_type`.
[[nodiscard]] std::string_view type_of(const envelope& message, const std::string& queue);
// Reads a worker's reply or a dead letter of this type. If the attempt is done, `result` gets its flat result.
[[nodiscard]] calls::attempt_end end_in(const envelope& reply, std::string_view type,
                                        capnp::StructSchema result_schema, std::vector<std::byte>& result);

}  // namespace posthorn::worker_queue
