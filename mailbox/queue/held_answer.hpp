// A consumer's ack, reject or requeue of messages that it holds.
#pragma once

#include "mailbox/message/ids.hpp"
#include "mailbox/queue/modification.hpp"

#include <cstdint>
#include <vector>

namespace posthorn {

// The values are stored: transaction_records.hpp.
enum class outcome : std::uint8_t {
  acknowledged,
  rejected,   // for good, as a failed delivery
  returned,   // back to where it stood, as a failed delivery
  discarded,  // for good
  released,  // back to where it stood; only a quorum queue makes a difference between this and `returned` [amqp 47]
  unsent,  // requeued as if it had never been delivered
};
[[nodiscard]] constexpr bool comes_back(outcome how) noexcept {
  return how == outcome::returned || how == outcome::released || how == outcome::unsent;
}
struct held_answer {
  consumer_id holder{};
  outcome how = outcome::acknowledged;
  std::vector<sequence_range> which;
  modification_ptr change{};  // May be null.
};

}  // namespace posthorn
