// The calls of one run's functions, wherever their attempts run. local_functions.cpp runs those on threads, and
// durable/workers/node_side/function_attempts.hpp in workers. A call is known by the correlation id of its step.
//
// 1. A message is parked only at a call that exists, and comes again when that call has news or is forgotten.
// 2. A decision counts as applied, and a call is forgotten, only if the turn has succeeded.
// 3. The run stays awake while a call knows something that the store does not.
//
// Threads   the actor's. Times are in milliseconds.
#pragma once

#include "durable/calls/call_heartbeat.hpp"
#include "durable/calls/open_call.hpp"
#include "durable/outputs/attempt_output.hpp"
#include "durable/turns/local_calls.hpp"
#include "durable/workflows/run_code.hpp"
#include "durable/workflows/run_history.hpp"
#include "durable/workflows/step_states.hpp"

#include <atomic>
#include <map>

namespace posthorn::workflows {

// The actor keeps the call of a function in memory while a message of the run waits for it.
struct function_call {
  function_call(node_context& node, calls::carrier& by, const calls::record& earlier)
      : attempts{node, by, earlier} {}
  virtual ~function_call() { set_writer(nullptr); }
  function_call(const function_call&) = delete;
  function_call& operator=(const function_call&) = delete;

  // Call it only after an attempt has succeeded.
  [[nodiscard]] virtual value_ptr result() const = 0;
  // Gives the call the retries and timeouts of its step.
  void set_rules(const step_spec& spec);
  // Replaces the attempt that may write. Later writes of the previous attempt are dropped.
  void set_writer(std::shared_ptr<calls::attempt> next);
  // Takes the reports of the carrier.
  void update();

  calls::open_call attempts;
  std::string stop_reason{};                  // is set if a replay has not reached the function
  std::optional<call_heartbeat> heartbeat{};  // the last one
  std::shared_ptr<calls::attempt> writer{};   // the last attempt, if it has an output
  std::vector<sequence_range> parked{};
  bool is_result_in_order = false;  // its message follows all that came before the result
  bool had_overdue = false, has_hung = false;
};

class function_host : public local_calls {
public:
  // --- for the actor ---

  [[nodiscard]] std::vector<sequence_range> poll() final;
  void collect_outputs(std::vector<outputs::due_part>& to) final;
  void on_taken(const message_handler::answer& how) final;
  void close() final;
  [[nodiscard]] bool must_stay() const final;
  [[nodiscard]] bool has_parked() const final;

  // --- for one message ---

  // `message` asks for the call, and `entries` are those of the run.
  [[nodiscard]] function_call& call_of(std::string_view id, std::uint32_t step, const delivery& message,
                                       const actor_entries& entries);
  // Returns true if the mailbox has messages that came before the call's result, which must not overtake them.
  [[nodiscard]] bool is_result_ahead(const function_call& call, const mailbox* box) const;
  // The message comes again when the call has news.
  void park(function_call& call, sequence at);
  [[nodiscard]] bool is_message_parked() const noexcept { return now_.is_parked; }

  // --- for its turn ---

  // Call it before the turn changes the history, because that turn may fail. Both live as long as the turn.
  void begin_turn(raw_turn& turn, run_history& history);
  // Returns null outside of a turn.
  [[nodiscard]] run_history* history() const noexcept { return now_.history; }
  // Returns the final state of a step of a compensating run, or null if the turn has to read the history for it.
  [[nodiscard]] const step_state* settled_step(std::uint32_t step) const;
  // Returns a function by which any thread makes the actor check its calls.
  [[nodiscard]] std::function<void()> waker();
  // Without `code`, a replay of the history finds the function.
  virtual void start_attempt(function_call& call, const std::string& id, const step_spec& spec,
                             calls::limit_use limit, const run_code* code) = 0;
  void mark_applied(function_call& call) noexcept { now_.applied = &call; }
  void mark_forgotten(std::string_view id) { now_.forgotten = id; }

protected:
  // It lasts while the run handles one message.
  struct current_message {
    raw_turn* turn = nullptr;
    run_history* history = nullptr;
    function_call* applied = nullptr;
    std::string forgotten{};
    bool is_parked = false;
  };
  // Many parallel steps, or many compensations, share one copy of the history.
  struct shared_history {
    std::shared_ptr<const std::vector<history_entry>> entries;
    std::vector<step_state> steps;
    std::uint64_t nonce = 0;
    bool is_for_compensations = false;  // All steps of the code had ended when it was read.
    std::uint64_t id = 0;               // by which tasks name it; 0 until one does
  };

  // An earlier leader or process may have started attempts for the messages up to `epochs`. They were asked to stop by
  // `inherited_stop`, which is 0 if their end is certain.
  function_host(queue_port& port, const key_epochs* epochs, std::int64_t inherited_stop);

  [[nodiscard]] virtual std::unique_ptr<function_call> make_call(calls::record earlier,
                                                                 const delivery& message) = 0;
  // Follows a `waker`.
  virtual void on_woken(function_call& call) = 0;
  virtual void on_forgotten(function_call& /*call*/) {}

  [[nodiscard]] const std::shared_ptr<std::atomic<bool>>& woken_flag();
  void share_history(bool is_for_compensations);
  void unpark(function_call& call);

  queue_port& port_;
  // A call needs its carrier until it ends, so the destructor of a derived class clears these.
  std::map<std::string, std::unique_ptr<function_call>, std::less<>> calls_;
  std::unique_ptr<shared_history> shared_;  // may be null
  current_message now_;
  bool is_closed_ = false;

private:
  void forget(const std::string& id);

  const sequence inherited_;
  const std::int64_t inherited_stop_;
  std::shared_ptr<std::atomic<bool>> is_woken_;  // null until it is needed
  std::vector<sequence_range> unparked_;
};

}  // namespace posthorn::workflows
