#include "durable/workflows/retry_plan.hpp"

#include "durable/turns/turn.hpp"
#include "durable/workflows/step_states.hpp"

#include <set>

namespace posthorn::workflows {

namespace {

class retry_planner {
public:
  retry_planner(const code_maker& code, const std::vector<history_entry>& history) : code_{code} {
    std::uint32_t cancel_step = 0;
    for (const auto& entry : history) {
      if (entry.spec.kind == step_kind::on_cancel) cancel_step = entry.step;
      // A retry takes the cancellation back.
      if (entry.is_hidden() || (entry.is_delivery() && entry.step == cancel_step)) continue;
      if (entry.is_delivery()) last_ = all_.size();
      all_.push_back(entry);
    }
  }

  std::vector<history_entry> plan(bool was_cancelled) {
    if (!try_repeating({}) && !is_waiting_) throw run_stopped{mismatch_};
    if (was_cancelled) return std::move(kept_);
    if (last_ == 0) return {all_.front()};
    std::vector<std::size_t> failures;
    for (auto at = last_; at != 0; --at) {
      if (all_[at].is_delivery() && all_[at].outcome.end != step_end::done &&
          (at == last_ || all_[at + 1].is_delivery()))
        failures.push_back(at);
    }
    repeat_some(failures);
    if (code_ends_) try_repeating({&last_, 1});
    return std::move(kept_);
  }

  [[nodiscard]] bool is_waiting() const noexcept { return is_waiting_; }

private:
  static constexpr unsigned replays_max = 100;

  void repeat_some(std::span<const std::size_t> outcomes) {
    if (outcomes.empty() || ++replay_count_ > replays_max || try_repeating(outcomes) || outcomes.size() == 1)
      return;
    repeat_some(outcomes.first(outcomes.size() / 2));
    repeat_some(outcomes.subspan(outcomes.size() / 2));
  }

  // Drops these outcomes, if the code still reaches all others. Entries after the last outcome may go with them.
  bool try_repeating(std::span<const std::size_t> outcomes) {
    if (is_waiting_) return false;
    auto dropped = dropped_;
    dropped.insert(outcomes.begin(), outcomes.end());
    std::vector<history_entry> entries;
    for (std::size_t at = 0; at < all_.size(); ++at) {
      if (!dropped.contains(at)) entries.push_back(all_[at]);
    }
    const auto probe = code_();
    try {
      is_waiting_ = !probe->try_replay(entries, all_[last_].at);
      if (is_waiting_) return false;
    } catch (const run_stopped& stopped) {
      mismatch_ = stopped.what();
      if (probe->matched_count() < last_ + 1 - dropped.size()) return false;
      entries.resize(probe->matched_count());
    }
    code_ends_ = probe->has_ended();
    kept_ = std::move(entries);
    dropped_ = std::move(dropped);
    return true;
  }

  const code_maker& code_;
  std::vector<history_entry> all_, kept_;
  std::size_t last_ = 0;  // the position of the last outcome in `all_`
  std::set<std::size_t> dropped_;
  bool code_ends_ = true, is_waiting_ = false;
  unsigned replay_count_ = 0;
  std::string mismatch_;
};

}  // namespace

std::optional<std::vector<history_entry>> plan_retry(const code_maker& code,
                                                     const std::vector<history_entry>& history,
                                                     bool was_cancelled) {
  retry_planner planner{code, history};
  auto kept = planner.plan(was_cancelled);
  if (planner.is_waiting()) return std::nullopt;
  return with_late_entries(std::move(kept), history);
}

std::vector<history_entry> with_late_entries(std::vector<history_entry> kept,
                                             const std::vector<history_entry>& history) {
  const auto before = states_of(history), after = states_of(kept);
  std::vector<history_entry> late;
  for (auto& entry : kept) {
    if (entry.what != history_entry::event::started) continue;
    const auto& step = before.at(entry.step - 1);
    if (!after.at(entry.step - 1).is_open()) {
      // A step that is repeated may need its undo again.
      const bool is_undo_due = entry.spec.undoes != 0 && after.at(entry.spec.undoes - 1).is_open();
      if (step.late != nullptr && !is_undo_due) late.push_back(*step.late);
    } else if (step.is_refused_by(step.end)) {
      entry.spec.call_id = 0;
    }
  }
  kept.insert(kept.end(), late.begin(), late.end());
  return kept;
}

}  // namespace posthorn::workflows
