// The coroutines of one run, and the position that they have reached in its history. It has no effects of its own:
// outcomes go in, and new history entries come out.
//
// The history has the starts and ends of steps in the order in which they happened. A replay delivers the recorded
// outcomes in that order, and compares each step that the code starts or withdraws with the next entry. Behind the
// last entry, the code is live.
//
// Threads   the handler's.
// Errors    `run_stopped`, after which only its new entries are of use.
#pragma once

#include "base/hook.hpp"
#include "durable/workflows/run_code.hpp"
#include "durable/workflows/waits.hpp"

#include <algorithm>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

namespace posthorn::workflows {

class condition_wait;
class signal_loop;

// Such as "ask 'show/s7' with Hold for Held".
[[nodiscard]] std::string step_in_words(const step_spec& spec);
// Such as "ask 'Hold' at shop.cpp:12". It is the same in every run.
[[nodiscard]] std::string step_in_source(const step_spec& spec, source_line line);
// Returns true if a replay accepts the entry as the start of this step.
[[nodiscard]] bool is_start_of(const history_entry& entry, const step_spec& spec) noexcept;

// A workflow raises the revision of a name to change the arguments of those steps on purpose.
using revision_map = std::map<std::string, std::uint16_t, std::less<>>;

struct code_rules {
  std::uint32_t release = 0;                // from `release_hash`; 0 differs from every release
  const revision_map* revisions = nullptr;  // outlives the execution; may be null
  bool is_check = false;                    // The check before a deploy collects warnings.
  std::shared_ptr<const std::vector<hook>> hooks{};
};

class execution final : public run_code {
public:
  // Creates the outermost coroutine, which has not run yet.
  using body = std::function<std::shared_ptr<wait>(execution& run, value_ptr input)>;
  static constexpr std::uint32_t steps_max = 100'000;
  static constexpr unsigned depth_max = 200;

  // `code` outlives it. Without one, only the first form of `replay` works.
  explicit execution(std::string name, const body* code = nullptr, code_rules rules = {})
      : name_{std::move(name)}, code_{code}, rules_{std::move(rules)} {}
  ~execution() override;
  execution(const execution&) = delete;
  execution& operator=(const execution&) = delete;

  // --- for the turn ---

  // A replay stops if another release would run a function with other arguments. These two calls precede it.
  // The first says that the end of this step follows the history, so that its function does not run again.
  void expect_end(std::uint32_t step) noexcept { expected_end_ = step; }
  // The second names the only functions that will run, because a history that is cut does not show them.
  void judge_only(std::set<std::uint32_t> steps) { judged_functions_ = std::move(steps); }

  void replay(const body& code, std::vector<history_entry> history, std::int64_t now);
  void replay(std::vector<history_entry> history, std::int64_t now) {
    replay(*code_, std::move(history), now);
  }
  [[nodiscard]] bool try_replay(std::vector<history_entry> history, std::int64_t now) override {
    replay(std::move(history), now);
    return true;
  }
  [[nodiscard]] bool try_deliver(history_entry end) override {
    const auto now = end.at;
    deliver(std::move(end), now);
    return true;
  }
  void deliver(std::uint32_t step, step_outcome outcome, std::int64_t now, bool resumes_losers = true);
  // The same for an outcome that has waited for a worker. `now` is the time of the steps that the code starts.
  void deliver(history_entry end, std::int64_t now);
  [[nodiscard]] step_spec* find_open(std::uint32_t step) override;
  void each_open(const std::function<void(std::uint32_t step, const step_spec&)>& visit) const override;
  // If the code has ended, the history may have open steps that the code has withdrawn.
  [[nodiscard]] std::size_t open_count() const noexcept override { return open_.size() + unpaired_.size(); }
  [[nodiscard]] std::vector<history_entry> take_new_entries() override {
    return std::exchange(new_entries_, {});
  }
  [[nodiscard]] value_ptr take_progress() override { return std::exchange(progress_, nullptr); }
  [[nodiscard]] attribute_changes take_attributes() override { return std::exchange(attributes_, {}); }
  // Returns what a check has found in the past of the run. It would not stop the run.
  [[nodiscard]] std::vector<std::string> take_warnings() { return std::exchange(warnings_, {}); }
  [[nodiscard]] std::optional<step_outcome> ending() override;
  [[nodiscard]] bool has_ended() const noexcept override { return root_ && root_->has_ended(); }
  [[nodiscard]] bool has_stopped() const noexcept override { return !stop_reason_.empty(); }
  [[nodiscard]] std::size_t matched_count() const noexcept override { return next_; }
  [[nodiscard]] const value_ptr& continuation() const noexcept override { return continuation_; }
  [[nodiscard]] std::set<std::uint32_t> unread_signals() const override;
  // Call it in a handler of any exception from this object. Returns the reason without the run's name.
  [[nodiscard]] std::string reason_of_exception() const;
  // Returns the number of each guard that the code has asked for.
  [[nodiscard]] const auto& versions() const noexcept { return versions_; }
  // Returns null until the code has given a function.
  [[nodiscard]] const std::shared_ptr<function_table>& functions() const noexcept { return functions_; }

  // --- for the code ---
  // Destructors call these, so they do not throw `run_stopped`. The run stops when the code next waits or returns.

  [[nodiscard]] const std::string& name() const noexcept { return name_; }
  // Returns the user text of whoever has started the run, which may be empty.
  [[nodiscard]] const std::string& starter() const noexcept { return starter_; }
  // The time of the event that has last resumed the code. It is the same in each replay.
  [[nodiscard]] std::int64_t now() const noexcept { return now_; }
  // Records a step that has no outcome.
  void record(step_spec spec, source_line line = {});
  // Returns the recorded value, or calls `make` and records its result.
  value_ptr run_once(std::string_view name, std::uint64_t type, const std::function<value_ptr()>& make);
  [[nodiscard]] std::uint32_t version(std::string_view change, std::uint32_t newest);
  void set_progress(value_ptr progress) {
    if (!has_stopped()) progress_ = std::move(progress);
  }
  void set_attribute(std::string name, std::optional<std::string> text) {
    if (!has_stopped()) attributes_[std::move(name)] = std::move(text);
  }
  void continue_with(value_ptr input);
  // Records the answer to the update that the step has read. It has a result or a refusal.
  void answer(step_wait& update, value_ptr result, std::string refusal, source_line line = {});
  // The code runs at a cancellation, if it still exists then.
  void on_cancel(const std::shared_ptr<const cleanup_code>& code);
  void stop_later(const std::string& why);
  // Returns true if the code repeats what it has done before.
  [[nodiscard]] bool is_replaying() const noexcept;
  // Starts a child that is never cancelled.
  void detach(step_wait& child);
  void add_signal_handler(const std::shared_ptr<signal_loop>& loop);
  void remove_signal_handler(signal_loop& loop);

  // --- for the waits ---

  // These two return the rules of the entry that has resumed the code. The second is true if it has a `since`.
  [[nodiscard]] bool resumes_losers() const noexcept { return resumes_losers_; }
  [[nodiscard]] bool is_in_order() const noexcept { return is_in_order_; }
  [[nodiscard]] std::uint64_t end_count() const noexcept { return end_count_; }
  [[nodiscard]] bool is_root(const wait& which) const noexcept { return &which == root_.get(); }
  // The wait is about to end with an exception that is not a failure.
  void watch_bug(const wait& which);
  // The exception has left the coroutine that begins at `begin`. `awaited_at` is empty if that has never waited.
  void add_frame(const std::exception_ptr& thrown, source_line begin, source_line awaited_at);
  void await(wait& waiter, const std::shared_ptr<wait>& part);
  void end(wait& which);
  void withdraw(wait& which);
  // Does nothing unless the wait was withdrawn.
  void resume(wait& which);
  void keep_running(const std::shared_ptr<wait>& which);
  std::uint32_t open(std::shared_ptr<step_wait> step);
  void close(std::uint32_t step);
  // The condition is evaluated whenever the code waits.
  void watch_condition(const std::shared_ptr<condition_wait>& which) { conditions_.push_back(which); }
  [[nodiscard]] bool evaluate(const std::function<bool()>& predicate);
  // The code ends as if its outermost coroutine had thrown the current exception.
  void end_with_exception();
  // The code may catch the exception, but the run stops all the same.
  [[noreturn]] void stop(const std::string& why) override;

private:
  struct task {
    std::shared_ptr<wait> of;
    bool is_start = false;
  };

  // Only the code or only the history has withdrawn this step so far.
  struct unpaired_withdrawal {
    std::uint32_t step = 0;
    std::size_t at = 0;  // the index in the history
    std::string code_does;
  };
  // The digests of the starts with one kind, name and type that the code has given other arguments.
  struct changed_digests {
    std::set<std::uint32_t> recorded, given;
  };
  // How the last note of a struct's layout relates to the program's schema. A `wider` one has more fields.
  enum class layout_state : std::uint8_t { unknown, same, older, wider };

  [[nodiscard]] bool is_over() const noexcept { return root_->has_ended() || continuation_; }
  // The time of new entries, from which their deadlines count. After an outage, it is later than `now`.
  [[nodiscard]] std::int64_t present() const noexcept { return std::max(turn_at_, last_event_at_); }
  [[nodiscard]] bool repeats() const noexcept;
  void take_rules_of(const history_entry& entry);
  void run_ready();
  void run_until_waiting();
  void run_next();
  void end_step(std::uint32_t step, step_outcome outcome);
  // Destroys the losers of races, the last first, and then the frames of the wait. Their destructors may take steps.
  void destroy_frames(std::shared_ptr<wait>& root);
  void add_function(const std::string& name, function_ptr function);
  void start_undo(step_wait& of);
  // Returns the recorded entry, or null if the step is new or has stopped the run.
  const history_entry* start_step(step_spec& spec, source_line line = {});
  [[nodiscard]] std::string mismatch(const std::string& code_does) const;
  [[nodiscard]] bool accepts_steps();
  void start_cleanup(std::string reason);
  void check_not_closed(const wait& part);
  [[nodiscard]] bool is_cancellation(std::size_t at) const {
    return at < history_.size() && history_[at].step == cancel_step_ && history_[at].is_delivery();
  }

  // --- background_waits.cpp ---
  // Ends the first condition that holds. Returns false if there is none.
  [[nodiscard]] bool release_condition();
  void check_not_handled(const step_wait& step);

  // --- execution_guards.cpp ---
  // Moves on to the entry that matches, if the entries before it belong to version guards that this code lacks.
  // If the code `is_waiting`, the end of the history matches, too.
  void seek(const std::function<bool(const history_entry&)>& matches, bool is_waiting = false);
  void seek_start(const step_spec& spec);
  void pass_entries(std::size_t end);
  // Returns true if earlier code has run from the end of the history to the wait after the running code.
  [[nodiscard]] bool has_passed_end();
  // A withdrawal may be at any place between two events. Returns true if the entry is one that may be passed.
  [[nodiscard]] bool pass_withdrawal(const history_entry& entry);
  [[nodiscard]] bool pair_withdrawal(std::uint32_t step);
  // Stops the run later if the code and the history have withdrawn different steps.
  void check_withdrawals();

  // --- execution_checks.cpp ---
  // Stops the run later, unless the mistake `is_past`. Only a stop shows the details.
  void report(const std::string& text, bool is_past, const std::string& details = {});
  void add_digest(step_spec& spec) const;
  void check_digest(const history_entry& start, const step_spec& spec, source_line line);
  void check_not_moved(const step_spec& spec, source_line line);
  [[nodiscard]] bool will_run_function(const history_entry& start) const;
  [[nodiscard]] layout_state& layout_state_of(std::uint64_t type);
  // Returns the note for a new input or event, or an empty string if an earlier one covers its value.
  [[nodiscard]] std::string new_note(const history_entry& entry);
  void check_recorded_value(const history_entry& entry);
  void report_oversights();
  void check_lost_signals();
  void check_lost_updates();
  void check_end();
  void destroy_losers();
  // Reports the step of a destructor if it has an effect that the run now loses.
  void check_not_dropped(const step_spec& spec, source_line line);

  const std::string name_;
  const body* const code_;
  const code_rules rules_;
  std::vector<history_entry> history_;  // empty unless it is being replayed
  std::size_t next_ = 0;
  std::vector<history_entry> new_entries_;
  std::uint32_t step_count_ = 0, step_count_at_event_ = 0;
  std::uint64_t end_count_ = 0;
  std::int64_t now_ = 0, last_event_at_ = 0, turn_at_ = 0;
  std::map<std::string, std::uint32_t, std::less<>> versions_;
  // `seek` has passed these guards, and these steps with effects.
  std::map<std::string, std::uint32_t, std::less<>> passed_versions_;
  std::set<std::string> passed_effects_;
  bool lacks_guard_ = false;
  const body* replayed_ = nullptr;  // valid during a replay
  std::optional<bool> has_passed_end_;
  // The code may not have read these messages.
  std::vector<std::shared_ptr<step_wait>> taken_signals_, taken_updates_;
  std::map<std::string, changed_digests> changed_digests_;  // by `step_in_words`
  std::optional<std::set<std::uint32_t>> judged_functions_;
  std::uint32_t expected_end_ = 0;
  std::uint32_t changed_function_ = 0;  // the last step whose function must not run with the code's arguments
  std::vector<unpaired_withdrawal> unpaired_;
  std::vector<std::pair<std::uint64_t, layout_state>> layouts_;  // by the id of the struct
  std::vector<oversight> oversights_;
  std::vector<std::weak_ptr<unread_failure>> bugs_;  // Their waiters have not read them yet.
  std::vector<std::string> warnings_;
  attribute_changes attributes_;
  std::uint32_t cancel_step_ = 0;
  std::uint32_t steps_after_stop_ = 0;
  std::vector<std::weak_ptr<const cleanup_code>> cleanups_;
  std::vector<std::weak_ptr<signal_loop>> signal_loops_;
  std::vector<std::weak_ptr<condition_wait>> conditions_;
  value_ptr progress_, continuation_;
  std::string stop_reason_;
  std::string starter_;
  std::exception_ptr traced_;  // `frames_` are those of this exception.
  std::string frames_;
  std::shared_ptr<function_table> functions_;
  std::vector<std::shared_ptr<const void>> kept_;  // see `keep_for_run`
  bool is_running_ = false, is_in_run_once_ = false, is_in_condition_ = false, resumes_losers_ = false;
  bool is_in_order_ = false;  // The last event has a `since`.
  bool is_destroying_losers_ = false;
  bool unwinds_ = false;  // The frames of the cancelled code end after its clean-up code.
  std::map<std::uint32_t, std::shared_ptr<step_wait>> open_;
  std::deque<task> ready_;
  std::shared_ptr<wait> root_;
  std::shared_ptr<wait> cancelled_root_;  // the clean-up code uses the variables in its frames
  // These losers of races may have been dropped by the code. Their numbers give the order in which they have lost.
  std::map<std::shared_ptr<wait>, std::uint64_t> unowned_;
  std::uint64_t loser_count_ = 0;
};

}  // namespace posthorn::workflows
