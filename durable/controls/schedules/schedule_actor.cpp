#include "durable/controls/schedules/schedule_actor.hpp"

#include "access/held_copy.hpp"
#include "base/answer_field.hpp"
#include "base/json_text.hpp"
#include "base/readable_text.hpp"
#include "base/stack_trace.hpp"
#include "broker/interfaces/catalog_port.hpp"
#include "broker/interfaces/internal_actors.hpp"
#include "broker/node_context.hpp"
#include "durable/controls/schedules/schedule_state.hpp"
#include "durable/controls/schedules/schedule_waits.hpp"
#include "durable/turns/key_epochs.hpp"
#include "mailbox/message/properties.hpp"

#include <caf/telemetry/metric_registry.hpp>

#include <algorithm>

namespace posthorn::scheduling {
namespace {

constexpr std::string_view tick_type = "tick";
// Times are in milliseconds.
constexpr std::int64_t retry_delay_min = 1000, retry_delay_max = 60'000, rejoin_interval = 3'600'000;
// A program adds its kinds a moment after its node has started, and that is no problem.
constexpr std::int64_t problem_delay = 2000;

// A due schedule of a held copy polls for the activation. Many do so less often. Returns nullopt if it may fire.
std::optional<std::int64_t> delay_of_held_schedule(const node_context& node) {
  constexpr std::int64_t delay_per_schedule = 50, delay_max = 30'000;
  const auto access = node.access->snapshot();
  if (!held_since(*access)) return std::nullopt;
  const auto all = access->builtins().find(schedule_kind);
  const auto count = all == access->builtins().end() ? 0 : all->second.by_name.size();
  return std::clamp(static_cast<std::int64_t>(count) * delay_per_schedule, retry_delay_min, delay_max);
}

class schedule_turn {
public:
  explicit schedule_turn(raw_turn& turn)
      : turn_{turn}, now_{turn.now()}, state_{schedule_state::of(control::object_in(turn.state_bytes()))} {
    state_.rewind(now_);
  }

  void on_definition(const builtin_definition& next) {
    if (next.created != state_.created) state_ = {.created = next.created};
    const auto missed_before = state_.missed;
    state_.redefine(schedule_spec::of(next.value), now_);
    if (state_.missed != missed_before) count("missed", state_.missed - missed_before);
    go_on();
  }

  void on_reply() {
    const std::string id{
        requests::rest_of(turn_.correlation_id().value_or(""), turn_.self(), requests::step_prefix)};
    const auto firing = std::ranges::find(state_.open, id, &open_firing::id);
    if (firing == state_.open.end()) return state_.created == 0 ? turn_.forget() : void();
    std::optional<std::string> failure;
    if (text_property(turn_.message().properties(), property::type) == error_reply_type)
      failure = cut_between_characters(without_stack(error_in(turn_.message())), 500);
    const bool is_first_reply = firing->joined_at == 0;
    if (is_first_reply)
      state_.refusal = failure ? in_quotes(firing->to) + " has refused its message: " + *failure : "";
    if (is_first_reply && firing->is_run && !failure) {
      join(*firing);
    } else {
      state_.end(id, failure);
      count(failure ? "failed" : "completed");
    }
    go_on();
  }

  void on_run_now() {
    if (state_.created == 0)
      throw control::call_failure{control::failure_kind::not_found,
                                  "there is no schedule " + in_quotes(turn_.id())};
    fire(std::max(now_, state_.last_manual + 1), /*is_manual=*/true);
    control::reply_with_json(turn_, recent(1).front().as_object());
    go_on();
  }

  void on_status() {
    constexpr std::size_t next_count = 5;
    boost::json::object out{{"running", state_.open.size()},
                            {"fired", state_.fired},
                            {"skipped", state_.skipped},
                            {"missed_count", state_.missed},
                            {"problem", nullptr}};
    if (!state_.problem().empty()) out["problem"] = state_.problem();
    if (delay_of_held_schedule(turn_.context().node)) out["problem"] = std::string{held_copy_reason};
    out["recent"] = recent(number_at(control::object_in(turn_.message().body()), "recent"));
    auto& next = out["next_times"].emplace_array();
    if (const auto times = zoned_cron::parse(state_.spec.cron, state_.spec.time_zone);
        times && !state_.spec.is_paused) {
      for (auto time = state_.next_time(*times, std::max(now_, state_.through), now_);
           time && next.size() < next_count; time = state_.next_time(*times, *time, now_))
        next.push_back(*time);
    }
    control::reply_with_json(turn_, out);
  }

  // Handles the times that are due, sets the reminder, and saves the state.
  void go_on() {
    if (state_.created == 0) return turn_.forget();
    std::optional<std::int64_t> wake_at;
    try {
      if (!state_.spec.is_paused) wake_at = take_due_times();
      state_.obstacle.clear();
      if (state_.refusal.empty()) state_.failing_since = 0;
    } catch (const control::call_failure& why) {
      if (state_.failing_since == 0) state_.failing_since = now_;
      if (now_ - state_.failing_since >= problem_delay) state_.obstacle = why.what();
      wake_at = now_ + std::clamp(now_ - state_.failing_since, retry_delay_min, retry_delay_max);
    }
    if (!state_.refusal.empty() && state_.failing_since == 0) state_.failing_since = now_;
    state_.review_wait(now_);
    if (wake_at && state_.overdue_at > now_) wake_at = std::min(*wake_at, state_.overdue_at);
    wake_at ? turn_.remind_at_raw(tick_type, *wake_at, control::json_message(tick_type, "{}"), {})
            : turn_.cancel_reminder(tick_type);
    control::set_json_state(turn_, state_.as_json());
  }

private:
  // Returns when to look again. A time that cannot fire stays due.
  std::optional<std::int64_t> take_due_times() {
    constexpr int work_max = 10'000, work_of_firing = 500;
    if (!turn_.context().node.clock.is_date_confirmed()) return 0;  // The reminder waits for the date.
    const auto times = state_.spec.times();
    const auto held_for = delay_of_held_schedule(turn_.context().node);
    for (int work = 0; work < work_max; ++work) {
      const auto time = state_.next_time(times, state_.through, now_);
      if (!time || *time > now_) return time;
      if (held_for) return now_ + *held_for;
      const auto verdict = state_.judge(times, *time, now_);
      if (verdict == time_verdict::fire) {
        fire(*time, /*is_manual=*/false);
        work += work_of_firing;
        continue;
      }
      if (verdict != time_verdict::miss) on_overlap();
      if (verdict == time_verdict::wait) {
        state_.begin_wait(times, *time, now_);
        return now_ + rejoin_interval;
      }
      state_.pass(verdict, *time, now_);
      count(verdict == time_verdict::miss ? "missed" : "skipped");
    }
    return now_;
  }

  void fire(std::int64_t time, bool is_manual) {
    const auto& spec = state_.spec;
    open_firing firing{std::to_string(random_id(turn_.context().node)),
                       spec.target_at(turn_.id(), time, is_manual)};
    firing.is_run = !spec.workflow.empty();
    if (!turn_.is_actor(firing.to))
      control::throw_invalid("no program or service has the actor " + in_quotes(firing.to));
    auto body = spec.input_at(time);
    if (firing.is_run) body = boost::json::object{{"input", body}, {"reuse", "refuse"}};
    try {
      request(firing,
              control::json_message(firing.is_run ? requests::start_type : spec.type, json_text(body)),
              /*must_exist=*/true);
    } catch (const turn_error& why) {
      control::throw_invalid(why.what());
    }
    state_.begin(std::move(firing), time, now_, is_manual);
    count("fired");
  }

  void on_overlap() {
    for (auto& firing : state_.open) {
      if (firing.joined_at == 0 || !turn_.is_actor(firing.to)) continue;
      // A forgotten run may have failed to report its end, but it refuses another join.
      if (now_ - firing.joined_at >= rejoin_interval) join(firing);
      if (state_.spec.overlap != overlap_policy::cancel || std::exchange(firing.is_cancelled, true)) continue;
      turn_.post_raw(
          firing.to,
          control::json_message(requests::cancel_type, R"({"reason":"its schedule is due again"})"), {},
          /*must_exist=*/false);
    }
  }

  void join(open_firing& firing) {
    request(firing, control::json_message(requests::join_type, "{}"), /*must_exist=*/false);
    firing.joined_at = now_;
  }

  void request(const open_firing& of, const typed_message& message, bool must_exist) {
    const field_table headers{{std::string{requests::reply_always_header}, field_value::of_bool(true)}};
    const auto correlation = requests::correlation_for(turn_.self(), requests::step_prefix, of.id);
    turn_.post_raw(of.to, message, {.correlation = correlation, .with_reply_to = true, .headers = &headers},
                   must_exist);
  }

  [[nodiscard]] boost::json::array recent(std::size_t count_max) const {
    auto out = state_.recent;
    out.resize(std::min(out.size(), count_max));
    for (auto& entry : out) entry.as_object().erase("id");
    return out;
  }

  void count(const std::string& event, std::int64_t amount = 1) const {
    turn_.context()
        .node.system.metrics()
        .counter_family("posthorn", "schedule-events", {"event"},
                        "Times of schedules that fired, were skipped or were missed, and firings that "
                        "completed or failed.",
                        "1", true)
        ->get_or_add({{"event", event}})
        ->inc(amount);
  }

  raw_turn& turn_;
  std::int64_t now_;
  schedule_state state_;
};

}  // namespace

void add_schedule_handlers(actor_kind& kind) {
  const auto add = [&kind](std::string_view type, void (schedule_turn::*handle)()) {
    kind.handlers[std::string{type}] = [handle](raw_turn& turn, std::span<const std::byte>, body_format) {
      (schedule_turn{turn}.*handle)();
    };
  };
  add(tick_type, &schedule_turn::go_on);
  add(requests::step_reply_type, &schedule_turn::on_reply);
  add(run_now_type, &schedule_turn::on_run_now);
  add(status_type, &schedule_turn::on_status);
  kind.waits = make_schedule_waits();
  kind.queries.emplace(status_type);
  kind.indexes[std::string{failing_index}] = [](std::span<const std::byte> state) {
    return schedule_state::of(control::object_in(state)).problem().empty()
               ? std::nullopt
               : std::optional{std::string{failing_index}};
  };
}

void on_schedule_definition(raw_turn& turn, const builtin_definition* next) {
  next == nullptr ? turn.forget() : schedule_turn{turn}.on_definition(*next);
}

}  // namespace posthorn::scheduling
