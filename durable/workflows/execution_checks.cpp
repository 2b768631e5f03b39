// The part of an execution that stops code which would give a wrong result. docs/internals/worker-protocol.md has the
// rules, under "Replay".
#include <algorithm>
#include <unordered_map>
#include <utility>
#include "base/readable_text.hpp"
#include "durable/encoding/known_types.hpp"
#include "durable/turns/turn.hpp"
#include "durable/workflows/execution.hpp"
#include "durable/workflows/value_digest.hpp"
#include "durable/workflows/value_layout.hpp"

namespace posthorn::workflows {

namespace {

struct noted_schema {
  capnp::StructSchema schema;
  std::string note;
};

// Returns null if the program lacks the type. Each thread has its own cache, which saves a lock for each value.
const noted_schema* noted_schema_of(const value_ptr& carried) {
  thread_local std::unordered_map<std::uint64_t, noted_schema> cache;
  if (!carried) return nullptr;
  if (const auto known = cache.find(carried->type); known != cache.end()) return &known->second;
  for (const auto schema : registered_types()) {
    if (schema.getProto().getId() == carried->type)
      return &cache.emplace(carried->type, noted_schema{schema, layout_note(schema)}).first->second;
  }
  return nullptr;
}

const value_ptr& received_value(const history_entry& entry) {
  return entry.what == history_entry::event::begun ? entry.spec.input : entry.outcome.result;
}

// Returns the name by which `revision` knows the step.
std::string revision_name(const step_spec& spec) {
  if (spec.kind == step_kind::child) return spec.name.substr(0, spec.name.find('/'));
  if (spec.kind == step_kind::call || spec.kind == step_kind::answer || !spec.input) return spec.name;
  return readable_type(type_text(spec.input->type));
}

// Returns false for a run of 0.5.0, whose code was allowed to ignore recorded fields.
bool has_releases(const std::vector<history_entry>& history) {
  const auto first = std::ranges::find_if(history, [](const auto& entry) { return entry.spec.digest != 0; });
  return first != history.end() && first->spec.release != 0;
}

std::string change_in_words(const step_spec& spec, source_line line) {
  const bool is_function = !spec.input && spec.kind != step_kind::answer;
  return "its code gives " + step_in_source(spec, line) +
         (is_function ? " other arguments" : " another message") + " than its history has";
}

std::string revision_advice(const step_spec& spec) {
  return "use `w.version`, or give the workflow `.revision(\"" + revision_name(spec) + "\", " +
         std::to_string(spec.revision + 1) + ")`";
}

std::string move_in_words(const step_spec& spec, source_line line) {
  return "its code gives " + step_in_source(spec, line) +
         " what its history has at another step, so work would be repeated or lost. Keep the order of these "
         "steps. To change it on purpose, " +
         revision_advice(spec);
}

}  // namespace

std::string step_in_source(const step_spec& spec, source_line line) {
  const auto name = revision_name(spec);
  return std::string{to_string(spec.kind)} + (name.empty() ? "" : ' ' + in_quotes(name)) + line.in_words();
}

void execution::report(const std::string& text, bool is_past, const std::string& details) {
  if (!is_past) return stop_later(details.empty() ? text : text + " (" + details + ')');
  if (rules_.is_check && warnings_.size() < oversights_max &&
      std::ranges::find(warnings_, text) == warnings_.end())
    warnings_.push_back(text);
}

// --- the messages of steps ---

void execution::add_digest(step_spec& spec) const {
  spec.digest = digest_of(spec);
  spec.release = spec.digest != 0 ? rules_.release : 0;
  if (spec.digest == 0 || rules_.revisions == nullptr || rules_.revisions->empty()) return;
  if (const auto found = rules_.revisions->find(revision_name(spec)); found != rules_.revisions->end())
    spec.revision = found->second;
}

void execution::check_digest(const history_entry& start, const step_spec& spec, source_line line) {
  if (start.spec.digest == 0 || start.spec.digest == spec.digest || start.spec.revision != spec.revision)
    return;
  const auto place = " (step " + std::to_string(start.step) + ')';
  const auto change = change_in_words(spec, line);
  const bool has_release = start.spec.release != 0;
  if (has_release && start.spec.release == rules_.release)
    return stop_later(change + ". Make the code deterministic. For a change on purpose, " +
                      revision_advice(spec) + place);
  auto& changed = changed_digests_[step_in_words(spec)];
  changed.recorded.insert(start.spec.digest);
  changed.given.insert(spec.digest);
  if (changed.recorded.contains(spec.digest) || changed.given.contains(start.spec.digest))
    return stop_later(move_in_words(spec, line) + place);
  if (has_release && !spec.input && spec.kind != step_kind::answer) {
    if (will_run_function(start))
      return stop_later(change + ", and that function may still run. For a change on purpose, " +
                        revision_advice(spec) + place);
    changed_function_ = start.step;
  }
  report(change, /*is_past=*/true);
}

void execution::check_not_moved(const step_spec& spec, source_line line) {
  if (changed_digests_.empty()) return;
  const auto found = changed_digests_.find(step_in_words(spec));
  if (found != changed_digests_.end() && found->second.recorded.contains(spec.digest))
    stop_later(move_in_words(spec, line));
}

bool execution::will_run_function(const history_entry& start) const {
  if (judged_functions_) return judged_functions_->contains(start.step);
  if (start.spec.kind == step_kind::on_failure) return true;
  // A cancellation ends all open steps.
  auto cancellation = cancel_step_;
  for (auto at = next_; at < history_.size(); ++at) {
    const auto& entry = history_[at];
    if (entry.what == history_entry::event::started) {
      if (entry.spec.kind == step_kind::on_cancel) cancellation = entry.step;
    } else if (entry.step == start.step || entry.step == cancellation) {
      return false;
    }
  }
  return start.step != expected_end_;
}

// --- the values that the code reads ---

execution::layout_state& execution::layout_state_of(std::uint64_t type) {
  const auto found = std::ranges::find(layouts_, type, &decltype(layouts_)::value_type::first);
  return found != layouts_.end() ? found->second : layouts_.emplace_back(type, layout_state::unknown).second;
}

std::string execution::new_note(const history_entry& entry) {
  const auto* const own = noted_schema_of(received_value(entry));
  if (own == nullptr) return {};
  auto& state = layout_state_of(received_value(entry)->type);
  return std::exchange(state, layout_state::same) == layout_state::same ? std::string{} : own->note;
}

void execution::check_recorded_value(const history_entry& entry) {
  const auto& recorded = received_value(entry);
  const auto* const own = noted_schema_of(recorded);
  if (own == nullptr) return;
  auto& state = layout_state_of(recorded->type);
  const auto place = [&entry] {
    return entry.step == 0 ? "the input" : "step " + std::to_string(entry.step);
  };
  if (entry.note == own->note) {
    state = layout_state::same;
  } else if (!entry.note.empty()) {
    const auto change = compare_layout(entry.note, own->schema);
    state = change.lacks_fields ? layout_state::wider : layout_state::older;
    if (!change.retyped.empty())
      stop("the field " + change.retyped + " has another type, position or default than when " + place() +
           " was recorded. Undo that change of the schema, and add a new field instead");
    if (!change.renumbered.empty())
      stop(change.renumbered +
           " had another ordinal when its history was recorded, so the code reads another value. Keep "
           "the ordinals in the schema, and give a new field a new name (" +
           place() + ')');
  }
  // Without a note, the field may be one that the code has never had.
  const bool is_wider = state == layout_state::wider;
  const bool may_lack_fields = is_wider || (state == layout_state::unknown && rules_.is_check);
  if (may_lack_fields && has_unknown_fields(*recorded, own->schema))
    report(
        "its history has a value of " + struct_name(own->schema) +
            " with a field that the code ignores. Keep that field in the schema until such runs have ended",
        /*is_past=*/!is_wider || !has_releases(history_), place());
  if (has_stopped()) throw run_stopped{stop_reason_};
}

// --- oversights ---

void execution::report_oversights() {
  // Earlier code has run from each entry to its next wait, unless that is the last one and unfinished, or the only one.
  const bool is_past = next_ < history_.size() || (history_.size() > 1 && !history_.back().is_unfinished);
  for (const auto& one : std::exchange(oversights_, {})) report(one.text, is_past, one.exception);
}

void execution::watch_bug(const wait& which) {
  if (!which.has_waiter()) return which.failure_->report();
  std::erase_if(bugs_, [](const auto& one) { return one.expired(); });
  bugs_.push_back(which.failure_);
}

// A continuation passes such a signal to the new history.
void execution::check_lost_signals() {
  if (continuation_ || cancelled_root_ || root_->has_failed()) return;
  for (const auto& step : taken_signals_) {
    if (step->is_read_ || step.use_count() > 1 || !std::exchange(step->has_lost_race_, false)) continue;
    oversight_scope::add({"its code never reads " + step_in_source(step->spec, step->line) +
                          ", which the loser of a `race` has taken. Use `any`, or await that step again"});
  }
}

// A continuation does not keep such an update.
void execution::check_lost_updates() {
  if (cancelled_root_ || root_->has_failed()) return;
  std::erase_if(taken_updates_, [](const std::shared_ptr<step_wait>& step) {
    if (step->is_read_) return true;
    if (step.use_count() > 1) return false;
    oversight_scope::add({"its code never reads " + step_in_source(step->spec, step->line) +
                          ", which a step has taken, as the loser of a `race` does. Use `any`, or await that "
                          "step again and answer it"});
    return true;
  });
}

void execution::check_end() {
  for (const auto& weak : std::exchange(bugs_, {})) {
    if (const auto bug = weak.lock()) bug->report();
  }
  if (!continuation_ && root_->has_failed()) return;
  for (auto one = open_.upper_bound(step_count_at_event_); one != open_.end(); ++one) {
    const auto& step = *one->second;
    if (step.spec.is_cancellable())
      oversight_scope::add({"its code ends before " + step_in_source(step.spec, step.line) +
                            " can run. Await it, or use `w.send` for work that outlives the run"});
  }
  if (!continuation_ && !cancelled_root_) destroy_losers();
}

// --- destructors ---

// The code has ended, so the steps of their destructors are not recorded. Their unfinished work is no oversight.
void execution::destroy_losers() {
  std::vector<oversight> ignored;
  const oversight_scope collecting{ignored};
  is_running_ = false;
  is_destroying_losers_ = true;
  unowned_.clear();
  is_destroying_losers_ = false;
  is_running_ = true;
}

void execution::check_not_dropped(const step_spec& spec, source_line line) {
  if (is_destroying_losers_ && has_effect(spec.kind) && oversights_.size() < oversights_max)
    oversights_.push_back({"its code ends before the loser of a `race`, so a destructor's " +
                           step_in_source(spec, line) + " is dropped. Await that coroutine, or use `any`"});
}

}  // namespace posthorn::workflows
