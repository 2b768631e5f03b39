// The current problems of a node's actors. A problem stays listed until it clears or is fixed. The list
// serves /healthz, /api/problems, `posthorn status` and the metrics.
//
// Owns      an entry for each actor and kind of problem, as long as it lasts.
// Threads   any.
// Limits    `entries_max` entries of each kind; further problems are not listed.
#pragma once

#include <array>
#include <atomic>
#include <cstddef>
#include <cstdint>
#include <map>
#include <mutex>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace posthorn {

// The worst first.
enum class problem_kind : std::uint8_t {
  journal,               // the store cannot even keep acknowledgements
  disk_hangs,            // a write or sync has not returned for 10 s
  memory,                // the memory alarm blocks publishers
  disk,                  // the disk alarm blocks publishers
  quota,                 // a quota blocks the publishers of some virtual hosts
  stalled,               // a Raft group has long waited for a node, a link or a disk
  damaged,               // a queue has stopped, because the store has lost one of its messages
  replica_damaged,       // this node's replica of a group is damaged, and not refilled yet
  given_up,              // an actor is not started again
  unable,                // a durable actor cannot read its state, and its messages wait
  restarts_low,          // a supervisor has less than half of its restarts left
  handler_stuck,         // a handler runs longer than it may
  failing,               // turns of a durable actor fail, and are tried again
  unknown_type,          // messages wait for a program that knows their type
  nobody_takes,          // messages wait for a minute without a consumer
  session_absent,        // messages wait for a day in the session of an MQTT client that is offline
  stuck,                 // consumers are at their prefetch limit, and none has acked or rejected for a minute
  filling,               // a queue is full within an hour at its present rate
  growing,               // the backlog of a queue has grown for a minute, because its consumers are too slow
  outbox,                // messages wait in an outbox, because their receiver is full or unreachable
  dead_letters,          // dead letters of queues or durable actors wait for inspection
  certificate,           // the node's certificate expires within 14 days
  poison_message,        // a message was dead-lettered because its handler crashed the node
  workflow_stopped,      // the code of a workflow has thrown, or does not match the history of a run
  link,                  // a shovel or a federation link is down or blocked
  held_copy,             // a restored copy holds its links and schedules until it is activated
  partition,             // a partition of a Kafka topic is damaged, or one of its feeds has stopped
  auth_backend,          // an OAuth 2 provider or an LDAP server cannot be used
  encryption,            // the node has a master key, but its cluster does not encrypt yet
  compensation_failed,   // a run has ended, and one of its compensations was given up
  discarded,             // messages were dropped or rejected: broker/telemetry/discards.hpp
  subscription_refused,  // a client stays connected without one of its subscriptions
  topic_setting,         // a setting of a Kafka topic has no effect
  not_durable,           // a fault for tests makes the node confirm what is not on disk
  no_worker,             // messages wait for a worker of their service
  release_fallback,      // a service has left its current release, because that had no worker
  worker_stuck,          // a worker does not end its aborted tasks
  limit_paused,          // calls wait for a call limit that is paused
  schedule_failing,      // a schedule cannot send, or its receiver has refused the last message
  transaction,           // a transaction is open or in doubt for too long, or has lost a part
  reply_lost,            // a run waits for a reply that a promotion, restore or recovery may have lost
  link_relayed,          // this node reaches a member only through a third one
  unreplicated,          // durable queues of this node still wait for their copies
  unread_signal,         // a run has skipped a signal, or a field of a signal or an update
  stalled_run,           // the code of a run has awaited something that is not a step
  run_failed,            // a run has failed, and nobody has asked for its result
  index_incomplete,      // the code of some actors failed while an index or list was built
};
inline constexpr std::array all_problem_kinds{problem_kind::journal,
                                              problem_kind::disk_hangs,
                                              problem_kind::memory,
                                              problem_kind::disk,
                                              problem_kind::quota,
                                              problem_kind::stalled,
                                              problem_kind::damaged,
                                              problem_kind::replica_damaged,
                                              problem_kind::given_up,
                                              problem_kind::unable,
                                              problem_kind::restarts_low,
                                              problem_kind::handler_stuck,
                                              problem_kind::failing,
                                              problem_kind::unknown_type,
                                              problem_kind::nobody_takes,
                                              problem_kind::session_absent,
                                              problem_kind::stuck,
                                              problem_kind::filling,
                                              problem_kind::growing,
                                              problem_kind::outbox,
                                              problem_kind::dead_letters,
                                              problem_kind::certificate,
                                              problem_kind::poison_message,
                                              problem_kind::workflow_stopped,
                                              problem_kind::link,
                                              problem_kind::held_copy,
                                              problem_kind::partition,
                                              problem_kind::auth_backend,
                                              problem_kind::encryption,
                                              problem_kind::compensation_failed,
                                              problem_kind::discarded,
                                              problem_kind::subscription_refused,
                                              problem_kind::topic_setting,
                                              problem_kind::not_durable,
                                              problem_kind::no_worker,
                                              problem_kind::release_fallback,
                                              problem_kind::worker_stuck,
                                              problem_kind::limit_paused,
                                              problem_kind::schedule_failing,
                                              problem_kind::transaction,
                                              problem_kind::reply_lost,
                                              problem_kind::link_relayed,
                                              problem_kind::unreplicated,
                                              problem_kind::unread_signal,
                                              problem_kind::stalled_run,
                                              problem_kind::run_failed,
                                              problem_kind::index_incomplete};
// Returns the enumerator's name, such as "given_up".
[[nodiscard]] std::string_view to_string(problem_kind) noexcept;

// Normalizes a reason by removing what differs between actors: digits and quoted words. Reasons with the same
// result count as equal.
[[nodiscard]] std::string kernel_of(std::string_view reason);

// Tells why an actor of the problem `given_up` does not work.
enum class stop_cause : std::uint8_t {
  restart_limit,      // Its supervisor does not restart it.
  repeated_failures,  // It still runs, and rejects requests.
  group_ended,        // Its supervisor has left the tree.
};

struct problem {
  problem_kind what{};
  std::string path;         // the actor's path; for several with the same reason, the first one's
  std::string reason;       // a sentence
  std::int64_t since = 0;   // milliseconds since 1970
  std::uint64_t count = 1;  // actors with this reason, or the number of dead letters
  std::string vhost{};      // is set if `path` is the name of a queue or topic
  std::string remedy{};     // is set if the kind alone does not determine it; read it with `remedy_of`
  stop_cause cause{};
};
// The reason with which one of many supervised groups ends and leaves the tree when it has used up its
// restarts. Only its program can start it again.
inline constexpr std::string_view end_of_group = "the group has ended with the failure of ";
[[nodiscard]] inline bool is_end_of_group(std::string_view reason) noexcept {
  return reason.starts_with(end_of_group);
}
// Returns the command that fixes the problem, or shows more about it.
[[nodiscard]] std::string remedy_of(const problem& which);

// A queue remembers the consumer that left last, to explain why its messages are not consumed.
struct departed_consumer {
  std::string who, why;
  std::int64_t at = 0;  // by the node's clock for durations
};

// The problem of one actor.
struct known_problem {
  std::string reason;
  std::int64_t since = 0, last_at = 0;  // first and last report, in milliseconds since 1970
  std::uint64_t count = 1;              // how often it was reported
  stop_cause cause{};
  std::string stack{};  // the frames that ended the reason; only for users who may read the actor's messages
  std::uint64_t held_count = 0;  // messages that wait behind earlier ones of their senders
};

class problem_list {
public:
  static constexpr std::size_t entries_max = 10'000;

  // Adds a problem, or updates its reason. `now` is in milliseconds since 1970.
  void begin(problem_kind what, const std::string& path, std::string reason, std::int64_t now,
             stop_cause cause = {});
  // If the problem is listed, `of` and `by_reason` add this number to its reason.
  void set_held_count(problem_kind what, const std::string& path, std::uint64_t count);
  // Removes the problem, if it is listed.
  void end(problem_kind what, const std::string& path);

  [[nodiscard]] bool has(problem_kind what, const std::string& path) const;
  // Returns the first problem among `kinds` that the actor has.
  [[nodiscard]] std::optional<known_problem> find(std::span<const problem_kind> kinds,
                                                  const std::string& path) const;
  // A number that changes whenever the list changes.
  [[nodiscard]] std::uint64_t version() const noexcept { return version_.load(std::memory_order_relaxed); }
  // Counts the problems among `kinds` whose paths begin with `prefix`.
  [[nodiscard]] std::uint64_t count_under(std::span<const problem_kind> kinds,
                                          const std::string& prefix) const;
  // Returns true if a problem was ever left out.
  [[nodiscard]] bool has_overflowed() const noexcept { return has_overflowed_; }
  // Returns the problems of one kind, without grouping them by reason.
  [[nodiscard]] std::vector<problem> of(problem_kind what) const;
  // One for each reason, the worst first. Reasons are the same if they differ only in digits and quoted words.
  [[nodiscard]] std::vector<problem> by_reason() const;

private:
  std::atomic<std::uint64_t> version_{0};
  std::atomic<bool> has_overflowed_{false};
  mutable std::mutex mutex_;
  std::map<std::pair<problem_kind, std::string>, known_problem> entries_;
  std::array<std::size_t, all_problem_kinds.size()> counts_{};  // by kind
};

}  // namespace posthorn
