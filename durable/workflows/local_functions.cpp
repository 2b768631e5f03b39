#include "durable/workflows/local_functions.hpp"

#include "broker/interfaces/actor_directory.hpp"
#include "broker/node_context.hpp"
#include "durable/activities/activity_threads.hpp"
#include "durable/activities/stored_calls.hpp"
#include "durable/calls/call_replies.hpp"
#include "durable/kinds/kind_metrics.hpp"
#include "durable/kinds/node_parts.hpp"
#include "durable/outputs/turn_outputs.hpp"
#include "durable/scheduler/shared_scheduler.hpp"
#include "durable/turns/key_epochs.hpp"
#include "durable/turns/local_calls.hpp"
#include "durable/workflows/function_calls.hpp"
#include "durable/workflows/run_turn.hpp"
#include "durable/workflows/step_heartbeats.hpp"

#include <algorithm>

namespace posthorn::workflows {

namespace {

// From its start until the actor has seen its end, an attempt keeps the actor awake. Before that, the actor may sleep.
struct function_attempt : running_call {
  explicit function_attempt(std::shared_ptr<awake_actor> of) : scheduled{std::move(of)} {
    may_start = [this] { return keeps_awake = scheduled->begin_task(); };
    send_heartbeat = [this](std::optional<std::string_view> text) { note_heartbeat(text); };
  }
  ~function_attempt() { let_sleep(); }
  function_attempt(const function_attempt&) = delete;
  function_attempt& operator=(const function_attempt&) = delete;

  void let_sleep() {
    if (keeps_awake.exchange(false)) scheduled->end_task();
  }

  // Each wake-up costs the run a commit.
  void note_heartbeat(std::optional<std::string_view> text) {
    const auto port = end() != nullptr ? nullptr : queue.lock();
    if (!port) return;
    alive_at = std::chrono::steady_clock::now();
    const auto& node = port->origin->node;
    {
      const std::lock_guard guard{progress_mutex};
      last_progress.at = node.clock.date();
      if (text) last_progress.text = *text;
      is_unsaved = true;
      if (node.now() < next_wake_at) return;
      next_wake_at = node.now() + call_heartbeat::interval;
    }
    if (!is_queue_woken->exchange(true)) wake_queue(queue);
  }

  const std::shared_ptr<awake_actor> scheduled;
  std::atomic<bool> keeps_awake{false};
  std::int64_t next_wake_at = 0;  // under `progress_mutex`
  value_ptr result;               // It is set before the attempt reports `done`.
};

class local_functions final : public function_host, calls::carrier {
public:
  // A restart has ended all threads, so only those of an earlier leader may still run.
  local_functions(const local_call_slot& slot, const key_epochs* epochs)
      : function_host{slot.port, epochs,
                      epochs != nullptr && epochs->taken_over_at != 0 ? epochs->stop_by : 0},
        threads_{slot.threads},
        simulated_{!threads_ && make_simulated_threads != nullptr ? make_simulated_threads(node_) : nullptr} {
  }
  ~local_functions() override { calls_.clear(); }

  void use(const workflow_definition& workflow) noexcept { workflow_ = &workflow; }

  void start_attempt(function_call& call, const std::string& id, const step_spec& spec,
                     calls::limit_use limit, const run_code* code) override {
    // The next leader starts it.
    if (is_closed_) return;
    auto& own = static_cast<function&>(call);
    const auto next = make_attempt(id, spec, own.attempts.state, find_function(spec.function_step, code));
    if (threads_) threads_->start_threads();
    note_end(own);
    own.last = next;
    next->output =
        outputs::make_attempt_output(node_, now_.turn->context().kind,
                                     {.follows_others = own.attempts.state.so_far().may_have_effect,
                                      .may_block = threads_ != nullptr,
                                      .wake = waker()});
    own.set_writer(next);
    own.is_end_counted = false;
    (void)own.attempts.begin(next, std::move(limit));
    threads_ ? threads_->start(next) : run_without_threads(next);
  }

private:
  struct function : function_call {
    using function_call::function_call;
    [[nodiscard]] value_ptr result() const override { return last->result; }

    std::shared_ptr<function_attempt> last{};
    bool is_end_counted = false;
  };

  std::unique_ptr<function_call> make_call(calls::record earlier, const delivery& message) override {
    // The thread belongs to a handler that was replaced.
    if (threads_ && threads_->is_running(name_of_call(*message.message))) {
      earlier.may_have_effect = true;
      earlier.stop_by = node_.now() + calls::closing_time_limit.count();
    }
    return std::make_unique<function>(node_, static_cast<calls::carrier&>(*this), earlier);
  }

  [[nodiscard]] function_ptr find_function(std::uint32_t step, const run_code* code) {
    if (const auto* const live = static_cast<const execution*>(code); live != nullptr && live->functions()) {
      if (auto found = live->functions()->find(step)) return found;
    }
    if (const auto nonce = now_.history->record.nonce; std::exchange(nonce_, nonce) != nonce)
      replayed_.reset();
    if (auto found = replayed_ ? replayed_->find(step) : nullptr) return found;
    // Compensations start with the last one, so one replay finds all.
    auto entries = now_.history->read();
    entries.resize(length_for_step(entries, step));
    try {
      replayed_ =
          functions_of(*make_execution(*now_.turn, *workflow_), std::move(entries), step, now_.turn->now());
    } catch (const run_stopped& stopped) {
      set_stop_reason(*now_.turn, stopped.what());
      throw;
    }
    return replayed_->find(step);
  }

  [[nodiscard]] std::shared_ptr<function_attempt> make_attempt(const std::string& id, const step_spec& spec,
                                                               const calls::call& state, function_ptr code) {
    const auto& turn = *now_.turn;
    auto out = std::make_shared<function_attempt>(port_.scheduled);
    out->request = turn.context().message;
    out->request.attempts = static_cast<std::uint16_t>(
        std::min<std::uint32_t>(state.so_far().failed + state.so_far().lost, UINT16_MAX));
    out->idempotency_key = key_of_function(turn.self(), spec);
    out->activity = turn.context().kind.name;
    out->type = spec.name;
    out->traceparent = turn.traceparent();
    out->timeout = state.rules.timeout;
    out->heartbeat_timeout = state.rules.heartbeat_timeout;
    out->queue = port_.weak_from_this();
    out->is_queue_woken = woken_flag();
    out->counts_after_stop = true;
    if (state.so_far().may_have_effect)
      out->earlier_progress = heartbeat_of(turn, id).value_or(call_heartbeat{}).progress;
    out->last_progress.text = out->earlier_progress;
    auto undone = spec.undoes != 0 ? describe_undone(spec.undoes, *out) : nullptr;
    out->function = [&own = *out, code = std::move(code), undone = std::move(undone)] {
      own.result = call_function(*code, own, undone);
    };
    return out;
  }

  // Returns the result of that step.
  [[nodiscard]] value_ptr describe_undone(std::uint32_t number, running_call& to) const {
    const auto describe = [&](const step_state& step) {
      if (step.start->spec.is_function()) to.step_key = key_of_function(now_.turn->self(), step.start->spec);
      return result_for_undo(step);
    };
    if (const auto* const settled = settled_step(number)) return describe(*settled);
    const auto entries = now_.history->read();
    return describe(states_of(entries).at(number - 1));
  }

  // A test node has one thread.
  void run_without_threads(const std::shared_ptr<function_attempt>& call) {
    (void)call->may_start();
    (void)call->begin(node_.now());
    const auto run = [&own = *call, port = port_.shared_from_this(), crashes = crash_log_of(node_)] {
      return run_attempt(own, {}, *port, *crashes);
    };
    if (simulated_) return simulated_->start(call, run, waker());
    call->finish(run(), calls::attempt::code_state::ended);
    *woken_flag() = true;
  }

  void ask_to_stop(const calls::attempt& which) override {
    if (threads_) threads_->ask_to_stop(which);
    if (simulated_) simulated_->ask_to_stop(which);
  }
  void drop(const calls::attempt& which) override { ask_to_stop(which); }

  void on_woken(function_call& call) override {
    auto& own = static_cast<function&>(call);
    const auto& state = own.attempts.state;
    const auto overdue_before = state.so_far().overdue;
    own.update();
    const bool has_heartbeat = own.last && own.last->is_unsaved;
    if (has_heartbeat) {
      const auto last = own.last->take_progress(0);
      own.heartbeat = call_heartbeat{last.at, own.last->request.attempts + 1U, last.text};
      count_heartbeat(node_, own.last->activity);
    }
    if (!state.is_running()) note_end(own);
    if (has_heartbeat || !state.is_running() || overdue_before != state.so_far().overdue) unpark(own);
  }

  void note_end(function& own) {
    const auto* const end = own.last ? own.last->end() : nullptr;
    if (end == nullptr) return;
    if (own.last->code() != calls::attempt::code_state::running) own.last->let_sleep();
    if (std::exchange(own.is_end_counted, true) || end->what != calls::attempt_end::type::failed) return;
    count_failed_steps(node_.system, own.last->activity, 1);
    log_failed_step(node_, actor_directory::name_of(port_.path), own.last->type, end->reason);
  }

  void on_forgotten(function_call& call) override { note_end(static_cast<function&>(call)); }

  node_context& node_ = port_.origin->node;
  const std::shared_ptr<activity_threads> threads_;
  const std::unique_ptr<simulated_threads> simulated_;
  const workflow_definition* workflow_ = nullptr;  // that of the current turn
  std::uint64_t nonce_ = 0;
  std::shared_ptr<const function_table> replayed_;  // for `nonce_`
};

}  // namespace

function_host& local_functions_of(raw_turn& turn, const workflow_definition& workflow) {
  auto* const slot = turn.context().functions;
  expects(slot != nullptr, "a run in the node has a place for its functions");
  if (!slot->calls) slot->calls = std::make_unique<local_functions>(*slot, turn.context().epochs);
  auto& own = static_cast<local_functions&>(*slot->calls);
  own.use(workflow);
  return own;
}

}  // namespace posthorn::workflows
