// The part of a transaction in one queue, which the transaction manager and the queue share. The queue locks the
// messages that the transaction acks or rejects, and reserves capacity for those that it publishes.
//
//   open --> sealed ----> erased     The manager's own batch erases the messages. The hold has only acks.
//     |----> recorded --> applying   A `part_record` names the messages, and the queue writes the answers.
//     |----> revoked                 The queue has rejected the hold, or has failed.
//   open, sealed, recorded --> aborted
//
// Only the queue revokes, and only the manager makes the other changes. It posts `hold_changed` to the queue's own
// port for a new hold, and after a change to `erased`, `applying` or `aborted`. The last three may be repeated.
// A hold without answers needs only the first message, and may also go to a stream or a durable actor.
//
// Threads   any. After the first message, the manager changes only `is`.
#pragma once

#include "mailbox/message/refusal.hpp"
#include "mailbox/queue/held_answer.hpp"
#include "mailbox/queue/mailbox_commands.hpp"
#include "mailbox/queue/mailbox_effects.hpp"

#include <atomic>
#include <cstdint>
#include <functional>
#include <memory>
#include <utility>
#include <variant>
#include <vector>

namespace posthorn {

struct transaction_hold {
  enum class stage : std::uint8_t { open, revoked, sealed, recorded, erased, applying, aborted };
  struct granted {
    journal_batch erasures;             // Only a sealed hold needs them. They are empty if nothing is stored.
    std::shared_ptr<void> reservation;  // The capacity stays reserved while this lives. It may be null.
  };

  // Returns false if the hold is no longer open.
  [[nodiscard]] bool leave_open(stage next) noexcept {
    auto expected = stage::open;
    return is.compare_exchange_strong(expected, next);
  }
  void grant(granted what) {
    if (on_held && is == stage::open) std::exchange(on_held, nullptr)(std::move(what));
  }
  // The queue cannot work on this hold. A queue that is deleted, which is `not_found`, has nothing left to apply.
  void reject(refusal why) {
    if (leave_open(stage::revoked)) {
      if (on_held) std::exchange(on_held, nullptr)(std::move(why));
    } else if (is == stage::erased || (is == stage::applying && why.why == refusal::kind::not_found)) {
      if (on_applied) on_applied();
    }
  }

  std::atomic<stage> is{stage::open};
  std::vector<held_answer> answers;  // None of them requeues.
  std::vector<message_size> incoming;
  // It is called at most once, and not after an abort or the leader term. A deleted queue is `not_found`, a full or
  // stopped one `resource_error`, and a message that its consumer has lost `precondition_failed`.
  std::function<void(std::variant<granted, refusal>)> on_held;
  // The answers are durable and the queue's counts show them, or the queue is deleted. It may be null, or repeat.
  std::function<void()> on_applied;
};

}  // namespace posthorn
