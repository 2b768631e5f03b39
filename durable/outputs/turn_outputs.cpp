#include "durable/outputs/turn_outputs.hpp"

#include "broker/node_context.hpp"
#include "durable/encoding/flat_records.hpp"
#include "durable/kinds/actor_command.hpp"
#include "durable/turns/key_epochs.hpp"
#include "durable/turns/message_handler.hpp"
#include "durable/turns/node_turn.hpp"
#include "durable/workflow.capnp.h"

#include <caf/actor_system.hpp>
#include <caf/telemetry/metric_registry.hpp>

#include <map>

namespace posthorn::outputs {

namespace {

struct step_writer {
  std::uint64_t token = 0;
  std::map<std::string, std::uint64_t, std::less<>> attempts{};  // by the names of the outputs
};

// No output has an empty name.
std::string writer_prefix() { return {actor_entry::output_tag, '\0'}; }
std::string writer_key(std::uint32_t step) { return writer_prefix() + std::to_string(step); }

std::optional<step_writer> find_writer(const raw_turn& turn, std::uint32_t step) {
  const auto found = turn.context().entries->get(writer_key(step));
  if (!found) return std::nullopt;
  auto reader = workflows::record_reader(*found);
  const auto in = reader.getRoot<stored_workflow::OutputWriter>();
  step_writer out{in.getToken()};
  for (unsigned n = 0; n < in.getOutputs().size(); ++n)
    out.attempts.emplace(workflows::text_string(in.getOutputs()[n]), in.getAttempts()[n]);
  return out;
}

void store_writer(const raw_turn& turn, std::uint32_t step, const step_writer& writer) {
  turn.context().entries->set(writer_key(step),
                              workflows::flat_record<stored_workflow::OutputWriter>(0, [&writer](auto out) {
                                const auto count = static_cast<unsigned>(writer.attempts.size());
                                out.setToken(writer.token);
                                auto names = out.initOutputs(count);
                                auto numbers = out.initAttempts(count);
                                for (unsigned n = 0; const auto& [name, number] : writer.attempts) {
                                  names.set(n, name);
                                  numbers.set(n++, number);
                                }
                              }));
}

output_log log_of(const raw_turn& turn, std::string_view output) {
  const auto& in = turn.context();
  return {in.node, *in.entries, output, in.when.now};
}

// The release that has declared the output may be gone since the value was checked.
const output_rule& rule_of(const raw_turn& turn, std::string_view output) {
  static const output_rule usual;
  const auto& declared = turn.context().kind.outputs;
  const auto found = declared.find(output);
  return found != declared.end() ? found->second : usual;
}

void set_retention_timer(const raw_turn& turn, std::string_view output, output_log& log) {
  const auto due = log.take_timer(rule_of(turn, output));
  if (!due) return;
  const auto& in = turn.context();
  in.sent.writes.timers.push_back({{in.path, "posthorn.output." + std::string{output}, *due, 0,
                                    order_text{order_text::verb::expire_outputs}.as_message(in.name)}});
}

void count_output_events(const raw_turn& turn, std::string_view type, std::size_t count) {
  const auto& in = turn.context();
  in.node.system.metrics()
      .counter_family("posthorn", "output-events", {"kind", "type"},
                      "Values that were written to outputs, and attempts whose values were retracted.", "1",
                      true)
      ->get_or_add({{"kind", in.kind.name}, {"type", {type.data(), type.size()}}})
      ->inc(static_cast<std::int64_t>(count));
}

void append_values(const raw_turn& turn, std::string_view output, output_log& log,
                   std::span<const std::string_view> values, std::uint64_t attempt, chunk_origin origin) {
  log.append(values, attempt, origin, rule_of(turn, output));
  set_retention_timer(turn, output, log);
  count_output_events(turn, "value", values.size());
}

void end_writer(const raw_turn& turn, const step_writer& writer, chunk_origin origin, bool keeps_values) {
  turn.context().entries->set(writer_key(origin.step), std::nullopt);
  if (keeps_values) return;
  for (const auto& [output, attempt] : writer.attempts) log_of(turn, output).retract(attempt, origin);
  count_output_events(turn, "retract", 1);
}

}  // namespace

void write_final(const raw_turn& turn, std::string_view output, std::string_view json, chunk_origin origin) {
  auto log = log_of(turn, output);
  append_values(turn, output, log, {&json, 1}, 0, origin);
}

bool write_part(const raw_turn& turn, const output_part& part, chunk_origin origin,
                const std::function<bool()>& is_open) {
  auto writer = find_writer(turn, origin.step);
  if (writer && writer->token != part.token)
    end_writer(turn, *std::exchange(writer, std::nullopt), origin, /*keeps_values=*/false);
  if (part.values.empty()) return true;
  if (!writer && !is_open()) return false;
  if (!writer) writer = step_writer{part.token};
  std::map<std::string_view, std::vector<std::string_view>> by_output;
  for (const auto& one : part.values) by_output[one.output].emplace_back(one.json);
  const auto known_count = writer->attempts.size();
  for (const auto& [output, values] : by_output) {
    auto log = log_of(turn, output);
    const auto attempt = writer->attempts.emplace(output, log.new_attempt()).first->second;
    append_values(turn, output, log, values, attempt, origin);
  }
  if (writer->attempts.size() != known_count) store_writer(turn, origin.step, *writer);
  return true;
}

void settle_step(const raw_turn& turn, chunk_origin origin, bool keeps_values) {
  if (turn.context().kind.outputs.empty()) return;
  if (const auto writer = find_writer(turn, origin.step)) end_writer(turn, *writer, origin, keeps_values);
}

void discard_steps(const raw_turn& turn, const std::function<bool(const chunk_origin&)>& is_discarded) {
  for (const auto& [output, rule] : turn.context().kind.outputs) log_of(turn, output).discard(is_discarded);
}

void expire_outputs(const raw_turn& turn) {
  for (const auto& [output, rule] : turn.context().kind.outputs) {
    auto log = log_of(turn, output);
    log.expire(rule);
    set_retention_timer(turn, output, log);
  }
}

std::shared_ptr<attempt_output> make_attempt_output(node_context& node, const actor_kind& workflow,
                                                    attempt_output::settings given) {
  if (workflow.outputs.empty()) return nullptr;
  given.token = random_id(node);
  given.check = [kind = workflow.name, declared = workflow.outputs](std::string_view output,
                                                                    std::string_view json) {
    return problem_of_write(kind, declared, output, json);
  };
  return std::make_shared<attempt_output>(std::move(given));
}

}  // namespace posthorn::outputs

namespace posthorn {

void node_turn::append_output(std::string_view output, std::string_view json) {
  if (p_.is_unstored) throw turn_error{"a query cannot write to an output"};
  outputs::write_final(*this, output, json);
}

}  // namespace posthorn
