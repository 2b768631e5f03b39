#include "durable/workflows/run_waits.hpp"

#include "broker/interfaces/actor_names.hpp"
#include "broker/interfaces/requests.hpp"
#include "broker/node_context.hpp"
#include "durable/controls/limits/limit_messages.hpp"
#include "durable/controls/limits/permits.hpp"
#include "durable/encoding/known_types.hpp"
#include "durable/kinds/kind_stats.hpp"
#include "durable/kinds/kind_table.hpp"
#include "durable/workflows/run_forgetting.hpp"
#include "durable/workflows/run_turn.hpp"
#include "durable/workflows/step_states.hpp"
#include "mailbox/routing/topology.hpp"

#include <algorithm>
#include <charconv>

namespace posthorn::workflows {
namespace {

class step_checks {
public:
  explicit step_checks(raw_turn& turn) : turn_{turn}, history_{turn} {}

  std::string start(bool is_torn, const std::string& after) {
    const auto entries = history_.read();
    const auto steps = states_of(entries);
    std::size_t next = leading_number(after);
    for (std::size_t count = 0; next < steps.size() && count < wait_checker::page_size; ++next) {
      const auto step = with_early_undo(steps[next]);
      if (!is_awaited(step)) continue;
      check(step, is_torn);
      ++count;
    }
    history_.save();
    return next < steps.size() ? std::to_string(next) : "";
  }

  void on_answer(const open_wait& wait, request_state state) {
    const auto id = step_id::in(turn_.self(), wait.correlation);
    if (id.nonce != history_.record.nonce || id.what > step_id::role::attempt) return;
    const auto number = id.step;
    if (state == request_state::present && !history_.closing.find(number)) return;
    const auto entries = history_.read();
    const auto step = with_early_undo(states_of(entries).at(number - 1));
    if (!is_awaited(step)) return;
    const auto& start = *step.start;
    if (start.spec.kind == step_kind::child && state == request_state::ended) {
      turn_.post_status(wait.peer, requests::join_type,
                        {.correlation = wait.correlation, .with_reply_to = true});
      turn_.count(run_event::asked_again);
    } else if (step.is_open()) {
      on_lost(start, state);
    } else if (start.spec.kind == step_kind::child) {
      if (state != request_state::present) {
        steps_.wait_for_closing(number, turn_.now());
      } else if (!step.is_closing_success()) {
        steps_.cancel_again(start);
      }
    }
    history_.save();
  }

private:
  static std::uint32_t leading_number(std::string_view digits) {
    std::uint32_t out = 0;
    std::from_chars(digits.data(), digits.data() + digits.size(), out);
    return out;
  }

  [[nodiscard]] std::string ticket_of(std::uint32_t step) const {
    return steps_.correlation_of(step, step_id::role::attempt);
  }

  // An early undo takes the place of its step `on_failure`. The result is valid until the next call.
  [[nodiscard]] step_state with_early_undo(const step_state& step) {
    undo_ = step.is_undo_running() ? history_.undoing.find(step.start->step) : std::nullopt;
    return undo_ ? step_state{&*undo_} : step;
  }

  // Other closing steps end by a reminder.
  [[nodiscard]] bool is_awaited(const step_state& step) const {
    const auto& start = *step.start;
    if (step.is_closing())
      return (start.spec.kind == step_kind::call || start.spec.kind == step_kind::child) &&
             history_.closing.find(start.step);
    if (!step.is_open() || !has_effect(start.spec.kind)) return false;
    if (start.spec.is_function())
      return turn_.map_get(run_steps::awaited_limits, ticket_of(start.step)).has_value();
    return !history_.unsent.find(start.step);
  }

  void check(const step_state& step, bool is_torn) {
    const auto& start = *step.start;
    const auto& spec = start.spec;
    const auto receiver = steps_.receiver_of(spec);
    const auto* const queue = spec.is_function() ? nullptr : turn_.context().where.find_queue(receiver);
    const bool is_queue = !spec.is_function() && spec.kind != step_kind::call &&
                          (queue != nullptr ? !(*queue)->of_actor : receiver.find('/') == std::string::npos);
    if (!is_torn && !is_queue) return;
    if (spec.is_function()) {
      wait_checks::probe(turn_,
                         {permits::actor_of_limit(spec.options.limit_or(spec.name)), ticket_of(start.step)});
    } else if (is_queue || receiver.starts_with("routers/")) {
      if (step.is_open()) list(start);
    } else if (step.is_closing() && spec.kind == step_kind::call) {
      steps_.cancel_again(start);
    } else {
      wait_checks::probe(turn_, {receiver, steps_.correlation_of(start.step), start.at});
    }
  }

  void on_lost(const history_entry& start, request_state state) {
    const auto& spec = start.spec;
    if (!spec.is_function() && !is_safe_to_repeat(spec, state)) return list(start);
    turn_.count(run_event::asked_again);
    if (!spec.is_function()) return steps_.send_again(start);
    permits::wait(turn_, spec.options.limit_or(spec.name), spec.options.limit_key, ticket_of(start.step));
  }

  [[nodiscard]] bool is_safe_to_repeat(const step_spec& spec, request_state state) const {
    if (spec.kind == step_kind::child) return state == request_state::absent;
    const auto kind = kinds_of(turn_.context().node).find_kind(kind_in_name(steps_.receiver_of(spec)));
    // The call id gives the repeated call the same idempotency key.
    if (spec.kind == step_kind::call || (kind && kind->is_activity())) return spec.call_id != 0;
    const auto& input = *spec.input;
    return kind && kind->is_query(input.json_type.empty() ? type_text(input.type) : input.json_type);
  }

  // A step with a timeout needs no operator. A lost child must be known, because it confirms no cancellation.
  void list(const history_entry& start) {
    auto& lost = history_.record.lost_steps;
    const bool ends_itself = start.spec.limit.count() > 0 && start.spec.kind != step_kind::child;
    if (ends_itself || std::ranges::find(lost, start.step) != lost.end()) return;
    lost.push_back(start.step);
    turn_.count(run_event::reply_lost);
  }

  raw_turn& turn_;
  run_history history_;
  run_steps steps_{turn_, history_};
  std::optional<history_entry> undo_;
};

class run_waits final : public wait_checker {
public:
  [[nodiscard]] bool may_wait(std::span<const std::byte> state) const override {
    const auto run = record_in(state);
    return run.state != run_state::none && (!run.has_ended() || run.closing_count + run.undoing_count != 0);
  }

  std::string start(raw_turn& turn, bool is_torn, const std::string& after) const override {
    return may_wait(turn.state_bytes()) ? step_checks{turn}.start(is_torn, after) : "";
  }

  [[nodiscard]] request_state find(raw_turn& turn, const open_wait& wait) const override {
    const auto run = record_in(turn.state_bytes());
    for (const auto& text : run.callers) {
      if (reply_address::parse(text).value().correlation == wait.correlation) return request_state::present;
    }
    // Another start could replace or retry the run. One that ended before the step began has not served it.
    if (run.has_ended() && run.parent == wait.peer && run.ended_at >= wait.since) return request_state::ended;
    const bool may_be_forgotten = run.state == run_state::none &&
                                  turn.now() - wait.since >= turn.context().kind.workflow->retention.count();
    return may_be_forgotten ? request_state::unknown : request_state::absent;
  }

  void on_answer(raw_turn& turn, const open_wait& wait, request_state state) const override {
    step_checks{turn}.on_answer(wait, state);
  }

  bool on_forget(raw_turn& turn) const override {
    release_run(turn);
    return false;
  }

  void find_family(raw_turn& turn, actor_erasure& into) const override { find_run_family(turn, into); }
};

}  // namespace

std::shared_ptr<const wait_checker> make_run_waits() { return std::make_shared<run_waits>(); }

}  // namespace posthorn::workflows
