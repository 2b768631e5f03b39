// The code of one durable actor, if workers run it. durable/workers/node_side/ implements this (ADR 41).
//
// The actor takes its messages as any other. A turn that lacks a worker's result leaves no trace, and runs again when
// the result has come. So a worker never decides whether a message needs a turn.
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

// A message that needs a turn, with what its handler may know about the sender.
struct turn_request {
  delivery message{};
  reply_address caller{};  // for a later reply
  bool is_answer = false;  // to an `ask` of this actor
  std::string traceparent{};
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
  struct readiness {
    enum class state : std::uint8_t {
      ready,
      pending,
      needs_commit,  // it is pending until the next batch is written, and gets its idempotency key then
      failed,
      rejected,  // by the handler
      dead,      // no worker can take the message
      poison,    // the message has ended too many workers
    };
    state is = state::ready;
    std::string why{};
    std::int64_t retry_delay = 0;  // A failed handler has asked for it.
    bool is_temporary = false;     // It has failed for lack of a suitable worker.
  };
  // What the messages of the actor wait for.
  struct wait {
    bool must_stay = false;                           // It would lose something by sleeping.
    std::optional<wait_cause> cause{};                // is nullopt if they wait for nothing here
    std::uint64_t generation = sleeper_facts::never;  // of the workers that have stopped it
  };
  using query_number = std::uint64_t;

  remote_turns() = default;
  virtual ~remote_turns() = default;
  remote_turns(const remote_turns&) = delete;
  remote_turns& operator=(const remote_turns&) = delete;

  // Takes what workers have sent.
  [[nodiscard]] virtual news poll() = 0;
  // Is called before each turn, which runs only if it is ready. `describe` is called only for a new task.
  [[nodiscard]] virtual readiness prepare(const delivery&, const occasion&,
                                          const std::function<turn_request()>& /*describe*/) {
    return {};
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

  // The rest is for actors. The node itself keeps the state of a run, and answers its queries.

  // Prepares the index values of the current state.
  [[nodiscard]] virtual readiness prepare_indexes() { return {}; }
  // Has a worker migrate and check a state that is to replace the current one. Another candidate ends the earlier check.
  [[nodiscard]] virtual readiness prepare_check(const std::shared_ptr<const actor_state>& /*candidate*/) {
    return {};
  }
  // Drops all that was computed from the former state.
  virtual void on_state_replaced() {}
  // These five read the result that was prepared last. The first returns the state from which its index values were made.
  [[nodiscard]] virtual actor_state prepared_state() const { return {}; }
  [[nodiscard]] virtual std::vector<std::string> ignored_fields() const { return {}; }
  [[nodiscard]] virtual std::optional<std::string> index_value(const std::string&) const {
    return std::nullopt;
  }
  [[nodiscard]] virtual std::optional<std::uint64_t> new_schema_version() const { return std::nullopt; }
  [[nodiscard]] virtual std::optional<std::uint64_t> new_state_type() const { return std::nullopt; }

  // Says that the actor's state lacks the stored events up to this one, or none if it is 0. It drops the loaded state.
  virtual void expect_events(std::uint64_t /*last*/) {}
  [[nodiscard]] virtual bool lacks_events() const { return false; }
  // Returns the state on which the results build, if a worker has migrated it or applied events to it.
  [[nodiscard]] virtual actor_state* loaded_state() { return nullptr; }

  // Returns 0 if the query needs no worker.
  [[nodiscard]] virtual query_number start_query(const envelope_ptr&) { return 0; }
  // Returns a query that has ended, or 0. `run_query` then gives its reply, or throws its error.
  [[nodiscard]] virtual query_number next_ended_query() { return 0; }
  virtual void run_query(raw_turn&) {}
  // Returns true while queries would miss a run whose start is in a worker.
  [[nodiscard]] virtual bool delays_queries() const { return false; }
};

}  // namespace posthorn
