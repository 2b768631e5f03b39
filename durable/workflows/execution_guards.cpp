// The part of an execution that lets different versions of the code share a history.
//
// A guard that the code lacks was retired, or belongs to a newer program. Behind it, the history may have steps that
// the code lacks, too. The replay passes them only if the code's own step follows, which shows that they were added.
#include <algorithm>
#include <charconv>
#include <span>
#include "durable/workflows/execution.hpp"

namespace posthorn::workflows {

namespace {

std::uint32_t version_in(const history_entry& guard) {
  const auto& body = guard.spec.input->body;
  const auto* const digits = reinterpret_cast<const char*>(body.data());
  std::uint32_t number = 0;
  std::from_chars(digits, digits + body.size(), number);
  return number;
}

}  // namespace

std::uint32_t execution::version(std::string_view change, std::uint32_t newest) {
  if (const auto known = versions_.find(change); known != versions_.end()) return known->second;
  auto& number = versions_[std::string{change}];
  if (const auto passed = passed_versions_.find(change); passed != passed_versions_.end())
    return number = std::min(passed->second, newest);
  const auto text = std::to_string(newest);
  const auto bytes = std::as_bytes(std::span{text});
  step_spec spec{step_kind::version, std::string{change},
                 std::make_shared<const value>(value{0, {bytes.begin(), bytes.end()}})};
  if (!has_stopped()) seek_start(spec);
  if (next_ < history_.size() ? !is_start_of(history_[next_], spec) : !unpaired_.empty() || has_passed_end())
    return 0;
  const auto* const recorded = accepts_steps() ? start_step(spec) : nullptr;
  number = recorded != nullptr ? version_in(*recorded) : newest;
  lacks_guard_ = lacks_guard_ || number > newest;
  return number = std::min(number, newest);
}

// Earlier code may have passed a guard without recording anything. Version 0.4 has not marked unfinished entries,
// so a probe gives the guard 0. If its code then adds an entry or does not wait, no code has passed the guard.
bool execution::has_passed_end() {
  if (!is_running_ || has_stopped() || history_.size() < 2 || !new_entries_.empty() ||
      history_.back().is_unfinished)
    return false;
  if (has_passed_end_) return *has_passed_end_;
  std::vector<oversight> ignored;
  const oversight_scope collecting{ignored};
  execution probe{name_, replayed_, {rules_.release, rules_.revisions, /*is_check=*/true}};
  probe.has_passed_end_ = true;
  probe.judge_only({});
  try {
    probe.replay(history_, turn_at_);
  } catch (...) {
    return has_passed_end_.emplace(false);
  }
  return has_passed_end_.emplace(probe.new_entries_.empty() && !probe.is_over() &&
                                 probe.open_.size() > probe.open_.count(probe.cancel_step_));
}

void execution::seek_start(const step_spec& spec) {
  seek([&spec](const history_entry& entry) { return is_start_of(entry, spec); });
}

void execution::seek(const std::function<bool(const history_entry&)>& matches, bool is_waiting) {
  while (next_ < history_.size() && !matches(history_[next_]) && pass_withdrawal(history_[next_])) ++next_;
  std::set<std::uint32_t> unended;
  bool may_pass = lacks_guard_, passes_steps = false;
  auto at = next_;
  for (; at < history_.size() && !is_cancellation(at); ++at) {
    const auto& entry = history_[at];
    if (matches(entry)) return unended.empty() ? pass_entries(at) : void();
    if (entry.what != history_entry::event::started) {
      if (unended.erase(entry.step) == 0) return;
    } else if (entry.spec.kind == step_kind::version) {
      may_pass = true;
    } else {
      if (!may_pass) return;
      passes_steps = true;
      if (has_outcome(entry.spec.kind)) unended.insert(entry.step);
    }
  }
  if (unended.empty() && (is_waiting || !passes_steps)) pass_entries(at);
}

void execution::pass_entries(std::size_t end) {
  for (; next_ < end; ++next_) {
    const auto& entry = history_[next_];
    if (entry.what != history_entry::event::started) continue;
    lacks_guard_ = true;
    ++step_count_;
    if (entry.spec.kind == step_kind::version) passed_versions_.emplace(entry.spec.name, version_in(entry));
    if (has_effect(entry.spec.kind)) passed_effects_.insert(step_in_words(entry.spec));
  }
}

bool execution::pass_withdrawal(const history_entry& entry) {
  if (entry.outcome.end != step_end::withdrawn) return false;
  const auto* const open = find_open(entry.step);
  if (open == nullptr) return pair_withdrawal(entry.step);
  unpaired_.push_back({entry.step, next_, "waits for " + step_in_words(*open)});
  return true;
}

bool execution::pair_withdrawal(std::uint32_t step) {
  return std::erase_if(unpaired_, [step](const auto& one) { return one.step == step; }) != 0;
}

void execution::check_withdrawals() {
  if (unpaired_.empty() || has_stopped()) return;
  next_ = unpaired_.front().at;
  stop_later(mismatch(unpaired_.front().code_does));
}

}  // namespace posthorn::workflows
