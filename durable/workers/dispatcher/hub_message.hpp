// The messages between the node that leads an actor and the node of a worker, which may be the same.
//
//   leader    claim ------------> start ---- value, abort ---> release
//   worker's node    [busy] permit       output, timed_out, then ended, lost or interrupted
//
// A task stays with its leader until it has a permit. So credit limits what is in flight between nodes.
// With a loan (credit_loans.hpp), the leader's own node takes the part of the worker's node.
//
// Threads   plain values.
#pragma once

#include <array>

#include "base/result.hpp"
#include "durable/workers/dispatcher/task_router.hpp"

namespace posthorn::workers {

// Nodes exchange the values, so new ones go last.
enum class hub_verb : std::uint8_t {
  claim,      // asks for credit
  start,      // has the task
  value,      // has the answer to a read
  abort,      // the leader still wants the outcome; with content, see `task_router::drop_execution`
  release,    // ends a claim in any phase
  busy,       // the claim has to wait
  permit,     // the claim has its credit
  output,     // has a result, a read, a miss or a progress
  timed_out,  // has the field "silent" if a heartbeat was missed
  ended,
  lost,
  interrupted,
  offer,    // has a `worker_offer`, which is new or has changed
  gone,     // the worker's connection has ended; has the field "lost" if it is to blame
  retired,  // has a service and a release for which the sender no longer waits
  reset,    // the sender has forgotten the receiver's claims and workers
  // In these two, `grant` is the session of a direct connection, and `ticket` the number of the last loan or recall.
  usage,  // has a `usage_report`
  loan,   // has credit; without content, it is a recall
};

[[nodiscard]] constexpr std::size_t index_of(lane which) noexcept { return static_cast<std::size_t>(which); }

struct claim_terms {
  std::uint32_t kind = 0;  // an index into the kinds of the worker's offer
  lane in = lane::turns;
  isolation isolated = isolation::none;
  std::uint64_t cost = 0, results_max = 0;
  std::int64_t timeout = 0;  // milliseconds
};

struct hub_message {
  hub_verb verb = hub_verb::reset;
  worker_id worker = 0;
  grant_id grant = 0;
  std::uint64_t ticket = 0;  // numbers the claims of a leader
  item content{};
  claim_terms terms{};
};

// Describes a worker to the leaders.
struct worker_offer {
  struct kind {
    std::string name{};
    std::uint64_t version = 0;
  };
  std::string service{}, release{};
  std::vector<kind> kinds{};
  std::array<std::size_t, 3> tasks_max{};  // by `lane`
  bool is_draining = false;
  std::int64_t started_at = 0;  // of its process, by the clock of its node; 0 if unknown
  std::string join_key{};       // see `worker_info::join_key`
};

[[nodiscard]] item item_of(const worker_offer& offer);
// Throws `invalid_item`.
[[nodiscard]] worker_offer offer_in(const item& from);

// Appends a multiple of 8 bytes.
void encode_hub_message(const hub_message& message, std::vector<std::byte>& out);
// Content that is no valid frame becomes an empty item. That fails one task, and not the link between two nodes.
[[nodiscard]] result<std::vector<hub_message>> decode_hub_messages(std::span<const std::byte> bytes);

}  // namespace posthorn::workers
