// Operators look into queues, move messages, empty and delete queues, and undo that. The management API reaches the node
// through this interface.
//
// Threads   plain values. A function that waits for actors says so, and is called in an errand only.
// Errors    `unreachable`: there is no such thing. `refused`: it cannot be done. `overloaded`: not just now.
#pragma once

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
#include <utility>
#include <vector>

namespace posthorn::http {

// Some messages of a queue or a durable actor.
struct message_choice {
  std::string vhost, queue;
  message_filter filter{};
  std::uint64_t from = 0, up_to = UINT64_MAX;  // places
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
  std::string exchange{};                    // `move` sends them there; the default exchange leads to a queue
  std::optional<std::string> routing_key{};  // nothing: each keeps its own
  message_changes changes{};
  std::uint64_t rate = 0;   // messages per second; 0: as fast as the disk allows
  bool erases = false;      // nothing is kept in the bin
  bool is_trial = false;    // one message goes, and the move waits for its fate
  std::uint64_t entry = 0;  // `undo` takes this one out of the bin
  // Says whether the user may send with this routing key; null: with any.
  std::function<bool(std::string_view)> may_use_key{};
};

struct move_plan {
  static constexpr std::size_t targets_max = 100;

  std::uint64_t count = 0, size = 0;  // messages that would go, and bytes of their bodies
  std::uint64_t moved_before = 0;     // so many of them were moved by an operator before
  std::uint64_t kept = 0;             // these fit the filter, and would stay
  std::string why;                    // the first of them would
  std::map<std::string, std::uint64_t> targets;
  std::uint64_t to_others = 0;  // copies for the queues beyond `targets_max`
  std::uint64_t up_to = 0;      // the last place that was looked at
  bool is_complete = true;      // false: the queue is too long to be read in time
};

enum class move_state : std::uint8_t { running, paused, stopped, done, failed };

struct move_status {
  std::uint64_t id = 0;  // its entry in the bin has the same
  move_kind kind = move_kind::send_back;
  std::string vhost, queue, user;
  move_state state = move_state::running;
  std::uint64_t read = 0, total = 0;  // messages that were looked at, and about how many will be
  std::uint64_t sent = 0, size = 0;   // these are durable where they went
  std::uint64_t kept = 0;             // these found no way; an undo came too late for them
  std::string why{};                  // the first one was kept, or the move failed
  bool can_undo = false;
  bool is_trial = false;
  // A trial ends with one of "taken", "waits", "held", "fails", "died" and "unknown", in this queue.
  std::string fate{}, fate_queue{}, fate_reason{};
};

struct death_group {
  std::string reason, queue, text;  // those of its first message; "order/*" stands for the actors of a kind
  std::string filter;               // chooses its messages
  std::uint64_t count = 0;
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

  // Runs the errand on a thread of its own.
  [[nodiscard]] virtual result<void> start_errand(std::function<void()> errand) = 0;

  // These wait for actors. `look` gives up after a moment if there is a filter, and says from where to go on.
  [[nodiscard]] virtual result<found_messages> look(const message_choice& which, std::size_t body_max) = 0;
  [[nodiscard]] virtual result<death_census> count_deaths(const message_choice& which) = 0;
  [[nodiscard]] virtual result<move_plan> plan(const move_order& order) = 0;
  // Starts a move, and waits so long for its end. It goes on by itself after that.
  [[nodiscard]] virtual result<move_status> start(move_order order, std::chrono::milliseconds wait) = 0;
  [[nodiscard]] virtual result<void> erase(const std::vector<std::uint64_t>& entries) = 0;

  // The moves that run, and the last ones that have ended.
  [[nodiscard]] virtual std::vector<move_status> moves() const = 0;
  // Pauses a move, lets it run again, or stops it, behind the transaction that is under way.
  virtual void steer(std::uint64_t id, move_state wanted) = 0;
  // The newest entry comes first.
  [[nodiscard]] virtual std::vector<bin_summary> bin() const = 0;
};

}  // namespace posthorn::http
