// In AMQP 1.0 and in ActiveMQ's STOMP, a consumer that rejects a message expects it in a dead-letter queue. Its answer
// therefore carries `rejected_mark`, for which a queue without a dead-letter exchange keeps the message.
#pragma once

#include "broker/interfaces/upgrade_gate.hpp"
#include "mailbox/queue/held_answer.hpp"
#include "mailbox/queue/rejected_mark.hpp"

#include <memory>
#include <utility>

namespace posthorn::gateway {

// Returns the modification that goes with the answer `how`. `change` may be null, and so may the result.
[[nodiscard]] inline modification_ptr with_kept_rejection(const metadata_log* schema, outcome how,
                                                          modification_ptr change = nullptr) {
  // A member of the previous release would take the mark for a delay.
  if (how == outcome::acknowledged || comes_back(how) || !is_upgraded_everywhere(schema)) return change;
  return std::make_shared<const modification>(modification{change ? change->annotations : "", rejected_mark});
}

}  // namespace posthorn::gateway
