// Serves the watches and the reads of outputs of one node's clients. Both are *polls*: each waits for news after a cursor, and
// is answered once. So a slow client has no poll open, and costs nothing.
//
// Equal polls form a *group*, which sends one query to the actor for all of them. It sends the next when the actor's leader
// reports a change (change_notices.hpp). The actor keeps nothing about its watchers, and may sleep.
//
// Ownership   `actor_registry`. It has no mailbox and no timer until it is used.
// Threads     any. No function blocks. An answer comes on any thread, perhaps before `start` returns, and must not block.
#pragma once

#include "durable/controls/core/control_call.hpp"
#include "mailbox/message/envelope.hpp"
#include "mailbox/message/ids.hpp"

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

namespace posthorn {
class change_filter;
class metrics_text;
struct node_context;
}  // namespace posthorn

namespace posthorn::live {

struct poll {
  static constexpr std::size_t input_size_max = std::size_t{64} << 10U;
  enum class verb : std::uint8_t {
    watch,
    read,
    peek,  // a read that does not wait
  };

  verb what = verb::watch;
  std::string actor{};
  std::string name{};   // of the query or the output
  std::string input{};  // of the query, as JSON
  std::string user{};   // the user text of a watch
  std::string after{};  // a cursor, or empty
};

// It has a failure, has a reply, or is stale. The reply of a peek is null if there are no events.
struct poll_answer {
  std::optional<control::call_failure> failure{};
  envelope_ptr reply{};
  std::string cursor{};  // Only a watch has one. The events of a read have their own.
  bool is_stale = false, has_ended = false;
};
using poll_listener = std::function<void(const std::shared_ptr<const poll_answer>&)>;
// The poll is cancelled when the last copy is gone. An answer may be on its way then.
using open_poll = std::shared_ptr<const void>;

class live_hub {
public:
  live_hub() = default;
  virtual ~live_hub() = default;
  live_hub(const live_hub&) = delete;
  live_hub& operator=(const live_hub&) = delete;

  // It checks no permissions.
  [[nodiscard]] virtual open_poll start(poll asked, poll_listener then) = 0;
  // The same for a poll that always ends by itself.
  virtual void peek(poll asked, poll_listener then) = 0;

  // The registry calls the rest.
  [[nodiscard]] virtual change_filter& changes() noexcept = 0;
  virtual void serve() = 0;
  virtual void stop() = 0;
  virtual void on_lead_ended(group_id group) = 0;
  // A kind may have new code, and an actor may be in another shard.
  virtual void on_catalog_changed() = 0;
  virtual void add_metrics(metrics_text& out) const = 0;
};

[[nodiscard]] std::shared_ptr<live_hub> make_live_hub(node_context& node);

}  // namespace posthorn::live
