// The code of one durable actor, if workers run it. durable/workers/node_side/ implements this (ADR 41).
//
// This is the part that actors and runs share; remote_actor.hpp has the rest for actors. The node admits each
// message, so a worker never decides whether a message needs a turn.
//
// Ownership   the actor's handler owns it.
// Threads     the actor's.
#pragma once

#include "durable/scheduler/sleeper.hpp"
#include "durable/turns/message_handler.hpp"
#include "durable/turns/turn.hpp"
#include "persist/tables/actor_records.hpp"

namespace posthorn::outputs {
struct due_part;
}

namespace posthorn {

class remote_actor;

// A message that needs a turn, with what its handler may know about the sender.
struct turn_request {
  delivery message{};
  reply_address caller{};  // for a later reply
  bool is_answer = false;  // to an `ask` of this actor
  std::string traceparent{};
  std::int64_t begin_by = 0;  // see `call_deadlines`
};

// The parts of the actor's handler, which outlive the `remote_turns`.
struct remote_context {
  node_context& node;
  queue_port& port;
  const std::string& name;
  const std::shared_ptr<const actor_kind>& kind;
  const actor_state& state;
  const actor_entries& entries;
  const key_epochs* epochs;
  std::shared_ptr<void>& memory;
  // Returns nullopt if the message would need no turn now.
  std::function<std::optional<turn_request>(const delivery&)> predict;
  // Takes the events after the snapshot out of `state`, so that a worker applies them again. Returns false if it has none.
  std::function<bool()> return_to_snapshot{};
};

class remote_turns {
public:
  struct news {
    bool has_any = false;                    // a pending turn may go on
    std::vector<sequence_range> unparked{};  // these messages come again
    bool keeps_order = false;                // they come before all newer ones
    bool retries_stopped = false;            // so do those of a stopped run
  };
  // What the messages of the actor wait for.
  struct wait {
    bool must_stay = false;                           // It would lose something by sleeping.
    std::optional<wait_cause> cause{};                // is nullopt if they wait for nothing here
    std::uint64_t generation = sleeper_facts::never;  // of the workers that have stopped it
  };

  remote_turns() = default;
  virtual ~remote_turns() = default;
  remote_turns(const remote_turns&) = delete;
  remote_turns& operator=(const remote_turns&) = delete;

  // Returns null for a run. The node itself keeps the state of a run, and answers its queries.
  [[nodiscard]] virtual remote_actor* as_actor() noexcept { return nullptr; }
  // Takes what workers have sent.
  [[nodiscard]] virtual news poll() = 0;
  // Lets a run ask its worker, or start an attempt, before the turn of an admitted message. That turn follows only if this
  // returns `none`. `trace` is that of the turn, and may be null.
  [[nodiscard]] virtual turn_wait prepare_turn(const requests::call& /*asked*/, const delivery& /*message*/,
                                               const occasion& /*when*/, const trace_context* /*trace*/) {
    return turn_wait::none;
  }
  // Takes the place of the kind's handler.
  virtual void run(raw_turn& turn) = 0;
  // Adds what the attempts of a run's functions have written.
  virtual void collect_outputs(std::vector<outputs::due_part>& /*to*/) {}
  // Follows each message and each command to forget, whether or not it needed a turn.
  virtual void on_taken(const delivery& message, const message_handler::answer& how) = 0;
  // Ends the grant of the turns, because the actor restarts or its messages went back to the mailbox.
  virtual void interrupt() = 0;
  // Ends all grants for good.
  virtual void close() = 0;
  virtual void on_new_release() = 0;
  virtual void on_batch_taken() {}
  virtual void on_batch_written() {}
  [[nodiscard]] virtual bool at_rest() const = 0;
  [[nodiscard]] virtual wait waits() const = 0;
  // Returns true while queries would miss a run whose start is in a worker.
  [[nodiscard]] virtual bool delays_queries() const { return false; }
};

}  // namespace posthorn
