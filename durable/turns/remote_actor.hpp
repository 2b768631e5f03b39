// The code of one actor that is not a run, if workers run it. They keep the format of its state to themselves, so they
// also compute its index values, migrate its state, and answer its queries.
//
// Invariant   `run` follows only a `compute` that was ready, for the same message. So a turn never waits.
// Threads     the actor's.
#pragma once

#include "durable/turns/remote_turns.hpp"

namespace posthorn {

class remote_actor : public remote_turns {
public:
  struct readiness {
    enum class state : std::uint8_t {
      ready,
      pending,
      needs_commit,  // it is pending until the next batch is written, and gets its idempotency key then
      failed,
      rejected,  // by the handler
      dead,      // no worker can take the message
      dropped,   // the call has missed its deadline
      poison,    // the message has ended too many workers
    };
    state is = state::ready;
    std::string why{};
    std::int64_t retry_delay = 0;  // A failed handler has asked for it.
    bool is_temporary = false;     // It has failed for lack of a suitable worker.
  };
  using query_number = std::uint64_t;

  [[nodiscard]] remote_actor* as_actor() noexcept final { return this; }

  // Is called for an admitted message until it is not pending. `describe` is called only if no task has the message.
  [[nodiscard]] virtual readiness compute(const delivery& message, const occasion& when,
                                          const std::function<turn_request()>& describe) = 0;
  // Prepares the index values of the current state.
  [[nodiscard]] virtual readiness prepare_indexes() = 0;
  // Has a worker migrate and check a state that is to replace the current one. Another candidate ends the earlier check.
  [[nodiscard]] virtual readiness prepare_check(const std::shared_ptr<const actor_state>& candidate) = 0;
  // Drops all that was computed from the former state.
  virtual void on_state_replaced() = 0;
  // These five read the result that was ready last. The first returns the state from which its index values were made.
  [[nodiscard]] virtual actor_state prepared_state() const = 0;
  [[nodiscard]] virtual std::vector<std::string> ignored_fields() const = 0;
  [[nodiscard]] virtual std::optional<std::string> index_value(const std::string& name) const = 0;
  [[nodiscard]] virtual std::optional<std::uint64_t> new_schema_version() const = 0;
  [[nodiscard]] virtual std::optional<std::uint64_t> new_state_type() const = 0;

  // Says that the actor's state lacks the stored events up to this one, or none if it is 0. It drops the loaded state.
  virtual void expect_events(std::uint64_t last) = 0;
  [[nodiscard]] virtual bool lacks_events() const = 0;
  // Returns the state on which the results build, if a worker has migrated it or applied events to it.
  [[nodiscard]] virtual actor_state* loaded_state() = 0;

  // Returns 0 if the query needs no worker.
  [[nodiscard]] virtual query_number start_query(const envelope_ptr& query) = 0;
  // Returns a query that has ended, or 0. `run_query` then gives its reply, or throws its error.
  [[nodiscard]] virtual query_number next_ended_query() = 0;
  virtual void run_query(raw_turn& turn) = 0;
};

}  // namespace posthorn
