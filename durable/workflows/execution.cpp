#include "durable/workflows/execution.hpp"

#include "base/exception_text.hpp"
#include "base/readable_text.hpp"
#include "base/stack_trace.hpp"
#include "durable/activities/running_call.hpp"
#include "durable/encoding/known_types.hpp"
#include "durable/turns/turn.hpp"
#include "durable/workflows/portable_exceptions.hpp"
#include "durable/workflows/run_senders.hpp"

#include <algorithm>

namespace posthorn::workflows {

namespace {

std::uint64_t input_type_of(const step_spec& spec) { return spec.input ? spec.input->type : 0; }

std::string stop_prefix(const std::string& run) { return "the run " + in_quotes(run) + " has stopped: "; }

thread_local std::vector<std::shared_ptr<const void>>* kept_by_run = nullptr;

class keeping_scope {
public:
  explicit keeping_scope(std::vector<std::shared_ptr<const void>>& to)
      : outer_{std::exchange(kept_by_run, &to)} {}
  ~keeping_scope() { kept_by_run = outer_; }
  keeping_scope(const keeping_scope&) = delete;
  keeping_scope& operator=(const keeping_scope&) = delete;

private:
  std::vector<std::shared_ptr<const void>>* const outer_;
};

function_ptr with_hooks(function_ptr function, std::shared_ptr<const std::vector<hook>> hooks,
                        hook_info step) {
  return std::make_shared<const local_function>(
      [function = std::move(function), hooks = std::move(hooks), step = std::move(step)](
          running_call& call, const value_ptr& undone) {
        auto info = step;
        info.attempts = call.request.attempts;
        info.traceparent = call.traceparent;
        value_ptr result;
        detail::run_with_hooks(*hooks, std::move(info), [&] {
          result = (*function)(call, undone);
          return std::string{};
        });
        return result;
      });
}

}  // namespace

void keep_for_run(std::shared_ptr<const void> memory) {
  if (kept_by_run != nullptr) kept_by_run->push_back(std::move(memory));
}

std::string step_in_words(const step_spec& spec) {
  std::string out{to_string(spec.kind)};
  if (!spec.name.empty()) out += ' ' + in_quotes(spec.name);
  if (spec.input && !spec.input->json_type.empty()) return out + " with " + spec.input->json_type;
  if (input_type_of(spec) != 0) out += " with " + readable_type(type_text(input_type_of(spec)));
  if (spec.result_type != 0 && !reads_inbox(spec.kind))
    out += " for " + readable_type(type_text(spec.result_type));
  return out;
}

bool is_start_of(const history_entry& entry, const step_spec& spec) noexcept {
  return entry.what == history_entry::event::started && entry.spec.kind == spec.kind &&
         entry.spec.name == spec.name && entry.spec.result_type == spec.result_type &&
         (spec.kind == step_kind::answer || input_type_of(entry.spec) == input_type_of(spec));
}

// The destructors in the frames may still call this object.
execution::~execution() {
  is_running_ = false;
  ready_.clear();
  unowned_.clear();
  root_.reset();
  cancelled_root_.reset();
}

void execution::replay(const body& code, std::vector<history_entry> history, std::int64_t now) {
  expects(!history.empty() && history.front().what == history_entry::event::begun,
          "a history starts with the input");
  history_ = std::move(history);
  std::erase_if(history_, [](const auto& entry) { return entry.is_hidden(); });
  next_ = 1;
  replayed_ = &code;
  turn_at_ = now;
  take_rules_of(history_.front());
  starter_ = user_in_sender(history_.front().spec.receiver);
  check_recorded_value(history_.front());
  if (auto note = history_.size() == 1 && history_.front().note.empty() ? new_note(history_.front()) : "";
      !note.empty())
    new_entries_.push_back({.what = history_entry::event::noted, .note = std::move(note)});
  root_ = code(*this, history_.front().spec.input);
  root_->is_awaited_ = root_->is_used_ = true;
  ready_.push_back({root_, true});
  run_ready();
  const auto ends_open_step = [this](const history_entry& entry) {
    // Code without a step `on_cancel` gets its cancellation as the end of step 0.
    return entry.is_delivery() &&
           (entry.step == 0 ? cancel_step_ == 0 && !cancelled_root_ : open_.contains(entry.step));
  };
  for (;;) {
    // An exception stops the run before the next event.
    if (next_ < history_.size()) (void)ending();
    seek(ends_open_step, /*is_waiting=*/true);
    if (!is_over()) check_withdrawals();
    if (has_stopped()) throw run_stopped{stop_reason_};
    if (next_ == history_.size()) break;
    const auto& entry = history_[next_];
    if (!ends_open_step(entry)) {
      if (is_over()) stop(mismatch("ends"));
      open_.erase(cancel_step_);
      stop(mismatch(open_.empty() ? "waits" : "waits for " + step_in_words(open_.begin()->second->spec)));
    }
    check_recorded_value(entry);
    ++next_;
    take_rules_of(entry);
    end_step(entry.step, entry.outcome);
  }
  history_ = {};
  next_ = 0;
}

void execution::deliver(std::uint32_t step, step_outcome outcome, std::int64_t now, bool resumes_losers) {
  deliver({history_entry::event::ended, step, now, {}, std::move(outcome), false, resumes_losers}, now);
}

void execution::deliver(history_entry end, std::int64_t now) {
  turn_at_ = now;
  take_rules_of(end);
  end.spec = open_.at(end.step)->spec;
  end.note = new_note(end);
  // The start of the next step usually follows.
  if (new_entries_.empty()) new_entries_.reserve(2);
  const auto& added = new_entries_.emplace_back(std::move(end));
  end_step(added.step, added.outcome);
}

void execution::take_rules_of(const history_entry& entry) {
  is_in_order_ = entry.since != 0;
  resumes_losers_ = entry.resumes_losers;
  now_ = is_in_order_ ? entry.since : entry.at;
  last_event_at_ = entry.at;
  step_count_at_event_ = step_count_;
}

step_spec* execution::find_open(std::uint32_t step) {
  const auto found = open_.find(step);
  return found == open_.end() ? nullptr : &found->second->spec;
}

void execution::each_open(const std::function<void(std::uint32_t step, const step_spec&)>& visit) const {
  for (const auto& [step, which] : open_) visit(step, which->spec);
}

std::set<std::uint32_t> execution::unread_signals() const {
  std::set<std::uint32_t> out;
  for (const auto& step : taken_signals_) {
    if (!step->is_read_) out.insert(step->number_);
  }
  return out;
}

void execution::end_step(std::uint32_t step, step_outcome outcome) {
  if (step == cancel_step_) return start_cleanup(std::move(outcome.reason));
  auto which = std::move(open_.extract(step).mapped());
  if (which->spec.kind == step_kind::signal && outcome.end == step_end::done) {
    while (!taken_signals_.empty() && taken_signals_.back()->is_read_) taken_signals_.pop_back();
    taken_signals_.push_back(which);
  }
  if (which->spec.kind == step_kind::update && outcome.end == step_end::done) taken_updates_.push_back(which);
  which->set_outcome(std::move(outcome));
  end(*which);
  // If the code has dropped the loser of a race, its failure ends here, and nothing can read its message.
  if ((which->failure() || reads_inbox(which->spec.kind)) && !is_over()) {
    const oversight_scope collecting{oversights_};
    which.reset();
  }
  run_ready();
}

void execution::run_next() {
  const auto next = std::move(ready_.front());
  ready_.pop_front();
  // A wait that was withdrawn and resumed may have tasks from before.
  if (next.of->has_ended() || next.is_start == next.of->has_started_) return;
  next.of->has_started_ = true;
  next.is_start ? next.of->start(*this) : next.of->on_part_ended(*this);
}

// Code that has gone on from the last entry has done so before, unless that is its input or its cancellation.
bool execution::repeats() const noexcept {
  if (rules_.is_check || next_ < history_.size()) return true;
  return history_.size() > 1 && new_entries_.empty() && !is_cancellation(history_.size() - 1);
}

bool execution::is_replaying() const noexcept { return !is_running_ || repeats(); }

void execution::run_ready() {
  if (!rules_.hooks) return run_until_waiting();
  try {
    const hook_info info{hook_type::workflow, name_, name_.substr(0, name_.find('/')), 0, repeats()};
    detail::run_with_hooks(*rules_.hooks, info, [this] {
      const bool had_ended = root_->has_ended();
      run_until_waiting();
      const auto how = had_ended ? std::nullopt : ending();
      return how && how->end != step_end::done ? how->reason : std::string{};
    });
  } catch (const run_stopped&) {
    throw;
  } catch (...) {
    stop("a hook threw an exception: " + current_exception_text());
  }
}

void execution::run_until_waiting() {
  is_running_ = true;
  with_portable_exceptions([this] {
    const oversight_scope collecting{oversights_};
    const keeping_scope keeping{kept_};
    for (;;) {
      if (ready_.empty() || is_over()) {
        check_lost_signals();
        check_lost_updates();
      }
      if (!oversights_.empty()) report_oversights();
      if (is_over() || has_stopped()) break;
      if (ready_.empty()) {
        if (conditions_.empty() || !release_condition()) break;
        continue;
      }
      run_next();
      if (is_over()) check_end();
      if (continuation_) destroy_frames(root_);
      if (is_over() && !root_->thrown_ && std::exchange(unwinds_, false)) destroy_frames(cancelled_root_);
    }
  });
  is_running_ = false;
  if (has_stopped()) throw run_stopped{stop_reason_};
  if (cancelled_root_ && open_.empty() && !root_->has_ended())
    stop("its clean-up code awaits a step that the cancellation has withdrawn");
}

// Coroutines never resume after a continuation or a cancellation, but their destructors may send.
void execution::destroy_frames(std::shared_ptr<wait>& root) {
  const auto oversight_count = oversight_scope::count();
  ready_.clear();
  std::map<std::uint64_t, std::shared_ptr<wait>, std::greater<>> losers;
  for (const auto& [which, number] : std::exchange(unowned_, {})) losers.emplace(number, which);
  for (auto& [number, which] : losers) which.reset();
  if (!root->has_ended())
    std::exchange(root, std::make_shared<step_wait>(step_spec{step_kind::sleep})).reset();
  oversight_scope::excuse_since(oversight_count);
}

void execution::add_frame(const std::exception_ptr& thrown, source_line begin, source_line awaited_at) {
  const bool is_first = std::exchange(traced_, thrown) != thrown;
  if (is_first) frames_.clear();
  frames_ += awaited_at.file == nullptr ? begin.as_frame(", before its first co_await")
                                        : awaited_at.as_frame(is_first ? ", after this co_await" : "");
}

void execution::on_cancel(const std::shared_ptr<const cleanup_code>& code) {
  if (!accepts_steps() || continuation_) return;
  if (cancelled_root_) return stop_later("its clean-up code calls `on_cancel`");
  std::erase_if(cleanups_, [](const auto& one) { return one.expired(); });
  cleanups_.push_back(code);
  if (cancel_step_ == 0) cancel_step_ = open(std::make_shared<step_wait>(step_spec{step_kind::on_cancel}));
}

// The open steps never end for the code, so nothing that awaits them is resumed.
void execution::start_cleanup(std::string reason) {
  std::vector<std::shared_ptr<const cleanup_code>> parts;
  if (ending() || std::exchange(continuation_, nullptr)) cleanups_.clear();
  for (const auto& weak : cleanups_) {
    if (auto code = weak.lock()) parts.push_back(std::move(code));
  }
  unwinds_ = std::ranges::any_of(open_, [](const auto& one) { return one.second->spec.unwinds; });
  open_.clear();
  unpaired_.clear();
  conditions_.clear();
  signal_loops_.clear();
  cancelled_root_ = std::exchange(root_, std::make_shared<cleanup_wait>(std::move(parts), std::move(reason)));
  root_->is_awaited_ = true;
  ready_ = {{root_, true}};
  run_ready();
}

void execution::detach(step_wait& child) {
  if (child.spec.kind != step_kind::child || child.is_awaited_ || child.undo)
    throw std::invalid_argument{"cannot detach " + step_in_source(child.spec, child.line) +
                                ": it must be a child that has no undo and has not started"};
  child.spec.is_detached = child.is_used_ = true;
  check_not_dropped(child.spec, child.line);
  if (!accepts_steps()) return;
  child.is_awaited_ = child.has_started_ = true;
  child.start(*this);
}

void execution::continue_with(value_ptr input) {
  if (cancelled_root_) stop_later("its clean-up code calls `continue_as_new`");
  if (!has_stopped()) continuation_ = std::move(input);
}

void execution::answer(step_wait& update, value_ptr result, std::string refusal, source_line line) {
  if (!accepts_steps()) return;
  if (std::exchange(update.is_answered_, true))
    return stop_later("its code answers " + step_in_words(update.spec) + " twice");
  record({.kind = step_kind::answer,
          .name = update.spec.name,
          .input = std::move(result),
          .answers = update.number_,
          .refusal = std::move(refusal)},
         line);
}

std::optional<step_outcome> execution::ending() {
  if (!root_->has_ended() || continuation_) return std::nullopt;
  try {
    return root_->outcome();
  } catch (const workflow_failure& failure) {
    return step_outcome{step_end::failed, nullptr, failure.what()};
  } catch (...) {
    stop("its code threw an exception after step " + std::to_string(step_count_) + ": " +
         current_exception_text() + (root_->thrown_ == traced_ ? frames_ : ""));
  }
}

void execution::await(wait& waiter, const std::shared_ptr<wait>& part) {
  part->mark_used();
  resume(*part);
  if (part->has_ended()) return ready_.push_back({waiter.shared_from_this(), false});
  if (cancelled_root_) check_not_closed(*part);
  // A loop may race the same step many times.
  if (!part->waiters_.empty() && part->waiters_.back().expired()) part->waiters_.pop_back();
  part->waiters_.push_back(waiter.weak_from_this());
  if (std::exchange(part->is_awaited_, true)) return;
  part->depth_ = waiter.depth_ + 1;
  if (part->depth_ > depth_max)
    stop("its coroutines are nested more than " + std::to_string(depth_max) + " deep");
  ready_.push_back({part, true});
}

// Version 0.4 has gone on if the clean-up code had another open step.
void execution::check_not_closed(const wait& part) {
  const auto* const step = dynamic_cast<const step_wait*>(&part);
  if (step == nullptr || !part.has_started_ || open_.contains(step->number_)) return;
  report("its clean-up code awaits " + step_in_source(step->spec, step->line) +
             ", which the cancellation has withdrawn. Create a new step there",
         /*is_past=*/next_ < history_.size());
}

void execution::end(wait& which) {
  which.has_ended_ = true;
  which.end_ = {which.end_time(now_), ++end_count_, step_count_};
  for (const auto& weak : std::exchange(which.waiters_, {})) {
    // A task would keep a waiter that has ended, and so delay the oversights of its parts.
    if (auto waiter = weak.lock(); waiter && !waiter->has_ended())
      ready_.push_back({std::move(waiter), false});
  }
  // Each caller owns the wait, too.
  if (!unowned_.empty()) unowned_.erase(which.shared_from_this());
}

// The recursion is bounded by `depth_max`.
void execution::withdraw(wait& which) {
  if (which.has_ended()) return;
  if (resumes_losers_ && which.has_waiter()) return;
  which.is_withdrawn_ = true;
  which.outcome_ = {step_end::withdrawn, nullptr, "another step ended first"};
  end(which);
  if (which.is_awaited_) which.on_withdrawn(*this);
}

void execution::resume(wait& which) {
  if (!resumes_losers_ || !std::exchange(which.is_withdrawn_, false)) return;
  if (!which.has_started_ || which.resume(*this)) {
    which.has_ended_ = which.is_awaited_ = which.has_started_ = false;
  } else {
    end(which);
  }
  which.outcome_ = {};
  which.is_read_ = false;
}

void execution::keep_running(const std::shared_ptr<wait>& which) {
  if (!which->has_ended()) unowned_.emplace(which, ++loser_count_);
}

std::uint32_t execution::open(std::shared_ptr<step_wait> step) {
  auto& spec = step->spec;
  if (step->due_) spec.limit = std::chrono::milliseconds{std::max<std::int64_t>(*step->due_ - present(), 1)};
  const auto keeps_deadline = [&spec] { return is_resumable(spec.kind) && spec.has_deadline(); };
  spec.due = keeps_deadline() && spec.until == 0 ? step->due_.value_or(present() + spec.limit.count()) : 0;
  spec.due_on_clock = 0;
  spec.has_undo = step->undo != nullptr;
  // Nothing tells whether a frame has a destructor that takes a step.
  spec.unwinds = true;
  if (spec.kind == step_kind::signal) check_not_handled(*step);
  const auto* const recorded = start_step(spec, step->line);
  if (has_stopped() || (recorded == nullptr && is_cancellation(next_))) return 0;
  if (recorded != nullptr) {
    // A later change of the limit must not affect a step whose reminder is already set.
    spec.limit = recorded->spec.limit;
    spec.receiver = recorded->spec.receiver;
    spec.until = recorded->spec.until;
    spec.due = recorded->spec.due;
    spec.due_on_clock = recorded->spec.due_on_clock;
    spec.rank = recorded->spec.rank;
    spec.unwinds = recorded->spec.unwinds;
    if (step->function) spec.call_id = recorded->spec.call_id;
  }
  if (step->function) {
    spec.function_step = step_count_;
    add_function(spec.name, step->function);
  }
  spec.started_at = recorded != nullptr ? recorded->at : present();
  step->due_by_start_ = spec.until != 0 ? spec.until : spec.started_at + spec.limit.count();
  step->due_.reset();
  if (keeps_deadline()) step->due_ = spec.due != 0 ? spec.due : step->due_by_start_;
  const auto number = step_count_;
  auto& opened = *open_.emplace(number, std::move(step)).first->second;
  if (opened.undo) start_undo(opened);
  return number;
}

// It belongs to the step that has just started.
void execution::add_function(const std::string& name, function_ptr function) {
  if (step_count_ == changed_function_) return;
  if (rules_.hooks) function = with_hooks(std::move(function), rules_.hooks, {hook_type::step, name_, name});
  if (!functions_) functions_ = std::make_shared<function_table>();
  functions_->add(step_count_, std::move(function));
  if (!new_entries_.empty() && new_entries_.back().step == step_count_)
    new_entries_.back().spec.function_step = step_count_;
}

void execution::start_undo(step_wait& of) {
  const auto undone = of.undo->spec.undoes = step_count_;
  const bool was_recorded = new_entries_.empty() || new_entries_.back().step != undone;
  // The history has to say at the start of a step that it has an undo.
  if (was_recorded && next_ == history_.size())
    return stop_later("its history has " + step_in_words(of.spec) + " as step " + std::to_string(undone) +
                      " without an undo, where the code has one" + of.line.as_frame());
  start_step(of.undo->spec, of.line);
  if (of.undo->function && step_count_ != undone && !has_stopped())
    add_function(of.undo->spec.name, of.undo->function);
}

void execution::close(std::uint32_t step) {
  if (!open_.contains(step)) return;  // A cancellation has withdrawn it.
  const auto which = std::move(open_.extract(step).mapped());
  if (pair_withdrawal(step)) return;
  const auto matches = [step](const history_entry& entry) {
    return entry.step == step && entry.outcome.end == step_end::withdrawn;
  };
  seek(matches);
  if (next_ == history_.size()) {
    new_entries_.push_back({history_entry::event::ended, step, present(), which->spec, which->outcome()});
  } else if (matches(history_[next_])) {
    ++next_;
  } else if (!is_cancellation(next_)) {
    unpaired_.push_back({step, next_, "withdraws " + step_in_words(which->spec)});
  }
}

const history_entry* execution::start_step(step_spec& spec, source_line line) {
  const auto stopped = [this](const std::string& why) {
    stop_later(why);
    return nullptr;
  };
  if (is_in_run_once_) return stopped("the function of a `run` step starts another step");
  if (is_in_condition_) return stopped("the predicate of a condition starts a step");
  if (step_count_ + (spec.has_undo ? 1 : 0) >= steps_max)
    return stopped("it has " + std::to_string(steps_max) +
                   " steps: use continue_as_new to bound its history");
  seek_start(spec);
  // The run was cancelled before it had recorded this step.
  if (is_cancellation(next_)) return nullptr;
  add_digest(spec);
  if (next_ == history_.size()) {
    check_withdrawals();
    check_not_moved(spec, line);
    if (has_stopped()) return nullptr;
    if (!passed_effects_.empty() && passed_effects_.contains(step_in_words(spec)))
      return stopped("its code would repeat " + step_in_words(spec) +
                     ", which its history has behind a version guard that the code lacks");
    new_entries_.push_back({history_entry::event::started, ++step_count_, present(), spec});
    return nullptr;
  }
  const auto& entry = history_[next_];
  if (!is_start_of(entry, spec)) return stopped(mismatch("has " + step_in_words(spec)) + line.as_frame());
  check_digest(entry, spec, line);
  if (has_stopped()) return nullptr;
  ++next_;
  ++step_count_;
  return &entry;
}

// Frames are also destroyed when the actor falls asleep, and their destructors must not add to the history then.
bool execution::accepts_steps() {
  // Only an exception ends a loop that never waits.
  if (is_running_ && has_stopped() && ++steps_after_stop_ % steps_max == 0 && std::uncaught_exceptions() == 0)
    throw run_stopped{stop_reason_};
  return is_running_ && !has_stopped();
}

void execution::record(step_spec spec, source_line line) {
  check_not_dropped(spec, line);
  if (accepts_steps()) start_step(spec, line);
}

value_ptr execution::run_once(std::string_view name, std::uint64_t type,
                              const std::function<value_ptr()>& make) {
  if (!accepts_steps()) return make();
  step_spec spec{step_kind::run, std::string{name}, std::make_shared<const value>(value{type})};
  seek_start(spec);
  if (is_cancellation(next_)) return make();
  if (next_ < history_.size() || is_in_run_once_) {
    const auto* const recorded = start_step(spec);
    return recorded != nullptr ? recorded->spec.input : make();
  }
  check_withdrawals();
  if (has_stopped()) return make();
  is_in_run_once_ = true;
  try {
    spec.input = make();
  } catch (...) {
    // If the code caught this, a replay would take another path.
    stop("the function of the step run " + in_quotes(name) +
         " threw an exception: " + current_exception_text());
  }
  is_in_run_once_ = false;
  if (!has_stopped()) start_step(spec);
  return spec.input;
}

void execution::stop_later(const std::string& why) {
  if (stop_reason_.empty()) stop_reason_ = stop_prefix(name_) + why;
}

void execution::stop(const std::string& why) {
  stop_later(why);
  throw run_stopped{stop_reason_};
}

std::string execution::reason_of_exception() const {
  auto out = current_exception_text();
  if (const auto prefix = stop_prefix(name_); out.starts_with(prefix)) out.erase(0, prefix.size());
  return out.empty() ? "its code threw an exception" : out;
}

std::string execution::mismatch(const std::string& code_does) const {
  const auto& entry = history_[next_];
  const auto step = "step " + std::to_string(entry.step);
  const auto recorded = entry.what == history_entry::event::started
                            ? step_in_words(entry.spec) + " as " + step
                        : entry.outcome.end == step_end::withdrawn ? "the withdrawal of " + step
                                                                   : "the end of " + step;
  const bool is_at_sleep = code_does == "has sleep" || (entry.what == history_entry::event::started &&
                                                        entry.spec.kind == step_kind::sleep);
  return "its history has " + recorded + ", where the code " + code_does +
         (is_at_sleep && !conditions_.empty()
              ? ". The timeout of a condition is a sleep: add or remove one only behind `w.version`"
              : "");
}

}  // namespace posthorn::workflows
