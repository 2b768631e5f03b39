// The effects of a mailbox: for consumers, publishers, the dead-letter exchange, and the journal.
#pragma once

#include "mailbox/message/envelope.hpp"
#include "mailbox/message/ids.hpp"
#include "mailbox/queue/dead_letter.hpp"
#include "mailbox/queue/delivery.hpp"
#include "mailbox/queue/past_deliveries.hpp"

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace posthorn {

// Publishes first..last of one publisher: stored, gone, or kept as far as they have to be; or refused.
struct settlement {
  publisher_id by{};
  std::uint64_t first = 0, last = 0;
  bool rejected = false;
  bool is_full =
      false;  // The reason of the rejection is the queue's length limit. The queue's actor sets this.
};

// A copy of it is to go to the dead-letter exchange, or else to the kept messages, in the transaction that writes the next batch
// of this mailbox.
struct dead_letter {
  sequence at{};         // 0: it was refused and was never in this mailbox
  envelope_ptr message;  // null: only in the store, to be read before the next batch is written
  death_reason why = death_reason::expired;
  // Deliveries that failed here; and those that failed before, if there was one here. Only the message itself has the
  // others.
  std::uint16_t failures = 0;
  // It came as the dead letter of another queue, and this one was full.
  bool is_turned_away = false;
  // Why, in the words of whoever gave it up; may be empty.
  std::string text{};
  std::string annotations{};  // The copy gets these: see modification.hpp.

  // It stays here until its owner says what became of it: `on_dead_letter_routed` or `on_dead_letter_unroutable`.
  [[nodiscard]] bool waits() const noexcept { return at != sequence{}; }
};

// The mailbox can go on only with these messages, to be read from the store and given to `on_loaded`.
struct load_request {
  // So much is read at a time: enough to be worth a read transaction, little beside the budget for memory.
  static constexpr std::size_t count_most = 1024, size_most = std::size_t{1} << 20;

  sequence_range where{};
  std::size_t count_max = 0, size_max = 0;
  bool may_find_none = false;  // else that is damage
  bool as_stored = false;      // Encrypted messages are not decrypted.
};

// Effects are collected over several commands, run by the actor, then cleared. The object keeps its memory, so that a busy
// queue does not allocate.
struct effects {
  std::vector<delivery> deliveries;
  std::vector<settlement> settlements;
  std::vector<dead_letter> dead_letters;
  // Consumers that left deliveries unanswered for too long: these went back, and each of them is no consumer any more, as
  // after `cancel_consumer`. Whoever answers what went back changes nothing [amqp 54].
  std::vector<consumer_id> timeouts;
  std::optional<load_request> load;
  bool notes = false;  // some of the deliveries wait for their notes

  void settle(publisher_id by, std::uint64_t number, bool rejected = false);
  void clear() noexcept;
};

struct journal_append {
  sequence at{};
  envelope_ptr message;
  bool transient = false;       // kept in the store for want of memory; does not survive a restart
  std::int64_t expires_at = 0;  // milliseconds since 1970; 0: never
};

// A range at least this wide is recorded as gone in one step, whatever it holds, and erased later, in slices.
inline constexpr std::uint64_t wide_erasure_min = 4096;

// One batch holds so much at most; the rest waits for the next one. So a commit is a few milliseconds of work (a message of
// 1 KiB costs 3.6 µs in it, its share of the sync included), and whoever shares it waits no longer. One message or one
// range may exceed it, and nothing is cut off the erasures of a batch that `moves`.
struct batch_limits {
  std::size_t count_max = 4096;                 // messages that are written, and as many that are erased
  std::size_t size_max = std::size_t{1} << 20;  // bytes of the envelopes that are written
};

// The journal writes this for one mailbox in one transaction: first the appends, then the erasures.
struct journal_batch {
  std::vector<journal_append> appends;
  std::vector<sequence_range> erasures;  // may name messages that were never written
  // Dead letters came out since the batch before: their copies belong in this transaction. Some of the erasures may be
  // theirs, so these are not to be written alone.
  bool moves = false;
  // The last batch before the node stops has these; one that is `interrupted` takes them back.
  std::shared_ptr<const past_deliveries> deliveries{};
  // Failed deliveries of messages, for the case that the node is killed; those of messages that are gone are to be
  // forgotten.
  std::vector<past_deliveries::returned_message> counts{};

  [[nodiscard]] bool empty() const noexcept {
    return appends.empty() && erasures.empty() && !moves && !deliveries && counts.empty();
  }
};

}  // namespace posthorn
