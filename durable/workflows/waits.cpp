#include "durable/workflows/waits.hpp"

#include "durable/workflows/execution.hpp"

#include <algorithm>

namespace posthorn::workflows {

const step_outcome& wait::outcome() const {
  if (!has_ended_) throw std::logic_error{"the result of a step was read before the step was awaited"};
  if (thrown_) std::rethrow_exception(thrown_);
  return outcome_;
}

void step_wait::start(execution& run) {
  number_ = run.open(std::static_pointer_cast<step_wait>(shared_from_this()));
}

void step_wait::on_withdrawn(execution& run) {
  if (number_ != 0) run.close(std::exchange(number_, 0));
}

bool step_wait::resume(execution& run) {
  if (!is_resumable(spec.kind)) {
    run.stop("its code awaits " + step_in_words(spec) +
             ", which an `any` has withdrawn: use `race` to leave the losers running");
  }
  // A sleep that is overdue must win against signals that wait.
  return spec.kind != step_kind::sleep || !due_at_ || run.now() < *due_at_;
}

std::size_t group_wait::first() const {
  (void)outcome();
  if (!first_) throw workflow_failure{"a group of steps was withdrawn before one of them ended"};
  (void)parts_[*first_]->outcome();
  return *first_;
}

void group_wait::start(execution& run) {
  if (until_ != until::all && parts_.empty())
    run.stop(std::string{until_ == until::any ? "`any`" : "`race`"} + " needs at least one step");
  for (const auto& part : parts_) run.resume(*part);
  if (until_ != until::race) on_part_ended(run);
  if (has_ended()) return;
  for (const auto& part : parts_) run.await(*this, part);
}

void group_wait::on_part_ended(execution& run) {
  if (until_ == until::all) {
    while (ended_count_ < parts_.size() && parts_[ended_count_]->has_ended()) ++ended_count_;
    if (ended_count_ == parts_.size()) run.end(*this);
    return;
  }
  const auto found = std::ranges::find_if(parts_, [](const auto& part) { return part->has_ended(); });
  if (found == parts_.end()) return;
  first_ = static_cast<std::size_t>(found - parts_.begin());
  run.end(*this);
  if (until_ == until::any) return on_withdrawn(run);
  for (const auto& part : parts_) run.keep_running(part);
}

void group_wait::on_withdrawn(execution& run) {
  for (const auto& part : parts_) run.withdraw(*part);
}

// The awaited coroutine may refer to variables in this frame.
flow_wait::~flow_wait() {
  awaited_.reset();
  frame_.destroy();
}

void flow_wait::on_part_ended(execution& run) {
  awaited_.reset();
  frame_.resume();
  if (frame_.done()) return run.end(*this);
  run.await(*this, awaited_);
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
