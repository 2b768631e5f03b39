// The tree of a node's actors, as the management API sees and steers it.
//
// Threads   plain values; the interface is called on the HTTP server's threads, several at a time, and waits for no actor.
#pragma once

#include "base/result.hpp"

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <limits>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn::http {

struct actor_summary {
  struct failure {
    std::string kind, reason;
    std::int64_t at = 0;  // milliseconds since 1970
  };
  struct intensity {
    std::uint64_t restarts = 0;
    std::chrono::milliseconds period{0};
  };
  struct back_off {
    std::chrono::milliseconds minimum{0}, maximum{0}, reset_after{0};
    double jitter = 0;
  };
  // Measured by the actor.
  struct figures {
    std::uint64_t mailbox_depth = 0, handled = 0;  // messages
    std::chrono::nanoseconds processing_time{0};   // for all that it has handled
    std::chrono::nanoseconds busy_for{0};          // with the present one; 0: it waits
  };
  // Its supervisor's rules for it.
  struct rules {
    std::string restart;                                            // permanent, transient, temporary
    std::string shutdown;                                           // brutal_kill, timeout, infinity
    std::chrono::milliseconds shutdown_time{0};                     // of timeout
    std::chrono::milliseconds start_deadline{0}, handler_limit{0};  // 0: none
    bool significant = false;
    std::optional<back_off> backs_off;
    std::optional<intensity> budget;
  };
  // Its own rules, if it is a supervisor.
  struct supervisor {
    std::string strategy, auto_shutdown;
    intensity limit;
    std::uint64_t children = 0;
  };

  std::string path, kind, state;
  std::uint32_t slot = 0;  // its number among its siblings
  std::uint64_t restarts = 0;
  std::uint64_t restarts_left = 0;  // before it, or its supervisor, is given up
  std::int64_t next_try_at = 0;     // milliseconds since 1970, while it backs off; else 0
  std::optional<failure> last_failure;
  std::int64_t since = 0;  // milliseconds since 1970, when it came into this state; 0: nobody knows
  std::optional<figures> work;
  std::optional<rules> supervised_by;  // none: it is the root
  std::optional<supervisor> supervises;
};

// Something that happened to an actor.
struct actor_event_summary {
  std::uint64_t number = 0;
  std::int64_t at = 0;  // milliseconds since 1970
  std::string path, kind, reason;
  std::uint64_t restarts = 0;
  std::uint64_t count = 1;  // how often it happened within that second, to it or to its siblings
};

// Which of them are wanted.
struct event_range {
  std::size_t count_max = 20;
  std::int64_t from = 0, to = std::numeric_limits<std::int64_t>::max();  // milliseconds since 1970
  bool with_node = false;  // the events of the node as a whole come, too
};

// Errors: `refused` when the path is none, `unreachable` when nothing has it, `overloaded` when it cannot be just now.
class actor_tree_view {
public:
  virtual ~actor_tree_view() = default;

  // The actor and what is down to `depth` levels below it; not more than `children_max` of any one supervisor, and
  // `count_max` in all.
  [[nodiscard]] virtual result<std::vector<actor_summary>> list_actors(std::string_view path,
                                                                       std::size_t depth,
                                                                       std::size_t children_max,
                                                                       std::size_t count_max) const = 0;
  [[nodiscard]] virtual result<actor_summary> show_actor(std::string_view path) const = 0;
  // The newest first.
  [[nodiscard]] virtual result<std::vector<actor_event_summary>> list_actor_events(
      const event_range& which) const = 0;
  virtual result<void> kill_actor(std::string_view path) = 0;
  virtual result<void> restart_actor(std::string_view path) = 0;
};

}  // namespace posthorn::http
