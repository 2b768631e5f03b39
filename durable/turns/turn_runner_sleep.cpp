// The part of a turn runner that lets its actor sleep with messages.
#include "durable/turns/turn_runner.hpp"

#include "durable/scheduler/shared_scheduler.hpp"
#include "durable/turns/local_calls.hpp"
#include "durable/turns/remote_turns.hpp"

#include <algorithm>
#include <vector>

namespace posthorn {

bool turn_runner::describe_wait(sleeper_facts& into, std::int64_t now) const {
  if (handler_->prepares() || !handler_->at_rest() || !timers_.empty() || stashed_ != 0 || offered_ ||
      failed_ || batch_is_full_ || (offers_ && offers_->next_due()))
    return false;
  auto outside = remote_ != nullptr ? remote_->waits() : remote_turns::wait{};
  if (const auto* const functions = handler_->functions()) {
    outside.must_stay = functions->must_stay();
    if (functions->has_parked()) outside.cause = wait_cause::begun;
  }
  if (outside.must_stay) return false;
  into.trouble = trouble();
  into.is_failing = is_failing_;
  into.failures_in_row = failures_in_row_;
  into.pause_end = from_ > now ? from_ : 0;
  auto due = box_.next_expiry();
  if (from_ > now) due = std::min(due.value_or(from_), from_);
  if (is_held_back_ || outside.cause.value_or(wait_cause::stopped) != wait_cause::stopped) {
    into.cause = outside.cause.value_or(wait_cause::queued);
  } else if (due) {
    into.cause = wait_cause::delayed;
    into.until = static_cast<std::uint64_t>(*due);
    return *due > now;
  } else if (unable_ || has_unknown_ || outside.cause) {
    into.cause = wait_cause::stopped;
    into.until = outside.generation;
  } else {
    return false;
  }
  return true;
}

void turn_runner::resume(const sleeper_facts& slept, bool is_same_release) {
  last_failed_ = is_failing_ = slept.is_failing;
  failures_in_row_ = slept.failures_in_row;
  if (is_same_release) from_ = slept.pause_end;
  const bool is_unlisted_stop = slept.cause == wait_cause::stopped && slept.trouble == actor_trouble::none;
  slept_trouble_ = is_unlisted_stop ? actor_trouble::failing : slept.trouble;
  if (is_same_release && slept.cause == wait_cause::stopped && slept.trouble == actor_trouble::stopped)
    port_.scheduled->stopped_by = slept.until;
}

actor_trouble turn_runner::trouble() const noexcept {
  if (has_unknown_) return has_stopped_ ? actor_trouble::stopped : actor_trouble::failing;
  if (is_failing_ || unable_) return actor_trouble::failing;
  // Only a turn shows whether a run is still stopped. `is_failing_` covers an actor that waits for a retry.
  return slept_trouble_ == actor_trouble::stopped ? slept_trouble_ : actor_trouble::none;
}

bool turn_runner::is_listed_since_sleep(const message_handler::answer& kept) const {
  if (slept_trouble_ == actor_trouble::none) return false;
  const auto listed = node_.problems.find({&kept.problem, 1}, port_.path);
  return listed && (kept.why == listed->reason || kept.why == listed->reason + listed->stack);
}

// The first turn after the sleep has listed the problem again, if it is still there.
void turn_runner::end_slept_problems() {
  slept_trouble_ = actor_trouble::none;
  node_.problems.end(problem_kind::unable, port_.path);
  if (has_unknown_) return;
  node_.problems.end(problem_kind::unknown_type, port_.path);
  node_.problems.end(problem_kind::workflow_stopped, port_.path);
}

// The next `take` restores the credit.
void turn_runner::return_paused(std::int64_t now) {
  std::vector<sequence_range> all;
  for (std::size_t i = 0; i < to_take_.size(); ++i) all.push_back({to_take_[i].at, to_take_[i].at});
  to_take_.clear();
  lines_.revoke_admissions();
  box_.set_credit(own_, 0);
  box_.return_unsent(own_, all, now);
}

}  // namespace posthorn
