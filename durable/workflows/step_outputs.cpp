#include "durable/workflows/step_outputs.hpp"

#include "base/json_parse.hpp"
#include "durable/workflows/step_id.hpp"
#include "durable/workflows/step_states.hpp"
#include "mailbox/message/properties.hpp"

#include <boost/json/object.hpp>

namespace posthorn::workflows {

bool store_step_output(const raw_turn& turn, const run_history& history, std::string_view id,
                       const outputs::output_part& part) {
  const auto& run = history.record;
  const auto writer = step_id::in(turn.self(), id);
  const auto step = writer.step;
  if (writer.nonce != run.nonce || step == 0 || step > run.step_count || run.has_ended()) return false;
  return outputs::write_part(turn, part, {step, run.continuations}, [&] {
    if (const auto undo = history.undoing.find(step)) return undo->spec.kind == step_kind::compensate;
    if (step == run.step_count) return history.last_step_if_open().has_value();
    const auto entries = history.read();
    return states_of(entries).at(step - 1).is_open();
  });
}

void collect_step_output(const std::string& id, const calls::attempt* of,
                         std::vector<outputs::due_part>& to) {
  auto part = of != nullptr ? of->take_output() : std::nullopt;
  if (!part) return;
  to.push_back({of->output, [id, values = std::move(*part)](raw_turn& turn) {
                  return store_step_output(turn, run_history{turn}, id, values);
                }});
}

bool take_step_output(const raw_turn& turn, const run_history& history) {
  const auto& message = turn.message();
  if (text_property(message.properties(), property::type) != requests::write_type) return false;
  const auto body =
      parse_json({reinterpret_cast<const char*>(message.body().data()), message.body().size()}, 4).value;
  const auto part = body.is_object() ? outputs::output_part::in(body.get_object()) : std::nullopt;
  if (!part || requests::options::of(message.properties()).is_reply_only)
    throw unreadable_message{"only the calls of activities write to outputs by a message"};
  const auto& kind = turn.context().kind;
  for (const auto& one : part->values) {
    if (const auto why = problem_of_write(kind.name, kind.outputs, one.output, one.json); !why.empty())
      throw unreadable_message{why};
  }
  store_step_output(turn, history, turn.correlation_id().value_or(""), *part);
  return true;
}

}  // namespace posthorn::workflows
