#include "durable/workflows/replay_check.hpp"

#include "broker/interfaces/requests.hpp"
#include "durable/encoding/message_tree.hpp"
#include "durable/workflows/function_calls.hpp"
#include "durable/workflows/run_turn.hpp"

#include <algorithm>
#include <charconv>
#include <set>

namespace posthorn::workflows {

namespace {

// The code reads these values without further checks, because a node records only valid ones.
result<void> check_imported_values(const std::vector<history_entry>& entries) {
  const auto is_message = [](const value_ptr& one) { return one && check_tree(one->body).has_value(); };
  const auto& input = entries.front().spec.input;
  if (!input->json_type.empty()) return refused("it is a run of workers: check it with their SDK");
  if (!is_message(input)) return refused("its input is damaged");
  std::vector<const step_spec*> steps;
  for (const auto& entry : entries) {
    bool is_valid = true;
    if (entry.what == history_entry::event::started) {
      const auto& spec = *steps.emplace_back(&entry.spec);
      if (spec.kind == step_kind::run || spec.kind == step_kind::version)
        is_valid = spec.input && (spec.input->type == 0 || is_message(spec.input));
    } else if (entry.what == history_entry::event::ended && entry.step != 0) {
      const auto& spec = *steps.at(entry.step - 1);
      const auto& result = entry.outcome.result;
      const bool needs_result = entry.outcome.end == step_end::done && spec.result_type != 0;
      const bool is_plain = spec.is_function() && spec.result_type == 0 && result && result->type == 0;
      if (needs_result || (result && !is_plain)) is_valid = is_message(result);
    }
    if (!is_valid) return refused("a value of step " + std::to_string(entry.step) + " is damaged");
  }
  return {};
}

std::map<std::string, std::uint32_t> recorded_guards(const std::vector<history_entry>& entries) {
  std::map<std::string, std::uint32_t> out;
  for (const auto& entry : entries) {
    if (entry.what != history_entry::event::started || entry.spec.kind != step_kind::version) continue;
    const auto* const digits = reinterpret_cast<const char*>(entry.spec.input->body.data());
    std::from_chars(digits, digits + entry.spec.input->body.size(), out[entry.spec.name]);
  }
  return out;
}

// The node has added these entries after the code had run for the last time.
void erase_compensations(std::vector<history_entry>& entries) {
  const auto compensates = [](const history_entry& entry) {
    return entry.spec.kind == step_kind::compensate;
  };
  entries.erase(std::ranges::find_if(entries, compensates), entries.end());
}

// Returns the steps that have registered an undo function which may still have to run.
std::set<std::uint32_t> pending_undos(const std::vector<history_entry>& entries) {
  std::set<std::uint32_t> out;
  const auto steps = states_of(entries);
  for (const auto& step : steps) {
    const auto& spec = step.start->spec;
    if (!spec.is_function()) continue;
    if (spec.kind == step_kind::on_failure) {
      const auto* const undone =
          spec.undoes != 0 && spec.undoes <= steps.size() ? &steps[spec.undoes - 1] : nullptr;
      if (undone == nullptr || !undone->is_refused_by(undone->end)) out.insert(step.start->step);
    } else if (const auto* const last = step.late != nullptr ? step.late : step.end;
               spec.kind == step_kind::compensate && last != nullptr) {
      if (last->outcome.end == step_end::done || last->outcome.end == step_end::skipped)
        out.erase(spec.function_step);
    }
  }
  return out;
}

// A run that compensates needs its code only for its undo functions.
replay_verdict check_undos(const workflow_definition& workflow, exported_run run) {
  const auto pending = pending_undos(run.entries);
  if (pending.empty()) return {};
  const auto now = run.entries.back().at;
  run.entries.resize(length_for_step(run.entries, *pending.rbegin()));
  execution code{run.name, nullptr, {.revisions = &workflow.revisions, .is_check = true}};
  code.judge_only(pending);
  const auto lacks_one = [&] {
    return std::ranges::any_of(pending,
                               [&](auto step) { return !code.functions() || !code.functions()->find(step); });
  };
  std::string why;
  try {
    code.replay(workflow.code, std::move(run.entries), now);
    (void)code.ending();
  } catch (...) {
    why = ": " + code.reason_of_exception();
  }
  return {.stop_reason =
              lacks_one() ? "its code does not reach an undo function that it still needs" + why : ""};
}

}  // namespace

result<replay_verdict> check_replay(const workflow_definition& workflow, exported_run run) {
  if (auto checked = check_imported_values(run.entries); !checked) return checked.error();
  if (run.state == "compensating" || run.state == requests::compensation_failed)
    return check_undos(workflow, std::move(run));
  if (!is_open_state(run.state)) erase_compensations(run.entries);
  replay_verdict out{.versions = recorded_guards(run.entries)};
  const auto now = run.entries.back().at;
  execution code{run.name, nullptr, {.revisions = &workflow.revisions, .is_check = true}};
  try {
    code.replay(workflow.code, std::move(run.entries), now);
    (void)code.ending();
    if (code.continuation() && code.continuation()->type != workflow.input_type)
      code.stop("continue_as_new needs the workflow's own type of input");
  } catch (...) {
    out.stop_reason = code.reason_of_exception();
  }
  out.warnings = code.take_warnings();
  out.versions.insert(code.versions().begin(), code.versions().end());
  return out;
}

}  // namespace posthorn::workflows
