#include "durable/workflows/unread_messages.hpp"

#include "base/json_parse.hpp"
#include "broker/interfaces/actor_directory.hpp"
#include "broker/interfaces/upgrade_gate.hpp"
#include "broker/node_context.hpp"
#include "durable/encoding/known_types.hpp"
#include "durable/encoding/message_tree.hpp"
#include "durable/kinds/kind_stats.hpp"
#include "durable/kinds/kind_table.hpp"
#include "durable/requests/call_envelope.hpp"
#include "durable/turns/unread_mark.hpp"
#include "durable/workflows/run_senders.hpp"
#include "durable/workflows/step_states.hpp"

namespace posthorn::workflows {

namespace {

void send_as_unread(raw_turn& turn, const value& message, std::string_view why) {
  const auto& node = turn.context().node;
  const auto port = node.durable->find(turn.self());
  if (!port) throw turn_error{kinds_of(node).why_nowhere(turn.self()).text};
  const bool is_json = !message.json_type.empty();
  const std::string type = is_json ? message.json_type : type_text(message.type);
  call_fields call{.to = turn.self(),
                   .type = std::string_view{type},
                   .user_text = user_in_sender(message.sender),
                   .is_json = is_json};
  call.headers.add(std::string{unread_mark_header}, field_value::of_string(why));
  turn.send_to({&port, 1}, make_call_envelope(call, message.body));
}

bool is_note_of_skip(std::string_view note) {
  if (note.find(R"("skipped")") == std::string_view::npos) return false;
  const auto parsed = parse_json(note, json_nesting_max + 1).value;
  const auto* const how = parsed.is_object() ? parsed.get_object().if_contains("as") : nullptr;
  return how != nullptr && how->is_string() && std::string_view{how->get_string()} == "skipped";
}

}  // namespace

bool keeps_unread_messages(const raw_turn& turn, const run_record& run) {
  // The retry of a parent runs its cancelled children again.
  return run.state == run_state::failed ||
         (run.state == run_state::cancelled && run.parent != run_record::no_parent) ||
         !is_upgraded_everywhere(turn.context().node.schema);
}

std::size_t dead_letter_unread(raw_turn& turn, run_history& history, std::size_t count_max) {
  const bool drops = turn.context().node.faults.in_workflows == "end_drops_signals";
  std::size_t count = 0;
  for (auto* const inbox : {&history.signals, &history.updates}) {
    inbox->each(count_max, [&](const std::string& key, const kept_message& one) {
      if (!one.caller.empty()) return;
      if (!drops) send_as_unread(turn, *one.content, "the run has ended before it read this message");
      inbox->erase(key);
      ++count;
    });
  }
  return count;
}

void dead_letter_if_skipped(raw_turn& turn, const run_history& history, const history_entry& entry) {
  if (entry.step == 0 || !is_note_of_skip(entry.note) || !is_upgraded_everywhere(turn.context().node.schema))
    return;
  auto signal = entry.outcome.result;
  if (entry.what == history_entry::event::noted) {
    const auto entries = history.read();
    const auto steps = states_of(entries);
    if (entry.step > steps.size()) return;
    const auto& step = steps[entry.step - 1];
    if (step.start->spec.kind == step_kind::signal && step.end != nullptr) signal = step.end->outcome.result;
  }
  if (!signal) return;
  turn.count(run_event::unread_signal);
  send_as_unread(turn, *signal,
                 "the code of the run cannot read this signal: send it back when its release can");
}

}  // namespace posthorn::workflows
