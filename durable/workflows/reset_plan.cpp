#include "durable/workflows/reset_plan.hpp"
#include <algorithm>
#include <set>
#include <utility>
#include "durable/workflows/retry_plan.hpp"

namespace posthorn::workflows {

reset_plan plan_reset(const std::vector<history_entry>& history, std::uint32_t step) {
  const auto steps = states_of(history);
  if (step <= steps.size() && steps.at(step - 1).start->spec.undoes != 0)
    step = steps[step - 1].start->spec.undoes;
  const auto* cut = step <= steps.size() ? steps[step - 1].start : history.data() + history.size();
  // A step that was open at the cut would be repeated with its key, which its early undo uses up.
  // That undo may begin between the plan and the reset, and both must have the same cut.
  for (auto number = std::min<std::size_t>(step, steps.size()); number > 1; --number) {
    const auto& one = steps[number - 2];
    if (!one.is_unkept() || (one.seen_end != nullptr && one.seen_end < cut)) continue;
    if (!one.end->is_held && !one.is_closing() && steps[number - 1].late == nullptr) continue;
    cut = one.start;
    step = one.start->step;
  }
  const auto is_dropped = [cut](const step_state& one) {
    return one.start >= cut || one.is_open() || (one.end != nullptr && one.end >= cut);
  };
  std::set<std::uint32_t> refused;
  for (const auto& entry : history) {
    if (!entry.spec.refusal.empty()) refused.insert(entry.spec.answers);
  }

  reset_plan out{step};
  for (const auto& one : steps) {
    const auto kind = one.start->spec.kind;
    if (!is_dropped(one) || kind == step_kind::compensate) continue;
    if (has_effect(kind)) out.repeated.push_back(one);
    if (kind == step_kind::on_failure) out.dropped_compensations.push_back(one);
    if (reads_inbox(kind) && one.end != nullptr && one.end->outcome.result &&
        !refused.contains(one.start->step))
      out.redelivered.push_back(one);
  }
  std::ranges::sort(out.redelivered, {}, &step_state::end);

  for (const auto& entry : std::span{history.data(), cut}) {
    if (entry.is_hidden()) continue;
    auto& spec = out.kept.emplace_back(entry).spec;
    // A sleep that is open again keeps its deadline.
    if (spec.kind == step_kind::sleep && spec.until == 0 && is_dropped(steps[entry.step - 1]))
      spec.until = spec.due != 0 ? std::exchange(spec.due, 0) : entry.at + spec.limit.count();
  }
  if (cut != history.data() + history.size()) out.kept.back().is_unfinished = true;
  out.kept = with_late_entries(std::move(out.kept), history);
  return out;
}

}  // namespace posthorn::workflows
