#include "durable/workflows/workflow_handlers.hpp"

#include "base/readable_text.hpp"
#include "broker/interfaces/requests.hpp"
#include "durable/encoding/flat_records.hpp"
#include "durable/turns/json_bodies.hpp"
#include "durable/turns/run_indexing.hpp"
#include "durable/workflow.capnp.h"
#include "durable/workflows/run_export.hpp"
#include "durable/workflows/run_report.hpp"
#include "durable/workflows/run_waits.hpp"

#include <capnp/dynamic.h>

#include <algorithm>

namespace posthorn::workflows {

capnp::StructSchema run_schema() { return capnp::Schema::from<stored_workflow::Run>(); }

bool take_run_command(raw_turn& turn, const workflow_definition& workflow, std::string_view type,
                      std::span<const std::byte> body, run_host* host) {
  static constexpr std::size_t reason_size_max = 1000;
  const auto reason = [body] { return text_field(body, "reason").substr(0, reason_size_max); };
  if (type == requests::step_reply_type) {
    run_turn{turn, workflow, host}.on_reply();
  } else if (type == requests::cancel_type) {
    run_turn run{turn, workflow, host};
    if (!run.release_joiner(text_field(body, "from"), text_field(body, "correlation")))
      run.on_cancel(reason());
  } else if (type == requests::terminate_type) {
    run_turn{turn, workflow, host}.on_terminate(reason());
  } else if (type == requests::skip_type) {
    run_turn{turn, workflow, host}.on_skip(step_field(body));
  } else if (type == requests::join_type) {
    run_turn{turn, workflow, host}.on_join();
  } else if (type == requests::start_type) {
    run_turn{turn, workflow, host}.on_start_request(body);
  } else if (type == requests::reset_type) {
    run_turn{turn, workflow, host}.on_reset(step_field(body), text_field(body, "confirm"));
  } else if (type == requests::retry_type) {
    run_turn{turn, workflow, host}.on_retry();
  } else {
    return false;
  }
  return true;
}

void add_run_handlers(actor_kind& kind, const std::shared_ptr<const workflow_definition>& workflow) {
  using bytes = std::span<const std::byte>;
  const auto add = [&kind](std::string_view type, actor_kind::handler handle) {
    kind.handlers[std::string{type}] = std::move(handle);
  };
  for (const auto type :
       {requests::step_reply_type, requests::cancel_type, requests::terminate_type, requests::skip_type,
        requests::retry_type, requests::join_type, requests::start_type, requests::reset_type})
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
    return has_failed_compensation(record) ? std::optional{std::string{requests::compensation_failed}}
                                           : std::nullopt;
  };
  kind.journal.same_state = [](bytes a, bytes b) { return std::ranges::equal(a, b); };
  kind.is_workflow = true;
  kind.workflow = workflow;
  kind.waits = make_run_waits();
  add_history_query(kind);
  // A run that lost a reply to the dead letters would wait for ever. Deliveries are counted only up to 65535.
  kind.rules.delivery_limit = 100'000;
}

actor_kind::handler start_handler(std::shared_ptr<const workflow_definition> workflow,
                                  capnp::StructSchema input) {
  return [workflow = std::move(workflow), input](raw_turn& turn, std::span<const std::byte> body,
                                                 body_format format) {
    run_turn{turn, *workflow}.on_start(
        {workflow->input_type, flat_body(input, body, format, unknown_fields_of(turn.message()))});
  };
}

actor_kind::handler signal_handler(std::shared_ptr<const workflow_definition> workflow,
                                   capnp::StructSchema signal) {
  return [workflow = std::move(workflow), signal](raw_turn& turn, std::span<const std::byte> body,
                                                  body_format format) {
    run_turn{turn, *workflow}.on_signal(
        {signal.getProto().getId(), flat_body(signal, body, format, unknown_fields_of(turn.message()))});
  };
}

actor_kind::handler update_handler(std::shared_ptr<const workflow_definition> workflow,
                                   capnp::StructSchema update) {
  return [workflow = std::move(workflow), update](raw_turn& turn, std::span<const std::byte> body,
                                                  body_format format) {
    run_turn{turn, *workflow}.on_update(
        {update.getProto().getId(), flat_body(update, body, format, unknown_fields_of(turn.message()))});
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
