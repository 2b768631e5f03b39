// The messages and consumers that a mailbox is given. mailbox.hpp has the commands that take them.
#pragma once

#include "mailbox/message/envelope.hpp"
#include "mailbox/message/ids.hpp"
#include "mailbox/message/selector.hpp"

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>

namespace posthorn {

// A message as it is published.
struct arrival {
  envelope_ptr message;
  publisher_id from{};
  std::uint64_t number = 0;  // the publisher's own count; comes back in the settlement
};

// The bytes of a message that may count towards a queue's size limit.
struct message_size {
  std::uint32_t body = 0, properties = 0;

  [[nodiscard]] static message_size of(const envelope& message) noexcept;
};

struct consumer_spec {
  consumer_id id{};
  std::uint32_t prefetch = 0;  // how many it may hold; 0: no limit
  bool acknowledges = true;    // false: a delivery is gone as soon as it is handed out
  std::int64_t credit = 0;     // bytes that may be on their way to it; one message may exceed it
  // Consumers of a higher priority are served first, as long as they can take more [amqp 53].
  std::int64_t priority = 0;
  std::uint32_t weight = 1;  // for the rules of dispatch that know weights
  // In a quorum queue, it may leave a delivery unanswered so long, whatever the queue says; 0: for ever [amqp 54].
  std::optional<std::chrono::milliseconds> timeout{};
  // The consumers of one group get no more than there is room for all of them together (`set_room`); 0: it has no group.
  std::uint32_t group = 0;
  // Its work on a message may end the node: so each that failed before is noted when it goes out again, and what may have
  // ended the node is handed out one by one.
  bool may_end_node = false;
  bool is_answered_by_proxy = false;  // its client does not acknowledge, and it is shown and counted so
  selector_ptr selector{};            // It gets only matching messages; null if it takes all.
  // A browser gets copies of the ready messages from this sequence on, and never acknowledges. 0 for a consumer.
  sequence browse_from{};
  // Message credit: it gets messages while `sent_count` is below `sent_max`. Both count from the consumer's start, so
  // a grant means the same whatever is in flight, and may be repeated.
  std::uint64_t sent_count = 0, sent_max = UINT64_MAX;
  bool runs_in_node = false;  // It is a callback of a program, so a message may crash the consumer's node.

  [[nodiscard]] bool browses() const noexcept { return browse_from != sequence{}; }
  [[nodiscard]] bool uses_message_credit() const noexcept { return sent_max != UINT64_MAX; }
  [[nodiscard]] std::uint64_t messages_left() const noexcept {
    return sent_count < sent_max ? sent_max - sent_count : 0;
  }
  [[nodiscard]] bool has_credit() const noexcept { return credit > 0 && sent_count < sent_max; }
  void spend_credit(const envelope& sent) noexcept {
    credit -= static_cast<std::int64_t>(sent.footprint());
    ++sent_count;
  }
};

// Limits how many messages one step of an actor examines for selectors and browsers.
struct scan_budget {
  static constexpr std::size_t count_max = 1000, size_max = std::size_t{4} << 20;

  std::size_t count = 0, size = 0;  // so far; the size is that of the bytes that were read or decoded

  void spend(std::size_t bytes) noexcept {
    ++count;
    size += bytes;
  }
  [[nodiscard]] bool is_spent() const noexcept { return count >= count_max || size >= size_max; }
  [[nodiscard]] std::size_t count_left() const noexcept { return is_spent() ? 0 : count_max - count; }
};

// A message read back from the store.
struct loaded_message {
  sequence at{};
  envelope_ptr message;
  std::int64_t expires_at = 0;  // milliseconds since 1970; 0: never
};

// Whether a message that comes back counts this as a failed delivery.
enum class blame : std::uint8_t {
  no,
  yes,
  excused,  // Clients are told of a failure, but it does not count against the delivery limit.
};

}  // namespace posthorn
