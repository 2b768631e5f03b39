// The interface through which the management API browses queues, moves messages, empties and deletes queues,
// and undoes that.
//
// Threads   plain values. A function that waits for actors says so, and may only be called in a background
//           job.
// Errors    `unreachable`: the object does not exist. `refused`: it cannot be done. `overloaded`: retry
//           later.
#pragma once

#include "broker/publishing/send_rights.hpp"
#include "mailbox/message/field_table.hpp"
#include "mailbox/queue/dead_letter.hpp"
#include "management/views/message_filter.hpp"
#include "management/views/message_view.hpp"

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <unordered_set>
#include <utility>
#include <vector>

namespace posthorn::http {

// Selects messages of a queue or a durable actor.
struct message_choice {
  std::string vhost, queue;
  message_filter filter{};
  std::uint64_t from = 0, up_to = UINT64_MAX;  // positions in the queue
  std::uint64_t count_max = UINT64_MAX;
};

struct message_changes {
  field_table set_headers;
  std::vector<std::string> remove_headers;
  // Pointers into a JSON body, each with its new value as JSON; a field without one is removed.
  std::vector<std::pair<std::string, std::optional<std::string>>> fields;
  std::optional<std::string> body;
  std::size_t properties_size_max =
      SIZE_MAX;  // `set_headers` may not grow the properties beyond this many bytes.
};

enum class move_kind : std::uint8_t { send_back, move, park, empty, remove, undo };

struct move_order {
  move_kind kind = move_kind::send_back;
  message_choice which;
  std::string user;
  std::string exchange{};                    // the target of `move`; the default exchange leads to a queue
  std::optional<std::string> routing_key{};  // nullopt keeps each message's own
  message_changes changes{};
  std::uint64_t rate = 0;   // messages per second; 0: as fast as the disk allows
  bool erases = false;      // nothing is kept in the trash
  bool is_trial = false;    // moves one message, and waits for what happens to it
  std::uint64_t entry = 0;  // the trash entry that `undo` restores
  // Returns whether the user may publish with this routing key. If it is null, every key is allowed.
  std::function<bool(std::string_view)> may_use_key{};
  // If not empty, the move covers these durable actors, one after the other, and `which.queue` is the first.
  std::vector<std::string> actors{};
  // Returns why the user may not send this copy to an actor or topic. If it is null, the user may.
  std::function<std::optional<refusal>(node_context&, const topology&, const envelope&)> check_send{};
};

struct move_plan {
  static constexpr std::size_t targets_max = 100;
  struct target_kind {
    static constexpr std::size_t actors_max = 100'000;

    std::uint64_t count = 0;                 // messages
    std::unordered_set<std::size_t> actors;  // the hashes of their names, up to `actors_max`
  };

  std::uint64_t count = 0, size = 0;  // messages that would be moved, and bytes of their bodies
  std::uint64_t moved_before = 0;     // how many of them an operator has moved before
  std::uint64_t kept = 0;             // messages that match the filter but would stay
  std::string why;                    // why the first of those would stay
  std::map<std::string, std::uint64_t> targets;
  std::uint64_t to_others = 0;  // copies for the queues beyond `targets_max`
  // The same targets, with durable actors grouped by kind. Each map has up to `targets_max` entries.
  std::map<std::string, std::uint64_t> target_queues;
  std::map<std::string, target_kind> target_kinds;
  std::uint64_t up_to = 0;  // the last position that was scanned
  bool is_complete = true;  // false: the queue is too long to be read in time
};

enum class move_state : std::uint8_t { running, paused, stopped, done, failed };

struct move_status {
  std::uint64_t id = 0;  // also the id of its trash entry
  move_kind kind = move_kind::send_back;
  std::string vhost, queue, user;
  move_state state = move_state::running;
  std::uint64_t read = 0, total = 0;  // messages scanned so far, and the estimated total
  std::uint64_t sent = 0, size = 0;   // messages that are durable at their target, and their bytes
  std::uint64_t kept = 0;             // messages that could not be routed, or for which an undo came too late
  std::string why{};                  // why the first message was kept, or why the move failed
  bool can_undo = false;
  bool is_trial = false;
  // The result of a trial: "taken", "waits", "held", "fails", "died" or "unknown", with the queue in which it
  // happened.
  std::string fate{}, fate_queue{}, fate_reason{};
};

struct death_group {
  std::string reason, queue, text;  // those of its first message; "order/*" stands for the actors of a kind
  std::string filter;               // a filter that selects its messages
  std::uint64_t count = 0, handled = 0;  // workflows have handled the latter
};
struct death_census {
  std::vector<death_group> groups;  // the largest first
  std::uint64_t read = 0;
  bool is_complete = true;
};

struct bin_summary {
  std::uint64_t id = 0;
  std::string vhost, queue, user;
  std::string action;              // "emptied", "moved" or "deleted"
  std::int64_t at = 0, until = 0;  // milliseconds since 1970
  std::uint64_t count = 0, size = 0;
};

class repair_view {
public:
  virtual ~repair_view() = default;

  // Runs a background job on its own thread.
  [[nodiscard]] virtual result<void> start_errand(std::function<void()> errand) = 0;

  // These wait for actors. With a filter, `look` stops after a short time, and returns where to continue.
  [[nodiscard]] virtual result<found_messages> look(const message_choice& which, std::size_t body_max) = 0;
  [[nodiscard]] virtual result<death_census> count_deaths(const message_choice& which) = 0;
  [[nodiscard]] virtual result<move_plan> plan(const move_order& order) = 0;
  // Starts a move, and waits up to `wait` for it to end. After that, it continues in the background.
  [[nodiscard]] virtual result<move_status> start(move_order order, std::chrono::milliseconds wait) = 0;
  [[nodiscard]] virtual result<void> erase(const std::vector<std::uint64_t>& entries) = 0;

  // The moves that run, and the last ones that have ended.
  [[nodiscard]] virtual std::vector<move_status> moves() const = 0;
  // Pauses, resumes or stops a move, after its current transaction.
  virtual void steer(std::uint64_t id, move_state wanted) = 0;
  // The newest entry comes first.
  [[nodiscard]] virtual std::vector<bin_summary> bin() const = 0;
};

}  // namespace posthorn::http
