// The part of an execution that finds code which may give a wrong result. A strict run stops there, and any other
// collects a warning. See docs/services/strict.md.
#include <algorithm>
#include <unordered_map>
#include <utility>
#include "base/readable_text.hpp"
#include "durable/encoding/known_types.hpp"
#include "durable/kinds/unsafe_code.hpp"
#include "durable/turns/turn.hpp"
#include "durable/workflows/execution.hpp"
#include "durable/workflows/value_digest.hpp"
#include "durable/workflows/value_layout.hpp"
#include "mailbox/message/outbox_ids.hpp"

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

std::uint64_t hash_of_receiver_and_type(const step_spec& spec) {
  return lasting_hash(spec.name) ^ (spec.input ? spec.input->type : 0);
}

}  // namespace

std::string step_in_source(const step_spec& spec, source_line line) {
  const auto name = revision_name(spec);
  return std::string{to_string(spec.kind)} + (name.empty() ? "" : ' ' + in_quotes(name)) + line.in_words();
}

void execution::report(const std::string& text, bool may_stop, const std::string& details) {
  if (rules_.is_strict && may_stop) return stop_later(details.empty() ? text : text + " (" + details + ')');
  if (warnings_.size() < unsafe_code_max && std::ranges::find(warnings_, text) == warnings_.end())
    warnings_.push_back(text);
}

// --- the messages of steps ---

void execution::add_digest(step_spec& spec) const {
  spec.digest = digest_of(spec);
  if (spec.digest == 0 || rules_.revisions == nullptr || rules_.revisions->empty()) return;
  if (const auto found = rules_.revisions->find(revision_name(spec)); found != rules_.revisions->end())
    spec.revision = found->second;
}

void execution::check_digest(const history_entry& start, const step_spec& spec, source_line line) {
  if (start.spec.digest == 0 || start.spec.digest == spec.digest || start.spec.revision != spec.revision)
    return;
  const bool is_function = !spec.input && spec.kind != step_kind::answer;
  report("its code gives " + step_in_source(spec, line) +
             (is_function ? " other arguments" : " another message") +
             " than its history has. Make the code deterministic. To change " +
             (is_function ? "them" : "the message") +
             " on "
             "purpose, use `w.version`, or give the workflow `.revision(\"" +
             revision_name(spec) + "\", " + std::to_string(spec.revision + 1) + ")`",
         /*may_stop=*/true, "step " + std::to_string(start.step));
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
      report(change.renumbered +
                 " had another ordinal when its history was recorded, so the code reads another value. Keep "
                 "the ordinals in the schema, and give a new field a new name",
             /*may_stop=*/true, place());
  }
  // Without a note, the field may be one that the code has never had.
  const bool may_lack_fields =
      state == layout_state::wider || (state == layout_state::unknown && rules_.is_check);
  if (may_lack_fields && has_unknown_fields(*recorded, own->schema))
    report(
        "its history has a value of " + struct_name(own->schema) +
            " with a field that the code ignores. Keep that field in the schema until such runs have ended",
        /*may_stop=*/state == layout_state::wider, place());
  if (has_stopped()) throw run_stopped{stop_reason_};
}

// --- oversights ---

void execution::report_oversights() {
  // A run of 0.4 has to go on as it did then. An input has no `since` in any version.
  const bool may_stop = is_in_order_ || (!is_after_old_event_ && next_ == history_.size());
  for (const auto& one : std::exchange(oversights_, {})) report(one.text, may_stop, one.exception);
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

// The clean-up code may refer to the frames of the workflow, so it goes first. Only its outcome stays.
void execution::destroy_cancelled_code() {
  std::vector<oversight> ignored;
  const oversight_scope collecting{ignored};
  const auto ended = std::make_shared<step_wait>(step_spec{step_kind::sleep});
  ended->outcome_ = root_->outcome_;
  ended->has_ended_ = true;
  auto progress = progress_;
  auto attributes = attributes_;
  const bool was_running = std::exchange(is_running_, false);
  is_destroying_cancelled_ = true;
  ready_.clear();
  unowned_.clear();
  std::exchange(root_, ended).reset();
  std::exchange(cancelled_root_, ended).reset();
  is_destroying_cancelled_ = false;
  is_running_ = was_running;
  progress_ = std::move(progress);
  attributes_ = std::move(attributes);
}

std::vector<std::string> execution::find_dropped_steps(std::vector<history_entry> history, std::int64_t now) {
  expects(!root_ && code_ != nullptr && !rules_.is_strict, "a new execution with code examines a history");
  try {
    replay(std::move(history), now);
  } catch (...) {
    return {};  // A run may end although its code does not match its history.
  }
  // Clean-up code may take the same steps. `destroy_cancelled_code` follows it at a cancellation.
  if (is_over() || !std::ranges::all_of(cleanups_, [](const auto& one) { return one.expired(); })) return {};
  warnings_.clear();
  destroy_cancelled_code();
  return take_warnings();
}

void execution::note_cleanup_step(const step_spec& spec) {
  if (spec.kind == step_kind::on_failure || cancelled_root_)
    cleanup_steps_.push_back(hash_of_receiver_and_type(spec));
}

// A cancellation and a termination must succeed, so they do not stop a strict run.
void execution::check_not_dropped(const step_spec& spec, source_line line) {
  if (is_destroying_losers_ && has_effect(spec.kind) && oversights_.size() < unsafe_code_max)
    oversights_.push_back({"its code ends before the loser of a `race`, so a destructor's " +
                           step_in_source(spec, line) + " is dropped. Await that coroutine, or use `any`"});
  if (!is_destroying_cancelled_ || (!has_effect(spec.kind) && spec.kind != step_kind::write)) return;
  if (std::ranges::count(cleanup_steps_, hash_of_receiver_and_type(spec)) != 0) return;
  report(
      "a destructor's " + step_in_source(spec, line) +
          " is dropped when the run is cancelled or terminated. Repeat it in `w.on_cancel`, or register the "
          "message with `undo` or `w.on_failure`",
      /*may_stop=*/false);
}

}  // namespace posthorn::workflows
