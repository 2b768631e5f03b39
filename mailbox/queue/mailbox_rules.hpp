// The rules of a mailbox: the limits of the node, and what the arguments of its queue and the policies ask for.
#pragma once

#include "mailbox/message/envelope.hpp"
#include "mailbox/queue/balance_algorithm.hpp"
#include "mailbox/queue/stream_rules.hpp"

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>

namespace posthorn {

struct mailbox_limits {
  std::size_t resident_max = std::size_t{64} << 20;  // bytes of message bodies kept in memory
  // In a quorum queue, a delivery may stay unanswered so long if neither its consumer nor the queue says how long; 0: for
  // ever.
  std::chrono::milliseconds consumer_timeout{0};
  // A dead letter that no queue has taken waits so long before it is tried again.
  std::chrono::milliseconds dead_letter_retry{5000};
  // The annotations of all modified messages may take this many bytes of memory.
  std::size_t annotations_max = std::size_t{64} << 20;
  // The queue of kept messages of each virtual host may have this many bytes of bodies and properties.
  std::uint64_t kept_size_max = std::uint64_t{1} << 30U;
};

// The arguments of a queue ask for these; `rules_of` reads them. Nothing is set if there are no arguments.
struct mailbox_rules {
  std::optional<std::chrono::milliseconds> message_ttl{};
  // The queue itself expires when nobody has used it for so long. Its actor sees to that.
  std::optional<std::chrono::milliseconds> expires{};
  // Ready messages, and bytes of their bodies. In a quorum queue, those that stand aside count, and all properties.
  std::optional<std::uint64_t> length_max{}, size_max{};
  enum class overflow : std::uint8_t {
    drop_head,           // the oldest give way, as soon as no consumer takes them
    reject_publish,      // the newest are refused
    reject_publish_dlx,  // the newest are refused and dead-lettered
  };
  overflow on_overflow = overflow::drop_head;
  std::optional<std::string> dead_letter_exchange{};  // without it, dead letters can only be kept
  std::optional<std::string> dead_letter_routing_key{};
  // How often a message may be given back. It is counted up to 65535; a limit above that is never reached.
  std::optional<std::uint32_t> delivery_limit{};
  // Deliveries that failed in the queues that a dead letter comes from do not count. So it is with durable actors.
  bool counts_anew = false;
  // In a quorum queue with a dead-letter exchange and reject_publish, a dead letter that no queue takes stays until one
  // does, and counts towards the limits [amqp 64] [amqp 66]. Without this rule, it goes to the kept messages.
  bool at_least_once = false;
  // The dead-letter exchange is the default one, and the queue of the dead letters is made when the first one dies. So it is
  // with durable actors that say nothing else.
  bool makes_dead_letter_queue = false;
  // In a quorum queue, a delivery may stay unanswered so long; 0: for ever [amqp 54].
  std::optional<std::chrono::milliseconds> consumer_timeout{};
  // In a quorum queue, a message that comes back stands aside for a time, as long as `retry_min` times the number of
  // deliveries that failed, at least once, and at most `retry_max`; without one, or if that is 0, for `retry_min` [amqp
  // 67].
  enum class delayed_retry : std::uint8_t {
    disabled,
    all,
    failed,    // when it counts as a failed delivery
    returned,  // when it does not
  };
  delayed_retry retry = delayed_retry::disabled;
  std::chrono::milliseconds retry_min{0};
  std::optional<std::chrono::milliseconds> retry_max{};
  // Instead, it stands aside for `retry_min` at first, and each time twice as long. So it is with durable actors.
  bool retry_doubles = false;
  double retry_jitter = 0;  // up to such a part longer, by chance
  // A quorum queue: 32 levels, what has no priority in level 4; what comes back stands before all others, in the order
  // in which it came back [amqp 50] [amqp 60].
  bool quorum = false;
  // A classic queue has levels from 0 to this; without it, there are none.
  std::optional<std::uint8_t> priority_max{};
  bool single_active = false;                                   // one consumer gets all [amqp 52]
  balance_algorithm dispatch = balance_algorithm::round_robin;  // among its consumers; see `consumer_order`
  // The header whose value is the key of a hash. Without it, the routing key is.
  std::optional<std::string> hash_header{};
  // The queue takes no message while the same is in it: mailbox/queue/deduplication.hpp.
  bool deduplicates = false;
  // The queue is a stream, which is no mailbox: see `stream_log`. None of the above is asked for.
  std::optional<stream_rules> stream{};
  // Neither an argument nor a policy has set `delivery_limit`.
  bool has_default_delivery_limit = false;
  // Messages get an expiry time from which `arrival_of` can tell when they came. The runs of workflows need that.
  bool keeps_arrival = false;
  // This is the queue of kept messages. Nothing expires in it, and publishes may fill only `stray_size_max`.
  bool keeps_letters = false;

  [[nodiscard]] bool counts_properties() const noexcept { return quorum || keeps_letters; }

  friend bool operator==(const mailbox_rules&, const mailbox_rules&) = default;
};

// The queue of kept messages takes messages that no queue has had while it has fewer bytes than this.
[[nodiscard]] inline std::uint64_t stray_size_max(const mailbox_rules& rules) noexcept {
  return rules.size_max.value_or(0) / 2;
}

// When a message that comes now expires, in milliseconds since 1970; 0: never. `rules` may be null.
[[nodiscard]] std::int64_t expiry_of(const mailbox_rules* rules, const envelope& message, std::int64_t now);

// With `keeps_arrival`, a message without a TTL "expires" this many milliseconds after it came. The time is thus stored,
// replicated and moved between clocks like any expiry. A timer for it does not overflow.
inline constexpr std::int64_t arrival_offset = std::int64_t{250} * 365 * 24 * 3'600'000;
// Returns when a message came to a mailbox with `keeps_arrival`, or 0 if an earlier version has stored it.
[[nodiscard]] std::int64_t arrival_of(const envelope& message, std::int64_t expires_at);

}  // namespace posthorn
