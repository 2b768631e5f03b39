#include "durable/workflows/waits.hpp"

#include "base/exception_text.hpp"
#include "base/stack_trace.hpp"
#include "durable/workflows/execution.hpp"

#include <algorithm>
#include <tuple>

namespace posthorn::workflows {

const step_outcome& wait::outcome() const {
  if (!has_ended_) throw std::logic_error{"the result of a step was read before the step was awaited"};
  is_read_ = true;
  if (!thrown_) return outcome_;
  if (failure_) failure_->mark_read();
  std::rethrow_exception(thrown_);
}

bool wait::has_failed() const noexcept {
  return thrown_ || outcome_.end == step_end::failed || outcome_.end == step_end::timed_out;
}

bool wait::has_waiter() const {
  return std::ranges::any_of(waiters_, [](const std::weak_ptr<wait>& weak) {
    const auto waiter = weak.lock();
    return waiter && !waiter->has_ended();
  });
}

// --- steps ---

step_wait::~step_wait() {
  if (is_used_ || !has_effect(spec.kind) || !oversight_scope::is_collecting()) return;
  oversight_scope::add({"its code never awaits " + step_in_source(spec, line) +
                        ", so that step does not run. Add `co_await`, or create the step only where it is "
                        "awaited"});
}

step_spec& step_wait::spec_for_option(const char* option) {
  if (has_started() && !has_ended())
    oversight_scope::add(
        {"its code calls `" + std::string{option} + "` on " + step_in_source(spec, line) +
         ", which has already started, so that call has no effect. Set the option before you "
         "await the step, or pass the step and a sleep to `any`"});
  return spec;
}

void step_wait::start(execution& run) {
  number_ = run.open(std::static_pointer_cast<step_wait>(shared_from_this()));
}

void step_wait::set_outcome(step_outcome how) {
  outcome_ = std::move(how);
  if (!has_failed() || !has_effect(spec.kind) || spec.is_detached) return;
  failure_ = std::make_shared<unread_failure>(
      oversight{"its code never reads the failure of " + step_in_source(spec, line) +
                ". Test the result with `if`, or read it with `*` to fail the run"});
}

void step_wait::on_withdrawn(execution& run) {
  if (number_ != 0) run.close(std::exchange(number_, 0));
}

bool step_wait::resume(execution& run) {
  if (!can_resume()) {
    run.stop("its code awaits " + step_in_words(spec) +
             ", which an `any` has withdrawn: use `race` to leave the losers running");
  }
  // In version 0.4, an overdue sleep wins against all signals that wait. Now the node decides.
  return run.is_in_order() || spec.kind != step_kind::sleep || !due_ || run.now() < due_by_start_;
}

bool step_wait::may_count_before(const wait_end& other) const {
  if (has_ended() || !can_resume() || (number_ != 0 && number_ <= other.step_count)) return false;
  return reads_inbox(spec.kind) || due_.value_or(spec.until != 0 ? spec.until : other.time) < other.time;
}

// --- groups ---

std::size_t group_wait::first() const {
  (void)outcome();
  if (!first_) throw workflow_failure{"a group of steps was withdrawn before one of them ended"};
  (void)parts_[*first_]->outcome();
  return *first_;
}

// The recursion is as deep as that of the destructor.
void group_wait::mark_used() {
  if (std::exchange(is_used_, true)) return;
  for (const auto& part : parts_) part->mark_used();
}

void group_wait::start(execution& run) {
  if (until_ != until::all && parts_.empty())
    run.stop(std::string{until_ == until::any ? "`any`" : "`race`"} + " needs at least one step");
  stand_in_.reset();
  // A withdrawn call stops the run only if an `any` has to wait for it.
  for (const auto& part : parts_) {
    if (until_ != until::any || !part->has_started_ || part->can_resume()) run.resume(*part);
  }
  if (const auto ended = until_ != until::all && run.is_in_order() ? first_ended(run) : std::nullopt) {
    const auto may_win = [&end = parts_[*ended]->end_](const auto& part) {
      return part->may_count_before(end);
    };
    if (std::ranges::any_of(parts_, may_win)) return start_stand_in(run, *ended);
  }
  if (until_ != until::race) on_part_ended(run);
  if (has_ended()) return;
  for (const auto& part : parts_) run.await(*this, part);
}

// Only the node knows whether a message waits that is older than the end of that part.
void group_wait::start_stand_in(execution& run, std::size_t ended) {
  stand_in_ = std::make_shared<step_wait>(step_spec{step_kind::sleep});
  stand_in_->due_ = parts_[ended]->end_.time;
  stand_in_for_ = ended;
  ends_before_stand_in_ = run.end_count();
  for (const auto& part : parts_) {
    if (!part->has_ended() && (until_ == until::race || part->is_awaited_ || part->is_resumable_step()))
      run.await(*this, part);
  }
  run.await(*this, stand_in_);
}

std::optional<std::size_t> group_wait::first_ended(const execution& run) const {
  const auto rank = [this](std::size_t at) {
    return std::tie(parts_[at]->end_.time, parts_[at]->end_.order);
  };
  std::optional<std::size_t> out;
  for (std::size_t at = 0; at < parts_.size(); ++at) {
    const auto& part = *parts_[at];
    if (!part.has_ended() || (part.is_withdrawn_ && run.resumes_losers())) continue;
    if (stand_in_ && part.end_.order <= ends_before_stand_in_) continue;
    if (!run.is_in_order()) return at;
    if (!out || rank(at) < rank(*out)) out = at;
  }
  return !out && stand_in_ && stand_in_->has_ended() ? stand_in_for_ : out;
}

void group_wait::on_part_ended(execution& run) {
  if (until_ == until::all) {
    while (ended_count_ < parts_.size() && parts_[ended_count_]->has_ended()) ++ended_count_;
    if (ended_count_ != parts_.size()) return;
    share_failures();
    for (const auto& part : parts_) mark_known(*part);
    return run.end(*this);
  }
  const auto ended = first_ended(run);
  if (!ended) return;
  first_ = ended;
  mark_known(*parts_[*ended]);
  run.end(*this);
  for (const auto& part : parts_) part->has_lost_race_ = until_ == until::race && !part->is_read_;
  if (until_ == until::any) return on_withdrawn(run);
  for (const auto& part : parts_) run.keep_running(part);
  if (stand_in_) run.withdraw(*stand_in_);
}

// An update needs an answer, so the code has to read the step itself.
void group_wait::mark_known(wait& part) {
  const auto* const step = dynamic_cast<const step_wait*>(&part);
  if (step == nullptr || step->spec.kind != step_kind::update) part.is_read_ = true;
}

// Code that has read one failure of an `all` knows that the whole has failed.
void group_wait::share_failures() {
  std::shared_ptr<unread_failure> shared;
  for (const auto& part : parts_) {
    auto& own = part->failure_;
    if (!own || own->is_bug() || own == shared) continue;
    if (shared) std::exchange(own, shared)->mark_read();
    shared = own;
  }
}

void group_wait::on_withdrawn(execution& run) {
  for (const auto& part : parts_) {
    if (until_ == until::all && part->failure_ && !part->failure_->is_bug()) part->failure_->mark_read();
    run.withdraw(*part);
  }
  if (stand_in_) run.withdraw(*stand_in_);
}

// --- coroutines ---

// The awaited coroutine may refer to variables in this frame.
flow_wait::~flow_wait() {
  const auto oversight_count = oversight_scope::count();
  const bool has_returned = frame_.done() && !has_failed();
  awaited_.reset();
  frame_.destroy();
  if (!has_returned) oversight_scope::excuse_since(oversight_count);
  if (is_used_ || !oversight_scope::is_collecting()) return;
  oversight_scope::add(
      {"its code never awaits the coroutine" + line_.in_words() +
       ", so that coroutine does not run. Add `co_await`, or call it only where it is awaited"});
}

void flow_wait::on_part_ended(execution& run) {
  awaited_.reset();
  const auto oversight_count = oversight_scope::count();
  frame_.resume();
  if (!frame_.done()) {
    if (run.continuation()) check_after_continuation();
    return run.await(*this, awaited_);
  }
  if (thrown_ && !run.is_root(*this)) run.add_frame(thrown_, line_, awaited_at_);
  if (has_failed()) {
    // A coroutine that fails leaves its work unfinished on purpose.
    oversight_scope::excuse_since(oversight_count);
    if (!run.is_root(*this)) watch_failure(run);
    // `watch_failure` has reported a bug.
    if (run.continuation() && !(failure_ && failure_->is_bug())) check_after_continuation();
  }
  run.end(*this);
}

// A coroutine without a result continues as new by a wait that has no effect.
void flow_wait::check_after_continuation() const {
  const auto* const step = dynamic_cast<const step_wait*>(awaited_.get());
  const bool has_parts = dynamic_cast<const flow_wait*>(awaited_.get()) != nullptr ||
                         dynamic_cast<const group_wait*>(awaited_.get()) != nullptr;
  if (frame_.done()) {
    oversight_scope::add({"the coroutine" + line_.in_words() +
                          " fails after `continue_as_new`, so that failure is lost. Call that last"});
  } else if (has_parts || (step != nullptr && has_effect(step->spec.kind))) {
    oversight_scope::add({"its code awaits work" + awaited_at_.in_words() +
                          " after `continue_as_new`, so that work never runs. Call that last"});
  }
}

void flow_wait::watch_failure(execution& run) {
  const auto failure = [this] {
    return oversight{"its code never reads the failure of the coroutine" + line_.in_words() +
                     ". Await it and test its result, or handle the failure in the coroutine"};
  };
  try {
    if (thrown_) std::rethrow_exception(thrown_);
    failure_ = std::make_shared<unread_failure>(failure());
  } catch (const workflow_failure&) {
    failure_ = std::make_shared<unread_failure>(failure());
  } catch (...) {
    failure_ = std::make_shared<unread_failure>(oversight{
        "the coroutine" + line_.in_words() +
            " threw an exception that no code reads. Fix the coroutine, or catch the exception in it",
        "it threw: " + without_stack(current_exception_text())});
    run.watch_bug(*this);
  }
}

bool flow_wait::resume(execution& run) {
  run.stop("its code awaits a coroutine that an `any` has withdrawn: use `race` to leave the losers running");
}

void flow_wait::on_withdrawn(execution& run) {
  if (awaited_) run.withdraw(*awaited_);
}

void cleanup_wait::on_part_ended(execution& run) {
  if (current_) note_failure_of([this] { (void)std::exchange(current_, nullptr)->outcome(); });
  while (!current_ && !thrown_ && left_ != 0)
    note_failure_of([this] { current_ = (*parts_[--left_])(reason_); });
  current_ ? run.await(*this, current_) : run.end(*this);
}

void cleanup_wait::note_failure_of(const std::function<void()>& work) {
  try {
    work();
  } catch (const workflow_failure& failure) {
    if (outcome_.end == step_end::done) outcome_ = {step_end::failed, nullptr, failure.what()};
  } catch (...) {
    thrown_ = std::current_exception();
  }
}

}  // namespace posthorn::workflows
