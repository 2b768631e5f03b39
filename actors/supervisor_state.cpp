#include "actors/supervisor_state.hpp"

#include "actors/child_list.hpp"
#include "actors/supervisor_checks.hpp"
#include "base/backoff.hpp"
#include "base/random.hpp"
#include "base/readable_text.hpp"

#include <algorithm>
#include <deque>
#include <iterator>
#include <unordered_map>

namespace posthorn {

namespace {

using std::chrono::milliseconds;
using time_point = supervisor_state::time_point;
using event_kind = supervisor_effects::event_kind;

using child = supervised_child;
using position = child_list::position;

constexpr time_point never = child_list::never;

std::string text_of(const failure& why) {
  return std::string{to_string(why.kind)} + (why.reason.empty() ? "" : ": " + why.reason);
}
std::string text_of(const restart_intensity& most) {
  return "more than " + std::to_string(most.restarts) + " restarts within " + in_ms(most.period);
}

// The supervisor's phases:
//
//   made --start--> regrouping --end_of_group--> working --restart_group--> regrouping
//   each but gone --finish--> ending --conclude--> gone
struct made {};
struct working {};
// A group is stopped in reverse order, waits for its back-off, and starts in order. The first start of all is a
// group with nothing to stop.
struct regrouping {
  enum class step : std::uint8_t { stopping, waiting, starting };
  position first;  // the group goes from here to the end of the list
  position at;     // stopping: all from here on are gone. starting: all before have started
  step now;
};
struct ending {
  failure why;
  position at;  // as in regrouping
};
struct gone {};
using supervisor_phase = std::variant<made, working, regrouping, ending, gone>;

struct moment {
  time_point now;
  supervisor_effects& fx;
};

}  // namespace

class supervisor_state::core {
public:
  core(supervisor_spec spec, std::uint64_t seed)
      : how_{spec.how},
        intensity_{spec.intensity},
        shutdown_when_{spec.shutdown_when},
        children_max_{spec.children_max},
        random_{seed} {
    for (auto& one : spec.children) children_.insert(std::move(one));
  }

  void start(moment m);
  void started(position it, moment m);
  void start_failed(position it, failure why, moment m);
  void ended(position it, failure why, moment m);
  void overran(child& c, milliseconds took, std::string_view with, moment m);
  void shut_down(moment m);
  void on_time(moment m);

  enum class entry : std::uint8_t { to_start, runs_already, asleep };
  result<void> add(child_spec spec, entry as, moment m);
  void wake(position it, moment m);
  result<void> terminate(std::string_view name, moment m);
  result<void> restart(std::string_view name, moment m);
  result<void> remove(std::string_view name);

  [[nodiscard]] std::optional<position> find(std::string_view name) const { return children_.find(name); }

private:
  friend class supervisor_state;

  [[nodiscard]] bool grouped() const {
    return how_ == strategy::one_for_all || how_ == strategy::rest_for_one;
  }
  [[nodiscard]] bool forgettable(const child& c) const {
    return how_ == strategy::dynamic || c.rules->restart == restart_kind::temporary;
  }
  [[nodiscard]] bool must_stop(const child& c) const;
  [[nodiscard]] result<void> takes_orders(std::string_view verb, std::string_view name) const;

  void erase(position it);
  void begin_start(position it, start_reason reason, moment m);
  void stop(position it, stop_reason reason, moment m);
  void stopped(position it, const failure& why, moment m);
  void did_not_start(position it, failure why, moment m);
  void failed(position it, const failure& why, moment m);
  void left(position it, const failure& why, child_state rest, moment m);
  void restart_after(position it, milliseconds ran, moment m);
  void finish(failure why, moment m);
  void proceed(moment m);
  void proceed_group(moment m);
  void proceed_ending(moment m);

  [[nodiscard]] std::chrono::nanoseconds delay_of(child& c, milliseconds ran);
  template <class Times>
  static std::uint32_t left_of(const Times& restarts, const restart_intensity& most, time_point now);
  template <class Times>
  static bool too_many(Times& restarts, const restart_intensity& most, time_point now);
  static void remember(child& c, const failure& why, time_point now);
  static void report(event_kind kind, const child& c, const failure& why, moment m) {
    m.fx.list.emplace_back(supervisor_effects::event{kind, c.name, why, c.restarts});
  }

  // Fixed.
  strategy how_;
  restart_intensity intensity_;
  auto_shutdown shutdown_when_;
  std::size_t children_max_;

  std::uint64_t random_;
  supervisor_phase phase_;
  std::deque<time_point> restarts_;  // those that the intensity still counts

  child_list children_;
};

void supervisor_state::core::erase(position it) {
  if (auto* group = std::get_if<regrouping>(&phase_)) {
    if (group->first == it) ++group->first;
    if (group->at == it) ++group->at;
  }
  children_.erase(it);
}

// ---- starting

void supervisor_state::core::start(moment m) {
  if (!std::holds_alternative<made>(phase_)) return;
  phase_ = regrouping{children_.begin(), children_.begin(), regrouping::step::starting};
  proceed(m);
}

void supervisor_state::core::begin_start(position it, start_reason reason, moment m) {
  expects(!it->active(), "a child is started only when none of it runs");
  children_.set_state(*it, child_state::starting, m.now);
  const auto deadline = it->rules->start_deadline;
  children_.set_due(it, deadline == milliseconds::zero() ? never : m.now + deadline);
  it->start_for = reason;
  ++it->attempts;
  m.fx.list.emplace_back(supervisor_effects::start_child{it->name, it->attempts});
}

void supervisor_state::core::started(position it, moment m) {
  auto& c = *it;
  if (c.state == child_state::stopping) {
    // Its start could not be cut short, and what was sent to it before may have missed it.
    if (c.killed)
      m.fx.list.emplace_back(supervisor_effects::kill_child{c.name});
    else
      m.fx.list.emplace_back(supervisor_effects::stop_child{c.name});
    return;
  }
  if (c.state != child_state::starting) return;
  children_.set_due(it, never);
  children_.set_state(c, child_state::running, m.now);
  c.has_started = true;
  if (c.start_for == start_reason::restart) {
    ++c.restarts;
    report(event_kind::restarted, c, {}, m);
  } else {
    report(event_kind::started, c, {}, m);
  }
  proceed(m);
}

void supervisor_state::core::start_failed(position it, failure why, moment m) {
  if (it->state == child_state::starting)
    did_not_start(it, std::move(why), m);
  else
    ended(it, std::move(why), m);
}

void supervisor_state::core::did_not_start(position it, failure why, moment m) {
  auto& c = *it;
  children_.set_due(it, never);
  if (why.kind == exit_kind::normal) {  // OTP's `ignore`
    report(event_kind::stopped, c, why, m);
    if (forgettable(c))
      erase(it);
    else
      children_.set_state(c, child_state::stopped, m.now);
    return proceed(m);
  }
  remember(c, why, m.now);
  report(event_kind::start_failed, c, why, m);
  if (std::holds_alternative<ending>(phase_)) {  // its turn to be stopped had not come yet
    children_.set_state(c, child_state::stopped, m.now);
    return proceed(m);
  }
  switch (c.start_for) {
    case start_reason::opening:
      children_.set_state(c, child_state::failed, m.now);
      finish({exit_kind::start_failed,
              "failed_to_start_child: " + in_quotes(c.name) + " (" + text_of(why) + ")"},
             m);
      break;
    case start_reason::added:
      erase(it);
      proceed(m);
      break;
    case start_reason::asked:
      children_.set_state(c, child_state::failed, m.now);
      proceed(m);
      break;
    case start_reason::restart: failed(it, why, m); break;
  }
}

// ---- ending

// Whatever it does now, it is being stopped with others.
bool supervisor_state::core::must_stop(const child& c) const {
  if (std::holds_alternative<ending>(phase_)) return true;
  const auto* group = std::get_if<regrouping>(&phase_);
  return group != nullptr && group->now == regrouping::step::stopping && c.order >= group->first->order;
}

void supervisor_state::core::ended(position it, failure why, moment m) {
  auto& c = *it;
  switch (c.state) {
    case child_state::stopping: return stopped(it, why, m);
    case child_state::starting:
      if (!why.abnormal()) why = {exit_kind::start_failed, "it exited during its start"};
      return did_not_start(it, std::move(why), m);
    case child_state::running:
      if (why.abnormal()) remember(c, why, m.now);
      if (must_stop(c)) {
        c.stop_for = stop_reason::with_others;
        return stopped(it, why, m);
      }
      if (why.abnormal() || c.rules->restart == restart_kind::permanent) {
        report(event_kind::failed, c, why, m);
        return failed(it, why, m);
      }
      report(event_kind::stopped, c, why, m);
      return left(it, why, child_state::stopped, m);
    case child_state::waiting:
    case child_state::backing_off:
    case child_state::stopped:
    case child_state::failed:
    case child_state::asleep: return;  // known already
  }
}

// A child is gone that was to be stopped.
void supervisor_state::core::stopped(position it, const failure& why, moment m) {
  auto& c = *it;
  children_.set_due(it, never);
  switch (c.stop_for) {
    case stop_reason::start_deadline:
      did_not_start(
          it, {exit_kind::start_timeout, "it did not start within " + in_ms(c.rules->start_deadline)}, m);
      return;
    case stop_reason::terminated:
      report(event_kind::stopped, c, why, m);
      if (forgettable(c))
        erase(it);
      else
        children_.set_state(c, child_state::stopped, m.now);
      break;
    case stop_reason::with_others:
      report(event_kind::stopped, c, why, m);
      if (std::holds_alternative<ending>(phase_))
        children_.set_state(c, child_state::stopped, m.now);
      else if (c.rules->restart == restart_kind::temporary)
        erase(it);
      else
        children_.set_state(c, child_state::waiting, m.now);
      break;
  }
  proceed(m);
}

// A child has ended or not started, and its restart kind, its decider and the limits say what follows.
void supervisor_state::core::failed(position it, const failure& why, moment m) {
  auto& c = *it;
  const auto ran = c.state == child_state::running ? std::chrono::duration_cast<milliseconds>(m.now - c.since)
                                                   : milliseconds::zero();
  const auto what = why.abnormal() ? c.rules->decide(why) : directive::restart;
  if (what == directive::escalate) {
    children_.set_state(c, child_state::failed, m.now);
    report(event_kind::escalated, c, why, m);
    return finish({exit_kind::error, "escalated by child " + in_quotes(c.name) + " (" + text_of(why) + ")"},
                  m);
  }
  if (what == directive::stop || c.rules->restart == restart_kind::temporary)
    return left(it, why, child_state::failed, m);
  if (c.rules->budget) {
    if (too_many(c.own_history().restarts, *c.rules->budget, m.now)) {
      report(event_kind::gave_up, c, why, m);
      return left(it, why, child_state::failed, m);
    }
  } else if (too_many(restarts_, intensity_, m.now)) {
    children_.set_state(c, child_state::failed, m.now);
    report(event_kind::escalated, c, why, m);
    return finish({exit_kind::shutdown, "reached_max_restart_intensity: " + text_of(intensity_) +
                                            "; the last failure was in child " + in_quotes(c.name) + " (" +
                                            text_of(why) + ")"},
                  m);
  }
  restart_after(it, ran, m);
}

// A child has ended by itself and is not restarted.
void supervisor_state::core::left(position it, const failure& why, child_state rest, moment m) {
  const auto& rules = it->rules;
  const bool ends_all =
      rules->significant &&
      (shutdown_when_ == auto_shutdown::any_significant ||
       (shutdown_when_ == auto_shutdown::all_significant && children_.significant_count() == 1));  // itself
  std::string reason;
  if (ends_all)
    reason = "auto_shutdown: significant child " + in_quotes(it->name) + " ended (" + text_of(why) + ")";
  if (rules->restart == restart_kind::temporary ||
      (how_ == strategy::dynamic && rest == child_state::stopped))
    erase(it);
  else
    children_.set_state(*it, rest, m.now);
  if (ends_all) return finish({exit_kind::shutdown, std::move(reason)}, m);
  proceed(m);
}

void supervisor_state::core::restart_after(position it, milliseconds ran, moment m) {
  const auto delay = delay_of(*it, ran);
  children_.set_state(*it, child_state::waiting, m.now);
  if (delay > delay.zero()) {
    children_.set_state(*it, child_state::backing_off, m.now);
    children_.set_due(it, m.now + delay);
  } else if (!grouped()) {
    return begin_start(it, start_reason::restart, m);
  }
  if (!grouped()) return;
  phase_ = regrouping{how_ == strategy::one_for_all ? children_.begin() : it, children_.end(),
                      regrouping::step::stopping};
  proceed(m);
}

std::chrono::nanoseconds supervisor_state::core::delay_of(child& c, milliseconds ran) {
  const auto& rule = c.rules->back_off;
  if (rule.minimum == milliseconds::zero()) return {};
  auto& in_a_row = c.own_history().in_a_row;
  const auto calm = rule.reset_after == milliseconds::zero() ? rule.maximum : rule.reset_after;
  if (ran >= calm) in_a_row = 0;
  auto delay = backoff_delay(rule.minimum, in_a_row, rule.maximum);
  ++in_a_row;

  return with_jitter(delay, rule.jitter, next_random(random_));
}

template <class Times>
std::uint32_t supervisor_state::core::left_of(const Times& restarts, const restart_intensity& most,
                                              time_point now) {
  const auto count = std::count_if(restarts.begin(), restarts.end(),
                                   [&](time_point then) { return now - then <= most.period; });
  return most.restarts - std::min(most.restarts, static_cast<std::uint32_t>(count));
}

template <class Times>
bool supervisor_state::core::too_many(Times& restarts, const restart_intensity& most, time_point now) {
  restarts.push_back(now);
  const auto counts = [&](time_point then) { return now - then <= most.period; };
  restarts.erase(restarts.begin(), std::find_if(restarts.begin(), restarts.end(), counts));
  return restarts.size() > most.restarts;
}

void supervisor_state::core::remember(child& c, const failure& why, time_point now) {
  c.own_history().last = why;
  c.own_history().failed_at = now;
}

void supervisor_state::core::overran(child& c, milliseconds took, std::string_view with, moment m) {
  if (c.state != child_state::running) return;
  const failure why{exit_kind::overrun,
                    "a handler ran for " + in_ms(took) + ", its limit is " + in_ms(c.rules->handler_limit) +
                        (with.empty() ? "" : "; its message is of type " + in_quotes(with))};
  remember(c, why, m.now);
  report(event_kind::overran, c, why, m);
}

// ---- stopping

void supervisor_state::core::stop(position it, stop_reason reason, moment m) {
  auto& c = *it;
  c.stop_for = reason;
  if (c.state == child_state::stopping) return;
  const auto rule = c.shutdown();
  children_.set_state(c, child_state::stopping, m.now);
  c.killed = rule.way == shutdown_rule::how::brutal_kill;
  children_.set_due(it, rule.way == shutdown_rule::how::timeout ? m.now + rule.time : never);
  if (c.killed)
    m.fx.list.emplace_back(supervisor_effects::kill_child{c.name});
  else
    m.fx.list.emplace_back(supervisor_effects::stop_child{c.name});
}

void supervisor_state::core::shut_down(moment m) {
  if (std::holds_alternative<ending>(phase_) || std::holds_alternative<gone>(phase_)) return;
  finish({exit_kind::shutdown, "it was asked to shut down"}, m);
}

void supervisor_state::core::finish(failure why, moment m) {
  phase_ = ending{std::move(why), children_.end()};
  for (auto it = children_.begin(); it != children_.end(); ++it) {
    if (it->state != child_state::waiting && it->state != child_state::backing_off &&
        it->state != child_state::asleep)
      continue;
    children_.set_due(it, never);
    children_.set_state(*it, child_state::stopped, m.now);
  }
  if (how_ == strategy::dynamic)
    for (auto it = children_.end(); it != children_.begin();)
      if ((--it)->active()) stop(it, stop_reason::with_others, m);
  proceed(m);
}

void supervisor_state::core::on_time(moment m) {
  for (auto first = children_.first_due(); first && (*first)->due <= m.now; first = children_.first_due()) {
    const auto it = *first;
    auto& c = *it;
    children_.set_due(it, never);
    switch (c.state) {
      case child_state::starting:
        children_.set_state(c, child_state::stopping, m.now);
        c.stop_for = stop_reason::start_deadline;
        [[fallthrough]];
      case child_state::stopping:
        c.killed = true;
        m.fx.list.emplace_back(supervisor_effects::kill_child{c.name});
        break;
      case child_state::backing_off:
        if (grouped())
          children_.set_state(c, child_state::waiting, m.now);
        else
          begin_start(it, start_reason::restart, m);
        break;
      case child_state::waiting:
      case child_state::running:
      case child_state::stopped:
      case child_state::failed:
      case child_state::asleep: expects(false, "only a child that starts, stops or backs off has a deadline");
    }
  }
  proceed(m);
}

// ---- groups

// Goes as far as it can without another event.
void supervisor_state::core::proceed(moment m) {
  if (std::holds_alternative<regrouping>(phase_)) proceed_group(m);
  if (std::holds_alternative<ending>(phase_)) proceed_ending(m);
}

void supervisor_state::core::proceed_group(moment m) {
  auto& group = std::get<regrouping>(phase_);
  using step = regrouping::step;
  while (group.now == step::stopping) {
    if (group.at == group.first) {
      group.now = step::waiting;
      break;
    }
    const auto it = std::prev(group.at);
    if (it->active()) return stop(it, stop_reason::with_others, m);
    group.at = it;
    if (it->rules->restart == restart_kind::temporary && it->attempts > 0)
      erase(it);
    else if (it->state != child_state::backing_off)
      children_.set_state(*it, child_state::waiting, m.now);
  }
  if (group.now == step::waiting) {
    if (children_.backing_off_count() > 0) return;
    group.now = step::starting;
    group.at = group.first;
  }
  for (; group.at != children_.end(); ++group.at) {
    auto& c = *group.at;
    if (c.state == child_state::starting || c.state == child_state::stopping) return;
    if (c.state != child_state::waiting) continue;
    const bool first_time = !c.has_started && c.start_for == start_reason::opening;
    return begin_start(group.at, first_time ? start_reason::opening : start_reason::restart, m);
  }
  phase_ = working{};
}

void supervisor_state::core::proceed_ending(moment m) {
  auto& end = std::get<ending>(phase_);
  if (how_ == strategy::dynamic) {
    if (children_.active_count() > 0) return;
  } else {
    for (; end.at != children_.begin(); --end.at) {
      const auto it = std::prev(end.at);
      if (it->active()) return stop(it, stop_reason::with_others, m);
    }
  }
  m.fx.list.emplace_back(supervisor_effects::finished{std::move(end.why)});
  phase_ = gone{};
}

// ---- orders

result<void> supervisor_state::core::takes_orders(std::string_view verb, std::string_view name) const {
  if (std::holds_alternative<working>(phase_)) return {};
  const auto text = "the supervisor cannot " + std::string{verb} + " child " + in_quotes(name) + ": ";
  if (std::holds_alternative<made>(phase_)) return refused(text + "it was not started yet, start it first");
  if (std::holds_alternative<ending>(phase_)) return refused(text + "it is shutting down");
  if (std::holds_alternative<gone>(phase_)) return refused(text + "it has finished");
  return overloaded(text + "it is starting or restarting its children, try again when they are running");
}

namespace {

error no_child(std::string_view name) { return refused("there is no child named " + in_quotes(name)); }

}  // namespace

result<void> supervisor_state::core::add(child_spec spec, entry as, moment m) {
  if (auto wrong = wrong_with(spec, how_, shutdown_when_); !wrong.empty()) return refused(std::move(wrong));
  if (const auto there = find(spec.name))
    return refused("a child named " + in_quotes(spec.name) + " is " +
                   ((*there)->active() ? "already_started" : "already_present") + " (" +
                   std::string{to_string((*there)->state)} +
                   "): choose another name, or restart or delete it");
  if (auto ready = takes_orders("add", spec.name); !ready) return ready;
  if (children_.size() >= children_max_)
    return overloaded("the supervisor has " + std::to_string(children_.size()) +
                      " children, the limit set by children_max: raise it, or wait until some have stopped");
  const auto it = children_.insert(std::move(spec));
  if (as == entry::to_start) {
    begin_start(it, start_reason::added, m);
    return {};
  }
  if (as == entry::asleep) {
    children_.set_state(*it, child_state::asleep, m.now);
    return {};
  }
  it->attempts = 1;
  it->has_started = true;
  it->start_for = start_reason::added;
  children_.set_state(*it, child_state::running, m.now);
  report(event_kind::started, *it, {}, m);
  return {};
}

void supervisor_state::core::wake(position it, moment m) {
  if (it->state == child_state::asleep) begin_start(it, start_reason::added, m);
}

result<void> supervisor_state::core::terminate(std::string_view name, moment m) {
  const auto found = find(name);
  if (!found) return no_child(name);
  const auto it = *found;
  const auto* group = std::get_if<regrouping>(&phase_);
  // A group in its back-off, perhaps a long one, stands still: a child can be taken out of it.
  if (group == nullptr || group->now != regrouping::step::waiting)
    if (auto ready = takes_orders("terminate", name); !ready) return ready;
  switch (it->state) {
    case child_state::starting:
    case child_state::running:
    case child_state::stopping: stop(it, stop_reason::terminated, m); return {};
    case child_state::waiting:
    case child_state::backing_off:
      children_.set_due(it, never);
      report(event_kind::stopped, *it, {exit_kind::shutdown, "it was terminated while it waited to restart"},
             m);
      [[fallthrough]];
    case child_state::failed:
    case child_state::asleep:
      if (forgettable(*it))
        erase(it);
      else
        children_.set_state(*it, child_state::stopped, m.now);
      proceed(m);
      return {};
    case child_state::stopped: return {};
  }
  return {};
}

result<void> supervisor_state::core::restart(std::string_view name, moment m) {
  const auto found = find(name);
  if (!found) return no_child(name);
  if (auto ready = takes_orders("restart", name); !ready) return ready;
  auto& c = **found;
  if (c.active())
    return refused("child " + in_quotes(name) + " is " + std::string{to_string(c.state)} +
                   ": terminate it first");
  if (c.live())
    return refused("child " + in_quotes(name) + " is restarting (" + std::string{to_string(c.state)} +
                   "): wait for it, or terminate it first");
  if (c.history) {
    c.history->restarts.clear();
    c.history->in_a_row = 0;
  }
  begin_start(*found, start_reason::asked, m);
  return {};
}

result<void> supervisor_state::core::remove(std::string_view name) {
  const auto found = find(name);
  if (!found) return no_child(name);
  if (std::holds_alternative<ending>(phase_)) return refused("the supervisor is shutting down");
  if ((*found)->live())
    return refused("child " + in_quotes(name) + " is " + std::string{to_string((*found)->state)} +
                   ": terminate it before you delete it");
  erase(*found);
  return {};
}

// ---- the face

supervisor_state::supervisor_state(std::unique_ptr<core> c) noexcept : core_{std::move(c)} {}
supervisor_state::supervisor_state(supervisor_state&&) noexcept = default;
supervisor_state& supervisor_state::operator=(supervisor_state&&) noexcept = default;
supervisor_state::~supervisor_state() = default;

result<supervisor_state> supervisor_state::make(supervisor_spec spec, std::uint64_t seed) {
  if (auto wrong = wrong_with(spec.intensity, "the supervisor's restart intensity"); !wrong.empty())
    return refused(std::move(wrong));
  if (spec.how == strategy::dynamic && !spec.children.empty())
    return refused("a dynamic supervisor has no children in its spec, but there is " +
                   in_quotes(spec.children.front().name) + ": add it with add_child after the start");
  if (spec.children_max == 0) return refused("children_max is 0: allow at least one child");
  if (spec.children.size() > spec.children_max)
    return refused("the spec has " + std::to_string(spec.children.size()) +
                   " children, more than children_max allows (" + std::to_string(spec.children_max) +
                   "): raise it");
  std::unordered_map<std::string_view, bool> names;
  for (const auto& one : spec.children) {
    if (auto wrong = wrong_with(one, spec.how, spec.shutdown_when); !wrong.empty())
      return refused(std::move(wrong));
    if (!names.emplace(one.name, true).second)
      return refused("two children are named " + in_quotes(one.name) + ": give each a unique name");
  }
  return supervisor_state{std::make_unique<core>(std::move(spec), seed)};
}

void supervisor_state::start(time_point now, supervisor_effects& fx) { core_->start({now, fx}); }

void supervisor_state::started(std::string_view name, time_point now, supervisor_effects& fx) {
  if (const auto it = core_->find(name)) core_->started(*it, {now, fx});
}

void supervisor_state::start_failed(std::string_view name, failure why, time_point now,
                                    supervisor_effects& fx) {
  if (const auto it = core_->find(name)) core_->start_failed(*it, std::move(why), {now, fx});
}

void supervisor_state::ended(std::string_view name, failure why, time_point now, supervisor_effects& fx) {
  if (const auto it = core_->find(name)) core_->ended(*it, std::move(why), {now, fx});
}

void supervisor_state::forgive(std::string_view name) {
  const auto it = core_->find(name);
  if (it && (*it)->history) (*it)->history->restarts.clear();
}

void supervisor_state::overran(std::string_view name, milliseconds took, time_point now,
                               supervisor_effects& fx, std::string_view with) {
  if (const auto it = core_->find(name)) core_->overran(**it, took, with, {now, fx});
}

void supervisor_state::shut_down(time_point now, supervisor_effects& fx) { core_->shut_down({now, fx}); }
void supervisor_state::on_time(time_point now, supervisor_effects& fx) { core_->on_time({now, fx}); }

std::optional<time_point> supervisor_state::wake_at() const {
  const auto first = core_->children_.first_due();
  if (!first) return std::nullopt;
  return (*first)->due;
}

result<void> supervisor_state::add_child(child_spec spec, time_point now, supervisor_effects& fx) {
  return core_->add(std::move(spec), core::entry::to_start, {now, fx});
}
result<void> supervisor_state::adopt_child(child_spec spec, time_point now, supervisor_effects& fx) {
  return core_->add(std::move(spec), core::entry::runs_already, {now, fx});
}
result<void> supervisor_state::add_sleeping_child(child_spec spec, time_point now, supervisor_effects& fx) {
  if (core_->how_ != strategy::dynamic)
    return refused("child " + in_quotes(spec.name) +
                   " is asleep: only a dynamic supervisor can have sleeping children");
  return core_->add(std::move(spec), core::entry::asleep, {now, fx});
}
void supervisor_state::wake_child(std::string_view name, time_point now, supervisor_effects& fx) {
  if (const auto it = core_->find(name)) core_->wake(*it, {now, fx});
}
result<void> supervisor_state::terminate_child(std::string_view name, time_point now,
                                               supervisor_effects& fx) {
  return core_->terminate(name, {now, fx});
}
result<void> supervisor_state::restart_child(std::string_view name, time_point now, supervisor_effects& fx) {
  return core_->restart(name, {now, fx});
}
result<void> supervisor_state::delete_child(std::string_view name) { return core_->remove(name); }

strategy supervisor_state::how() const noexcept { return core_->how_; }
std::size_t supervisor_state::children_count() const noexcept { return core_->children_.size(); }
std::size_t supervisor_state::active_count() const noexcept { return core_->children_.active_count(); }
bool supervisor_state::is_steady() const noexcept { return std::holds_alternative<working>(core_->phase_); }
bool supervisor_state::is_ending() const noexcept { return std::holds_alternative<ending>(core_->phase_); }
bool supervisor_state::is_finished() const noexcept { return std::holds_alternative<gone>(core_->phase_); }

namespace {

child_status status_of(const child& c) {
  const bool ok = c.history == nullptr || c.history->last.kind == exit_kind::normal;
  return {c.name,
          c.state,
          c.restarts,
          ok ? nullptr : &c.history->last,
          ok ? time_point{} : c.history->failed_at,
          c.since,
          c.rules.get(),
          c.slot,
          c.state == child_state::backing_off ? std::optional{c.due} : std::nullopt};
}

}  // namespace

std::optional<child_status> supervisor_state::find_child(std::string_view name) const {
  const auto it = core_->find(name);
  if (!it) return std::nullopt;
  return status_of(**it);
}

void supervisor_state::for_each_child(const std::function<void(const child_status&)>& visit) const {
  for (const auto& c : core_->children_) visit(status_of(c));
}

std::size_t supervisor_state::slot_count() const noexcept { return core_->children_.slot_count(); }

void supervisor_state::for_each_slot(std::size_t first, std::size_t count,
                                     const std::function<void(const child_status&)>& visit) const {
  const auto end = std::min(slot_count(), first + count);
  for (auto slot = first; slot < end; ++slot) {
    if (const auto* const c = core_->children_.on_slot(slot)) visit(status_of(*c));
  }
}

std::uint32_t supervisor_state::restarts_left(time_point now) const {
  return core::left_of(core_->restarts_, core_->intensity_, now);
}

std::uint32_t supervisor_state::restarts_left(std::string_view name, time_point now) const {
  const auto found = core_->find(name);
  if (!found || !(*found)->rules->budget) return restarts_left(now);
  const auto& c = **found;
  static const std::vector<time_point> none;
  return core::left_of(c.history ? c.history->restarts : none, *c.rules->budget, now);
}

std::string_view to_string(child_state s) noexcept {
  switch (s) {
    case child_state::waiting: return "waiting";
    case child_state::starting: return "starting";
    case child_state::running: return "running";
    case child_state::backing_off: return "backing_off";
    case child_state::stopping: return "stopping";
    case child_state::stopped: return "stopped";
    case child_state::failed: return "failed";
    case child_state::asleep: return "asleep";
  }
  return "unknown";
}

std::string_view to_string(event_kind k) noexcept {
  switch (k) {
    case event_kind::started: return "started";
    case event_kind::failed: return "failed";
    case event_kind::restarted: return "restarted";
    case event_kind::escalated: return "escalated";
    case event_kind::stopped: return "stopped";
    case event_kind::start_failed: return "start_failed";
    case event_kind::gave_up: return "gave_up";
    case event_kind::overran: return "overran";
  }
  return "unknown";
}

}  // namespace posthorn
