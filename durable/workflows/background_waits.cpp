#include "durable/workflows/background_waits.hpp"

#include "durable/workflows/execution.hpp"

namespace posthorn::workflows {

// --- signal handlers ---

void signal_loop::start(execution& run) {
  step_ = std::make_shared<step_wait>(spec, line);
  run.await(*this, step_);
}

void signal_loop::on_part_ended(execution& run) {
  try {
    handle_(std::exchange(step_, nullptr)->outcome());
  } catch (...) {
    return run.end_with_exception();
  }
  // The handler may have removed itself.
  if (!has_ended()) start(run);
}

void signal_loop::on_withdrawn(execution& run) {
  if (step_) run.withdraw(*step_);
}

void execution::add_signal_handler(const std::shared_ptr<signal_loop>& loop) {
  if (!accepts_steps()) return;
  std::erase_if(signal_loops_, [](const auto& weak) { return weak.expired() || weak.lock()->has_ended(); });
  const auto is_same = [type = loop->spec.result_type](const step_spec& spec) {
    return spec.kind == step_kind::signal && spec.result_type == type;
  };
  if (std::ranges::any_of(signal_loops_, [&](const auto& weak) { return is_same(weak.lock()->spec); }) ||
      std::ranges::any_of(open_, [&](const auto& one) { return is_same(one.second->spec); }))
    return stop_later("its code adds a handler for " + step_in_words(loop->spec) +
                      ", which a handler or a step already waits for" + loop->line.as_frame());
  signal_loops_.push_back(loop);
  loop->is_awaited_ = loop->is_used_ = true;
  ready_.push_back({loop, true});
}

// Frames are also destroyed when the actor falls asleep.
void execution::remove_signal_handler(signal_loop& loop) {
  if (is_running_ && !has_stopped()) withdraw(loop);
}

void execution::check_not_handled(const step_wait& step) {
  for (const auto& weak : signal_loops_) {
    const auto loop = weak.lock();
    if (loop && !loop->has_ended() && loop->spec.result_type == step.spec.result_type && !loop->owns(step))
      stop_later("its code waits for " + step_in_words(step.spec) +
                 ", which has a handler: store the signal in the handler, and wait for a condition");
  }
}

void execution::end_with_exception() {
  root_->thrown_ = std::current_exception();
  end(*root_);
}

// --- conditions ---

void condition_wait::set_limit(std::chrono::milliseconds time) {
  if (has_started() && !has_ended())
    throw std::invalid_argument{"a condition has already started: give it its time before you await it"};
  timer_ = std::make_shared<step_wait>(step_spec{.kind = step_kind::sleep, .limit = time});
}

// Other code that is ready may still change the predicate, so this does not evaluate it.
void condition_wait::start(execution& run) {
  awaits_timer_ = false;
  run.watch_condition(std::static_pointer_cast<condition_wait>(shared_from_this()));
}

void condition_wait::start_timer(execution& run) {
  if (timer_ && !std::exchange(awaits_timer_, true)) run.await(*this, timer_);
}

bool condition_wait::try_end(execution& run) {
  try {
    if (!run.evaluate(predicate_)) return false;
  } catch (...) {
    thrown_ = std::current_exception();
  }
  run.end(*this);
  on_withdrawn(run);
  return true;
}

void condition_wait::on_part_ended(execution& run) {
  if (try_end(run)) return;
  outcome_.end = step_end::timed_out;
  run.end(*this);
}

void condition_wait::on_withdrawn(execution& run) {
  if (timer_ && timer_->has_started()) run.withdraw(*timer_);
}

bool execution::evaluate(const std::function<bool()>& predicate) {
  is_in_condition_ = true;
  try {
    const bool holds = predicate();
    is_in_condition_ = false;
    return holds;
  } catch (...) {
    is_in_condition_ = false;
    throw;
  }
}

// The code of one condition runs before the next is evaluated, because it may make that false again.
bool execution::release_condition() {
  std::erase_if(conditions_, [](const auto& weak) { return weak.expired() || weak.lock()->has_ended(); });
  if (conditions_.empty()) return false;
  // The node ends a sleep of no time after it has delivered the signals that the run already has.
  std::shared_ptr<step_wait> sleep;
  bool is_catching_up = false;
  for (const auto& weak : signal_loops_) {
    const auto loop = weak.lock();
    if (!loop || loop->has_ended()) continue;
    if (!loop->catch_up && !sleep) {
      sleep = std::make_shared<step_wait>(step_spec{step_kind::sleep}, loop->line);
      sleep->is_awaited_ = sleep->is_used_ = sleep->has_started_ = true;
      open(sleep);
    }
    if (!loop->catch_up) loop->catch_up = sleep;
    is_catching_up = is_catching_up || !loop->catch_up->has_ended();
  }
  if (is_catching_up) return false;
  for (const auto& weak : conditions_) {
    const auto one = weak.lock();
    if (!one) continue;
    if (one->try_end(*this)) return true;
    one->start_timer(*this);
  }
  if (!ready_.empty()) return true;
  if (next_ == history_.size() && open_.size() == open_.count(cancel_step_))
    stop_later(
        "its code waits for a condition that nothing can change: add a signal handler, or give the "
        "condition a timeout");
  return false;
}

}  // namespace posthorn::workflows
