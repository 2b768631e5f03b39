// An actor that sleeps although it has messages. The store has the messages and the state. This is the rest of what the actor
// had in memory, so that it goes on as if it had stayed awake. A restart loses it, as it loses that memory.
#pragma once

#include "mailbox/message/ids.hpp"
#include "mailbox/queue/recovered_mailbox.hpp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <string>
#include <utility>

namespace posthorn {

// What the messages of an actor wait for. The first three wait for a worker or a thread, and wake in this order.
enum class wait_cause : std::uint8_t {
  called,   // A caller waits for a reply.
  begun,    // It is a run that has begun.
  queued,   // It is any other.
  untried,  // A start or a new leader has found them in the store.
  delayed,  // They have failed, and wait for a time or a new release.
  stopped,  // They wait for other code.
};
inline constexpr std::size_t wait_cause_count = 6;

// The problem that is listed for an actor.
enum class actor_trouble : std::uint8_t { none, failing, stopped };

// Times are in milliseconds by the node's clock for durations, and 0 if there is none.
struct sleeper_facts {
  static constexpr std::uint64_t never = UINT64_MAX;

  mailbox_id mailbox{};
  group_id group{};
  wait_cause cause = wait_cause::untried;
  actor_trouble trouble = actor_trouble::none;
  bool was_awake = false;   // Otherwise it has only the counts of its messages.
  bool has_held = false;    // It had taken messages out of its mailbox, which then do not expire.
  bool is_failing = false;  // see `turn_runner`
  std::uint32_t failures_in_row = 0;
  // A `delayed` or `stopped` actor wakes when its kind has a later release. The first also wakes at the time `until`. The
  // second also wakes when the generation of its workers is beyond `until`.
  std::uint64_t release = 0, until = 0;

  std::uint64_t message_count = 0, delayed_count = 0, ready_count = 0, ready_size = 0;
  std::int64_t head_since = 0, stands_since = 0;  // see `queue_port`
  std::int64_t last_arrival = 0, pause_end = 0, last_turn_at = 0;
  std::uint64_t failure_count = 0;
  sequence used{};       // the last sequence of its mailbox
  sequence inherited{};  // see `awake_actor`

  std::uint64_t serial = 0;  // `sleeper_list` numbers its entries.
};

struct sleeper : sleeper_facts {
  std::string name;
  std::shared_ptr<const past_deliveries> deliveries;  // null if only the store knows them
};

// Describes an actor whose messages were counted in the store. They count as having arrived now.
[[nodiscard]] inline sleeper untried_sleeper(std::string name, mailbox_id mailbox, group_id group,
                                             const recovered_mailbox& found, std::int64_t now) {
  sleeper out{{.mailbox = mailbox, .group = group}, std::move(name), found.deliveries};
  out.message_count = out.ready_count = found.count;
  out.ready_size = found.size;
  out.head_since = out.stands_since = out.last_arrival = now;
  out.used = std::max(found.used, found.last);
  return out;
}

}  // namespace posthorn
