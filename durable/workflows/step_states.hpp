// Joins the entries of a history by their steps.
#pragma once

#include "durable/workflows/step.hpp"

#include <algorithm>
#include <span>
#include <vector>

namespace posthorn::workflows {

// It points into the history.
struct step_state {
  const history_entry* start = nullptr;
  const history_entry *end = nullptr, *late = nullptr;  // may be null
  const history_entry* seen_end = nullptr;              // the end that a replay gets; may be null
  bool is_held = false;                                 // It has ended, but the code still waits for it.

  [[nodiscard]] bool is_open() const noexcept { return has_outcome(start->spec.kind) && end == nullptr; }
  [[nodiscard]] bool is_closing() const noexcept {
    return end != nullptr && end->is_closing && late == nullptr;
  }
  // It has succeeded, but an earlier attempt may still be running.
  [[nodiscard]] bool is_closing_success() const noexcept {
    return is_closing() && end->outcome.end == step_end::done;
  }
  [[nodiscard]] bool is_unknown() const noexcept {
    return late != nullptr && late->outcome.end == step_end::unknown;
  }
  // Returns false if the reply to its request may still come.
  [[nodiscard]] bool is_settled() const noexcept { return !is_unknown() || start->spec.is_function(); }
  [[nodiscard]] bool is_late_success() const noexcept {
    return late != nullptr && late->outcome.end == step_end::done &&
           start->spec.kind != step_kind::on_failure &&
           (end == nullptr || end->outcome.end != step_end::done);
  }
  // Returns true if its end or its late outcome proves that it has had no effect.
  [[nodiscard]] bool is_refused_by(const history_entry* outcome) const noexcept {
    return outcome != nullptr && outcome->outcome.is_refusal && !outcome->outcome.is_repeat &&
           !start->spec.is_repeat;
  }
  // An ask or a child is undone if its receiver has succeeded. A function or an activity is undone unless it is known to
  // have had no effect, because an attempt that fails or is stopped may have had one.
  [[nodiscard]] bool needs_undo() const noexcept {
    if (end == nullptr) return false;
    if (end->outcome.proves_effect() || (late != nullptr && late->outcome.proves_effect())) return true;
    const bool has_attempts = start->spec.is_function() || start->spec.kind == step_kind::call;
    if (!has_attempts || is_refused_by(end)) return false;
    return end->is_closing ? !is_refused_by(late) : end->outcome.end != step_end::withdrawn;
  }
  // It was given up, and neither retried nor skipped since.
  [[nodiscard]] bool is_failed_compensation() const noexcept {
    return start->spec.kind == step_kind::compensate && end != nullptr &&
           end->outcome.end == step_end::failed && late == nullptr;
  }
  // Returns true if it is undone early, and has ended without giving the code a success.
  [[nodiscard]] bool is_unkept() const noexcept {
    return start->spec.is_undone_early && end != nullptr &&
           (end->outcome.end != step_end::done || end->is_held);
  }

  // These describe a step `on_failure`, whose `late` entries record its early undo. After `retried`, that is due again.
  [[nodiscard]] bool is_undo_running() const noexcept { return late != nullptr && late->is_closing; }
  [[nodiscard]] bool has_undo_ended() const noexcept {
    return late != nullptr && !late->is_closing && late->outcome.end != step_end::retried;
  }
  [[nodiscard]] bool is_failed_undo() const noexcept {
    return start->spec.kind == step_kind::on_failure && late != nullptr &&
           late->outcome.end == step_end::failed;
  }
};

[[nodiscard]] inline bool has_step(std::span<const history_entry> history, step_kind kind) {
  return std::ranges::any_of(history, [kind](const auto& one) { return one.spec.kind == kind; });
}

// Step n is at the index n - 1.
[[nodiscard]] inline std::vector<step_state> states_of(std::span<const history_entry> history) {
  std::vector<step_state> out;
  for (const auto& entry : history) {
    if (entry.what == history_entry::event::started) out.push_back({&entry});
    if (entry.what == history_entry::event::ended && entry.step != 0) {
      auto& step = out.at(entry.step - 1);
      if (!step.is_held) step.end = &entry;
      if (!entry.is_hidden()) step.seen_end = &entry;
      step.is_held = entry.is_held;
    }
    if (entry.what == history_entry::event::late) out.at(entry.step - 1).late = &entry;
  }
  return out;
}

}  // namespace posthorn::workflows
