// One durable actor in memory: its parts, and the last phase of a turn, which applies the turn's effects to them.
//
// Invariants
//   1. A turn works on a copy of the state and on its own changes of the entries. Only `commit` and `forget` keep them.
//   2. They put all effects of the turn into `request::sent`, so that one batch has all of them or none.
//   3. A turn that fails, is rejected or waits changes nothing, except that its idempotency key counts as used.
//
// Threads   the actor's.
#pragma once

#include "durable/handler/durable_actor.hpp"
#include "durable/handler/request_records.hpp"
#include "durable/handler/stored_state.hpp"
#include "durable/state/known_callers.hpp"
#include "durable/timers/forget_timer.hpp"
#include "durable/turns/local_calls.hpp"
#include "durable/turns/node_turn.hpp"
#include "durable/turns/remote_actor.hpp"

namespace posthorn {
class crash_log;
}

namespace posthorn::handling {

inline constexpr const char* node_stops = "the node is stopping";

struct actor_instance {
  explicit actor_instance(actor_parts parts);

  // Runs the handler, and commits its turn.
  answer run_turn(request& asked, const actor_kind::handler& handle);
  // Runs `work` as a turn that may change the actor's maps.
  answer with_own_turn(request& asked, const std::function<void(raw_turn&)>& work);
  // Runs `send` as a turn that leaves the state alone.
  answer only_send(request& asked, const std::function<void(raw_turn&)>& send);
  // Runs `work`, and keeps its entries and messages. This is no turn: it neither creates the actor nor delays its expiry.
  answer outside_of_turn(const request& asked, const std::function<void(raw_turn&)>& work);

  // Adds the index values and the change that follow from the turn. Throws `turn_error`.
  void derive(raw_turn& turn);
  answer commit(const request& asked, raw_turn& turn, bool has_changed_directly);
  // With `last_message`, it also erases the recorded replies, and the dead letters up to that message.
  answer forget(const request& asked, bool has_asked = false, std::optional<sequence> last_message = {});
  // A message that changes nothing must not leave an actor behind.
  answer end_if_unborn(const request& asked);
  // Returns false if the ask is not open.
  bool close_question(const request& asked);
  // Returns the write that cancels the timer, or all timers if the name is empty.
  [[nodiscard]] timer_write cancellation_of(std::string_view timer) const;

  // Returns null if the node is stopping.
  [[nodiscard]] std::shared_ptr<const topology> routes() const;
  [[nodiscard]] raw_turn::parts parts_for(const topology& where, const delivery& message, outgoing& sent,
                                          const occasion& when);
  // Returns the turn's part of the trace that its message belongs to.
  [[nodiscard]] std::optional<trace_context> trace_of(const delivery& message) const;
  // The steps of a run stay in the trace of its start, also after a signal from another trace. `own` is from `trace_of`.
  [[nodiscard]] std::optional<trace_context> trace_of_steps(const std::optional<trace_context>& own) const;
  [[nodiscard]] std::string name_of_type(std::string_view type) const;
  // The reply to a step may have the type of a query.
  [[nodiscard]] bool is_query(const requests::call& asked) const {
    return kind->is_query(asked.type) && !requests::is_step(name, asked.correlation);
  }
  [[nodiscard]] bool is_own_question(std::string_view correlation) const {
    return correlation.starts_with(requests::question_start) &&
           correlation.starts_with(question_prefix(state.mailbox));
  }
  // An actor that asks itself gets the question with the same correlation id. C++ handlers take replies by their types.
  [[nodiscard]] bool is_answer(const requests::call& asked) const {
    return kind->reads_only_json() && is_own_question(asked.correlation) && asked.reply_to != name;
  }

  node_context& node;
  queue_port& port;  // of its mailbox
  const std::shared_ptr<crash_log> crashes;
  std::shared_ptr<const actor_kind> kind;  // A new release replaces it.
  const kind_stats figures;
  const std::string name;
  const std::shared_ptr<const key_epochs> epochs;

  actor_state state;
  stored_state stored{state, kind};
  actor_entries entries{node, state.path};
  known_callers callers{state.questions};
  request_records records{*this};
  forget_timer end{node, state.path};
  std::shared_ptr<void> memory;  // see `raw_turn::memory`; it may refer to the kind
  bool is_indexed = false;       // A turn has compared its index values since it woke.
  bool was_asked = false;        // It has had more than orders since it woke.
  bool is_ended_run = false;
  std::unique_ptr<remote_turns> remote;  // null unless workers run the code
  remote_actor* worker = nullptr;        // is `remote`, unless that is a run
  local_call_slot functions;

private:
  // Returns true if the turn changed the state of an event-sourced actor otherwise than by events. Throws.
  bool run_handler(const request& asked, const actor_kind::handler& handle, raw_turn& turn);
};

}  // namespace posthorn::handling
