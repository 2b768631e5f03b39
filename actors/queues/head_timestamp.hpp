// Finds the `timestamp` property of the message that a queue delivers next, for RabbitMQ's `head_message_timestamp`.
// It looks at a message only when the head has changed, and at most once for each turn of the actor.
//
// Threads   the queue's actor.
#pragma once

#include "actors/journal/journal.hpp"
#include "mailbox/mailbox.hpp"
#include "mailbox/properties.hpp"

#include <algorithm>
#include <cstdint>

namespace posthorn {

class head_timestamp {
public:
  // Returns seconds since 1970, or 0 if there is no ready message or it has no timestamp.
  [[nodiscard]] std::int64_t of(const mailbox& box, const journal& store, mailbox_id id) {
    const auto next = box.next_in_turn();
    if (!next) return 0;
    if (*next == at_) return seconds_;
    at_ = *next;
    if (const auto* const message = box.next_in_memory()) return seconds_ = seconds_in(*message);
    // A read that fails is reported when the message is delivered.
    const auto loaded = store.load(id, {{at_, at_}, 1, 0, true});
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
