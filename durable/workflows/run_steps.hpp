// Records the starts and ends of a run's steps, and sends their messages, reminders and cancellations.
//
//   started --> unsent --> open --> ended
//                                   ended --> closing --> late outcome
//
// A step is *unsent* while its receiver, or that of an earlier step, is missing or full. A message from the run to
// itself then tries again; it fails like any turn, and so has a back-off and is a listed problem. A call or a child
// is *closing* from its cancellation until its receiver confirms that it has ended. So is a function until its attempts
// have ended, and a request with an undo until its reply.
//
// A function or a call that has succeeded is closing if an earlier attempt may still be running. Its time limit begins
// when the run withdraws its steps, and only then is such a call cancelled. A child with such a step replies twice: once
// with its result, and again when the step has closed. The parent's step is closing in between.
//
// Ownership   lives as long as its turn.
// Threads     the handler's.
#pragma once

#include "durable/workflows/run_history.hpp"
#include "durable/workflows/step_id.hpp"

#include <map>
#include <string>
#include <string_view>

namespace posthorn::workflows {

class run_steps {
public:
  // This map names the limit of each function that waits for an offer. The keys are the correlation ids of the offers.
  static constexpr std::string_view awaited_limits = "limits";

  run_steps(raw_turn& turn, run_history& history) : turn_{turn}, history_{history} {}

  [[nodiscard]] std::string correlation_of(std::uint32_t step,
                                           step_id::role what = step_id::role::reply) const {
    return step_id::text_of(turn_.self(), what, history_.record.nonce, step);
  }
  [[nodiscard]] std::string receiver_of(const step_spec& spec) const;
  // Gives a step its time, its deadline and its receiver, and a call id unless it has one.
  void address(history_entry& start) const;
  // Sends a step that is recorded. `is_retry` makes a child that has failed retry itself.
  void send(const history_entry& start, bool is_retry = false);
  // Does not send a step that is about to be withdrawn in this turn.
  void omit(history_entry start) { omitted_.emplace(start.step, std::move(start)); }
  // Sends those that stay open after all.
  void send_omitted();
  // Records the end of a step, and cancels what may still be running. The entry must have its `spec`.
  void end(history_entry entry);
  // Withdraws all open and unsent steps. With `keeps_cleanup`, the step `on_cancel` stays open.
  void withdraw_all(const std::vector<history_entry>& entries, bool keeps_cleanup = false);
  // Returns false for a compensation to a queue, from which no reply comes.
  [[nodiscard]] bool gets_reply(const step_spec& spec) const;

  // The turn of `step_id::role::resend`. Throws if the first unsent step still cannot be sent.
  void resend();

  // These repeat a message that a loss of data has dropped.
  void send_again(const history_entry& start) { post(start, start.at == history_.record.retried_at); }
  void cancel_again(const history_entry& start);

  // Puts the record of an open function into the run's mailbox, at once or by a reminder.
  void ask_for_attempt(std::uint32_t step, std::chrono::milliseconds after = {});
  // No attempt of this function is running, so its end needs no cancellation.
  void mark_settled(std::uint32_t step) noexcept { settled_ = step; }

  // Records what became of a closing step.
  void close(const history_entry& closing, step_outcome how);
  void wait_for_closing(std::uint32_t step, std::int64_t until);
  void forget_closing();
  // A completed run compensates nothing, so it does not wait for the earlier attempts of a step that has succeeded.
  void close_successes();
  // A parent may compensate its completed child, which therefore cancels those attempts, and waits for them. Returns true
  // if there are some, and no other step is closing.
  [[nodiscard]] bool cancel_successes();

private:
  void post(const history_entry& start, bool is_retry);
  [[nodiscard]] bool try_post(const history_entry& start, bool is_retry);
  void cancel(const history_entry& ended);
  void cancel_earlier_attempts(const history_entry& start);
  void ask_for_resend();
  void name_child(history_entry& start) const;
  void add_child_headers(const history_entry& start, bool is_retry, field_table& to) const;

  raw_turn& turn_;
  run_history& history_;
  std::map<std::uint32_t, history_entry> omitted_;
  std::uint32_t settled_ = 0;
};

}  // namespace posthorn::workflows
