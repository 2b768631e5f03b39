#include "broker/workflows/waits.hpp"

#include "broker/workflows/execution.hpp"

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
  if (number_ != 0) run.close(number_);
}

std::size_t group_wait::first() const {
  (void)outcome();
  if (!first_) throw workflow_failure{"a group of steps was withdrawn before one of them ended"};
  (void)parts_[*first_]->outcome();
  return *first_;
}

void group_wait::start(execution& run) {
  if (until_ == until::any && parts_.empty()) run.stop("`any` needs at least one step");
  on_part_ended(run);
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
  on_withdrawn(run);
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

void flow_wait::on_withdrawn(execution& run) {
  if (awaited_) run.withdraw(*awaited_);
}

}  // namespace posthorn::workflows
