#include "durable/workflows/quiet_run.hpp"

#include "broker/interfaces/requests.hpp"
#include "durable/workflows/run_driver.hpp"
#include "durable/workflows/run_events.hpp"
#include "mailbox/message/properties.hpp"

#include <algorithm>

namespace posthorn::workflows {

std::optional<quiet_run> quiet_run::of(std::span<const std::byte> state, const std::shared_ptr<void>& memory,
                                       const run_clock& clock) {
  auto* const kept = kept_execution::in(memory);
  if (kept == nullptr || !kept->code || !kept->stop_reason.empty()) return std::nullopt;
  auto run = record_in(state);
  auto& code = *kept->code;
  const bool waits = run.state == run_state::running && run.cleanup == run_cleanup::none &&
                     run.begins_at == 0 && kept->fits(run) && !code.has_ended() && !code.continuation();
  const auto arrival = clock.arrival();
  if (!waits || arrival == 0 ||
      run.signal_count + run.update_count + run.closing_count + run.unsent_count + run.undoing_count != 0)
    return std::nullopt;
  // This saves a run with thousands of open steps from visiting them for each message.
  if (kept->first_deadline < arrival) {
    auto first = INT64_MAX;
    code.each_open(
        [&](std::uint32_t, const step_spec& spec) { first = std::min(first, clock.deadline_of(spec)); });
    if (first < arrival) return std::nullopt;
    kept->first_deadline = first;
  }
  return quiet_run{std::move(run), code, clock.date(), clock.date_of(arrival)};
}

const step_spec* quiet_run::find_open(const step_id& id) const {
  return id.nonce == run_.nonce ? code_.find_open(id.step) : nullptr;
}

std::optional<history_entry> quiet_run::event_of_reply(const actor_kind& kind, const envelope& reply,
                                                       const step_id& id) const {
  const auto type = text_property(reply.properties(), property::type);
  const auto* const open = find_open(id);
  if (open == nullptr || open->kind == step_kind::on_cancel || id.what != step_id::role::reply ||
      type == requests::due_type || type == requests::heartbeat_type || type == requests::write_type)
    return std::nullopt;
  auto how = outcome_of_reply(kind, reply, *open);
  // The step may have to be undone first.
  if (how.end != step_end::done && open->has_undo) return std::nullopt;
  return end_event(run_, id.step, std::move(how), now_, arrival_);
}

std::optional<history_entry> quiet_run::event_of_message(step_kind read_by, value message) const {
  message_reader reader;
  code_.each_open([&](std::uint32_t step, const step_spec& spec) {
    if (spec.kind == read_by && spec.result_type == message.type) reader.consider(step, spec);
  });
  if (reader.step == 0 || run_.unanswered_count >= run_driver::updates_max) return std::nullopt;
  return end_event(run_, reader.step, {step_end::done, std::make_shared<const value>(std::move(message))},
                   now_, arrival_);
}

history_entry quiet_run::event_of_result(std::uint32_t step, value_ptr result) const {
  return end_event(run_, step, {step_end::done, std::move(result)}, now_, 0);
}

}  // namespace posthorn::workflows
