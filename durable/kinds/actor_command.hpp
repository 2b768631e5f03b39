// A command is something that the node itself asks of a durable actor. It runs as a turn without a handler. A
// due timer sends it through the mailbox, and an operator or a sweep sends it directly.
//
// Threads   any.
#pragma once

#include "base/result.hpp"
#include "mailbox/message/envelope.hpp"

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string_view>
#include <utility>

namespace posthorn {

struct actor_erasure;
struct state_change;

struct order_text {
  // The values are stored in timers.
  enum class verb : std::uint8_t {
    forget = 0,
    refresh = 1,      // writes the index values and the `forget_after` timer that the kind has by now
    expire = 2,       // the actor has had no turn for `idle_time`
    remove = 3,       // the records of a forgotten actor are no longer needed
    expire_keys = 4,  // some recorded replies have expired
    // durable/turns/wait_checks.hpp explains these.
    check_queue_waits = 5,
    check_all_waits = 6,
    continue_check = 7,
    // These never go through a mailbox.
    put = 8,              // stores a `state_change`
    migrate = 9,          // stores the state in the kind's version
    republish = 10,       // sends the state to the change feed
    find_family = 11,     // reads the parent and the children of a run
    erase = 12,           // forgets the actor, removes its messages, and empties its recorded replies
    expire_outputs = 13,  // A timer sends it when values of an output are too old.
    // durable/handler/trace_erasure.hpp explains these.
    erase_traces = 14,
    letters_erased = 15,
  };
  verb what = verb::refresh;
  std::chrono::milliseconds idle_time{0};

  // `details` follow the time in the body.
  [[nodiscard]] envelope_ptr as_message(std::string_view actor, std::string_view details = {}) const;
  // Returns nullopt for an ordinary message.
  [[nodiscard]] static std::optional<order_text> in(const envelope& message);
};

// Reports exactly once, also if the actor stops or its lead ends before the command is durable. `refused` says that this
// actor cannot do it. Any other error may pass.
class actor_command {
public:
  using outcome = std::function<void(const result<void>&)>;

  actor_command(order_text::verb verb, outcome done) : what{verb}, done_{std::move(done)} {}
  ~actor_command() { report(overloaded("the actor is restarting or changing its leader: try again")); }
  actor_command(const actor_command&) = delete;
  actor_command& operator=(const actor_command&) = delete;

  void report(const result<void>& how) {
    if (done_) std::exchange(done_, nullptr)(how);
  }

  const order_text::verb what;
  std::shared_ptr<state_change> change;    // of `put`
  std::shared_ptr<actor_erasure> erasure;  // of `find_family`, `erase` and `letters_erased`

private:
  outcome done_;
};

}  // namespace posthorn
