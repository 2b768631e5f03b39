// A problem of a node's actors stays in this list until it passes or somebody mends it. The list serves /healthz, /api/problems,
// `posthorn status` and the metrics.
//
// Owns      an entry for each actor and kind of problem, as long as it lasts.
// Threads   any.
// Limits    `entries_max` actors are told of; of more, only how many entries there are is known.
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
  journal,          // the store cannot even keep acknowledgements
  memory,           // publishers have to wait for it
  disk,             // the same
  quota,            // publishers of some virtual hosts have to wait
  damaged,          // a queue has stopped, because the store has lost one of its messages
  replica_damaged,  // this node's replica of a group is damaged, and not refilled yet
  given_up,         // an actor is not started again
  unable,           // a durable actor cannot read its state, and its messages wait
  restarts_low,     // a supervisor has less than half of its restarts left
  handler_stuck,    // a handler runs longer than it may
  failing,          // turns of a durable actor fail, and are tried again
  unknown_type,     // messages wait for a program that knows their type
  nobody_takes,     // messages wait for a minute without a consumer
  stuck,            // consumers hold all they may, and none has answered for a minute
  filling,          // a queue is full within an hour at its present rate
  outbox,           // messages wait in an outbox, because their receiver is full or unreachable
  dead_letters,     // messages that queues or durable actors gave up wait to be looked at
  certificate,      // the node's certificate ends within 14 days
  poison_message,   // a message was dead-lettered because its handler crashed the node
};
inline constexpr std::array all_problem_kinds{
    problem_kind::journal,       problem_kind::memory,       problem_kind::disk,
    problem_kind::quota,         problem_kind::damaged,      problem_kind::replica_damaged,
    problem_kind::given_up,      problem_kind::unable,       problem_kind::restarts_low,
    problem_kind::handler_stuck, problem_kind::failing,      problem_kind::unknown_type,
    problem_kind::nobody_takes,  problem_kind::stuck,        problem_kind::filling,
    problem_kind::outbox,        problem_kind::dead_letters, problem_kind::certificate,
    problem_kind::poison_message};
// As it is written here: "given_up".
[[nodiscard]] std::string_view to_string(problem_kind) noexcept;

// A reason without what differs from one actor to the next: digits and quoted words. Those with the same kernel are the same.
[[nodiscard]] std::string kernel_of(std::string_view reason);

struct problem {
  problem_kind what{};
  std::string path;         // of the actor; of several with the same reason, of the one that came first
  std::string reason;       // a sentence
  std::int64_t since = 0;   // milliseconds since 1970
  std::uint64_t count = 1;  // actors with this reason; of dead letters, how many there are
  std::string vhost{};      // is set if `path` is the name of a queue
};
// One of many groups that has used up its restarts ends for this reason, and leaves the tree. Only its program can start it again.
inline constexpr std::string_view end_of_group = "the group has ended with the failure of ";
[[nodiscard]] inline bool is_end_of_group(std::string_view reason) noexcept {
  return reason.starts_with(end_of_group);
}
// The command that mends it, or that shows more.
[[nodiscard]] std::string remedy_of(const problem& which);

// A queue remembers the consumer that left last, to say why nobody takes its messages.
struct departed_consumer {
  std::string who, why;
  std::int64_t at = 0;  // by the node's clock for durations
};

// The problem of one actor.
struct known_problem {
  std::string reason;
  std::int64_t since = 0, last_at = 0;  // when it began, and when it was last told; milliseconds since 1970
  std::uint64_t count = 1;              // how often it was told
};

class problem_list {
public:
  static constexpr std::size_t entries_max = 10'000;

  // It began, or goes on with another reason. `now` in milliseconds since 1970.
  void begin(problem_kind what, const std::string& path, std::string reason, std::int64_t now);
  // It is over, if there was one.
  void end(problem_kind what, const std::string& path);

  [[nodiscard]] bool has(problem_kind what, const std::string& path) const;
  // The first of these that the actor has.
  [[nodiscard]] std::optional<known_problem> find(std::span<const problem_kind> kinds,
                                                  const std::string& path) const;
  // Another number than before when the list has changed.
  [[nodiscard]] std::uint64_t version() const noexcept { return version_.load(std::memory_order_relaxed); }
  // Each by itself.
  [[nodiscard]] std::vector<problem> of(problem_kind what) const;
  // One for each reason, the worst first. Reasons are the same if they differ only in digits and quoted words.
  [[nodiscard]] std::vector<problem> by_reason() const;

private:
  std::atomic<std::uint64_t> version_{0};
  mutable std::mutex mutex_;
  std::map<std::pair<problem_kind, std::string>, known_problem> entries_;
};

}  // namespace posthorn
