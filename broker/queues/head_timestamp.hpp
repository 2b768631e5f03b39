// Finds the `timestamp` property of the message that a queue delivers next, for RabbitMQ's `head_message_timestamp`.
// It looks at a message only when the head has changed, and at most once for each turn of the actor.
//
// Threads   the queue's actor.
#pragma once

#include "mailbox/message/properties.hpp"
#include "mailbox/queue/mailbox.hpp"
#include "persist/store.hpp"

#include <algorithm>
#include <cstdint>

namespace posthorn {

class head_timestamp {
public:
  // Returns seconds since 1970, or 0 if the message has no timestamp. `next` is `box.next_in_turn()`.
  [[nodiscard]] std::int64_t of(sequence next, const mailbox& box, const store& stored, mailbox_id id) {
    if (next == at_) return seconds_;
    at_ = next;
    if (const auto* const message = box.next_in_memory()) return seconds_ = seconds_in(*message);
    // The journal would react to a failed read. That is left to the read that delivers the message.
    const auto loaded = stored.load(id, {{at_, at_}, 1, 0, true});
    return seconds_ = loaded && !loaded->empty() ? seconds_in(*loaded->front().message) : 0;
  }

private:
  static std::int64_t seconds_in(const envelope& message) noexcept {
    const auto properties = message.properties();
    const auto at = detail::offset_of(properties, property::timestamp);
    if (at < 0 || properties.size() - static_cast<std::size_t>(at) < sizeof(std::uint64_t)) return 0;
    const auto seconds = big_endian::load<std::uint64_t>(properties.data() + at);
    return static_cast<std::int64_t>(std::min<std::uint64_t>(seconds, INT64_MAX));
  }

  sequence at_{};
  std::int64_t seconds_ = 0;
};

}  // namespace posthorn
