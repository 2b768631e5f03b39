#include "durable/workflows/workflow_handlers.hpp"

#include "base/readable_text.hpp"
#include "broker/interfaces/requests.hpp"
#include "durable/encoding/flat_records.hpp"
#include "durable/turns/json_bodies.hpp"
#include "durable/turns/run_indexing.hpp"
#include "durable/workflow.capnp.h"
#include "durable/workflows/run_export.hpp"
#include "durable/workflows/run_problems.hpp"
#include "durable/workflows/run_report.hpp"
#include "durable/workflows/run_waits.hpp"

#include <capnp/dynamic.h>

#include <algorithm>

namespace posthorn::workflows {

capnp::StructSchema run_schema() { return capnp::Schema::from<stored_workflow::Run>(); }

void add_run_handlers(actor_kind& kind, const std::shared_ptr<const workflow_definition>& workflow) {
  using bytes = std::span<const std::byte>;
  const auto add = [&kind](std::string_view type, actor_kind::handler handle) {
    kind.handlers[std::string{type}] = std::move(handle);
  };
  for (const auto type : run_command_types)
    add(type, [workflow, type](raw_turn& turn, bytes body, body_format) {
      take_run_command(turn, *workflow, type, body);
    });
  add(requests::steps_type, [](raw_turn& turn, bytes body, body_format) {
    const auto text = report_of_run(turn, body);
    turn.reply_raw({std::string{requests::steps_type}, std::as_bytes(std::span{text}), body_format::json});
  });
  kind.queries.emplace(requests::steps_type);
  kind.indexes[std::string{requests::run_state_index}] = [](bytes record) -> std::optional<std::string> {
    const auto state = state_in(record);
    return state == run_state::none ? std::nullopt : std::optional{std::string{to_string(state)}};
  };
  kind.indexes[std::string{requests::run_problem_index}] = [](bytes record) {
    if (has_lost_steps(record)) return std::optional{std::string{reply_lost}};
    if (has_failed_compensation(record)) return std::optional{std::string{requests::compensation_failed}};
    return has_failed_unheard(record) ? std::optional{std::string{unheard_failure}} : std::nullopt;
  };
  kind.journal.same_state = [](bytes a, bytes b) { return std::ranges::equal(a, b); };
  kind.is_workflow = true;
  kind.workflow = workflow;
  kind.waits = make_run_waits();
  add_history_query(kind);
  // A run that lost a reply to the dead letters would wait for ever. Deliveries are counted only up to 65535.
  kind.rules.delivery_limit = 100'000;
}

actor_kind::handler value_handler(std::shared_ptr<const workflow_definition> workflow,
                                  std::optional<step_kind> read_by, capnp::StructSchema schema) {
  return [workflow = std::move(workflow), read_by, schema](raw_turn& turn, std::span<const std::byte> body,
                                                           body_format format) {
    take_run_value(turn, *workflow, read_by,
                   {read_by ? schema.getProto().getId() : workflow->input_type,
                    flat_body(schema, body, format, unknown_fields_of(turn.message()))});
  };
}

actor_kind::handler progress_handler(capnp::StructSchema progress) {
  return [progress](raw_turn& turn, std::span<const std::byte>, body_format) {
    const run_history history{turn};
    if (history.record.state == run_state::none) {
      turn.mark_not_found();
      throw turn_error{"there is no run " + in_quotes(turn.self())};
    }
    const auto& last = history.record.progress;
    if (last && last->type == progress.getProto().getId())
      return reply_in_format(turn, turn.caller(), progress, last->body, raw_turn::reply_way::now);
    capnp::MallocMessageBuilder defaults;
    defaults.initRoot<capnp::DynamicStruct>(progress);
    reply_in_format(turn, turn.caller(), progress, byte_vector(capnp::messageToFlatArray(defaults).asBytes()),
                    raw_turn::reply_way::now);
  };
}

}  // namespace posthorn::workflows
