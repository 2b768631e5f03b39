// A rebuild (rebuild.hpp) saves this state from a mailbox whose handler has thrown. Only the bookkeeping about clients is
// saved, which changes in single steps. The messages and their states are not: those come from the store.
//
// A handler clears `from` in a request or a batch of publishes as soon as it has answered or recorded it. So the message at
// which a handler has failed still needs an answer if, and only if, it has a `from`.
//
// Threads   the actor's, on the thread on which the handler has thrown.
#pragma once

#include "broker/messages.hpp"
#include "broker/queues/clients/claims.hpp"
#include "broker/queues/writing/batch_writer.hpp"
#include "broker/queues/writing/outgoing.hpp"

#include <cstdint>
#include <optional>
#include <vector>

namespace posthorn {

struct salvaged_state {
  bool is_removed = false;  // the mailbox was being removed, or its leader term has ended
  bool is_writing = false;  // the journal has a batch that it will answer
  bool is_open = true;      // false if a replicated mailbox has not had its first `take_over`

  std::vector<claims::holder> consumers;  // in the order in which they came
  // These connections have acknowledged, or will acknowledge, messages that are requeued anyway. Their next
  // transaction must fail.
  std::vector<caf::actor_id> in_doubt;
  // The rebuilt mailbox gets these three in this order, before all that waits in the inbox.
  std::vector<queue_message> accepted;  // handled in part, and safe to handle again
  std::optional<queue_message> failed;  // a message that was held back, and at which the handler has failed
  std::vector<queue_message> waiting;   // held back, and not handled at all

  std::uint64_t lost_count = 0;      // non-persistent messages that existed only in memory
  std::uint64_t rejected_count = 0;  // publishes that got a nack

  void take_over_from(batch_writer& writer) noexcept {
    (void)writer.await_answer();
    is_writing = writer.is_writing();
  }
};

// These messages for other mailboxes will never be written, so their receivers must not wait for them.
inline void cancel_reservations(const outgoing& unwritten) {
  for (const auto& one : unwritten.parcels) {
    if (one.to) one.to->take_reserved(one.messages.stored);
  }
}

// The logic of a mailbox that can be rebuilt.
class salvageable_logic : public mailbox_logic {
public:
  // Fills in `into`, and replies to the requests that the rebuilt mailbox cannot reply to. Only the
  // next function and the destructor are called afterwards.
  virtual void salvage(salvaged_state& into) = 0;
  // Returns true while the batch of another mailbox may erase messages of this one.
  [[nodiscard]] virtual bool awaits_foreign_erasures() const { return false; }
};

}  // namespace posthorn
