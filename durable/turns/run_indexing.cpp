#include "durable/turns/run_indexing.hpp"

#include "durable/encoding/flat_records.hpp"
#include "durable/workflow.capnp.h"
#include "persist/lmdb/keys.hpp"
#include "persist/tables/run_index.hpp"

namespace posthorn {

run_facts facts_of_run(std::span<const std::byte> record) {
  if (record.empty()) return {};
  auto reader = workflows::record_reader(record);
  const auto run = reader.getRoot<stored_workflow::Run>();
  run_facts out{static_cast<std::uint8_t>(run.getState()), run.getStartedAt()};
  if (run.getState() >= stored_workflow::Run::State::COMPLETED) out.ended_at = run.getEndedAt();
  if (run.getHasFailedCompensation()) out.state = indexed_run_states.size() - 1;
  for (const auto one : run.getAttributes())
    out.attributes.emplace(workflows::text_string(one.getName()), workflows::text_string(one.getValue()));
  return out;
}

bool has_run_ended(std::span<const std::byte> record) {
  return !record.empty() && workflows::record_reader(record).getRoot<stored_workflow::Run>().getState() >=
                                stored_workflow::Run::State::COMPLETED;
}

std::int64_t start_time_of_run(std::span<const std::byte> record) {
  return record.empty() ? 0 : workflows::record_reader(record).getRoot<stored_workflow::Run>().getStartedAt();
}

std::optional<trace_context> trace_of_run(std::span<const std::byte> record) {
  if (record.empty()) return std::nullopt;
  auto reader = workflows::record_reader(record);
  const auto run = reader.getRoot<stored_workflow::Run>();
  if (!run.hasTraceparent() || run.getState() >= stored_workflow::Run::State::COMPLETED) return std::nullopt;
  return trace_context::of(workflows::text_string(run.getTraceparent()),
                           workflows::text_string(run.getTracestate()));
}

bool has_lost_steps(std::span<const std::byte> record) {
  return !record.empty() && workflows::record_reader(record).getRoot<stored_workflow::Run>().hasLostSteps();
}

bool has_failed_unheard(std::span<const std::byte> record) {
  if (record.empty()) return false;
  auto reader = workflows::record_reader(record);
  const auto run = reader.getRoot<stored_workflow::Run>();
  return run.getIsUnheard() && run.getState() == stored_workflow::Run::State::FAILED;
}

bool are_indexed_alike(std::span<const std::byte> one, std::span<const std::byte> other) {
  const auto run = facts_of_run(one);
  // A failed compensation hides the state, which has an index of its own.
  return run.state != indexed_run_states.size() - 1 && run == facts_of_run(other) &&
         has_lost_steps(one) == has_lost_steps(other) &&
         (run.ended_at == 0 || has_failed_unheard(one) == has_failed_unheard(other));
}

void update_run_index(const run_facts& run, actor_entries& entries) {
  indexed_run indexed{run.state, run.started_at, run.ended_at};
  for (const auto& [name, text] : run.attributes)
    indexed.terms.push_back(run_term(name, as_text(entries.index_value(name, text))));
  auto value = run.state == 0 ? std::nullopt : std::optional{indexed.entry_value()};
  std::string key{run_index_key};
  if (entries.get(key) != value) entries.set(std::move(key), std::move(value));
}

}  // namespace posthorn
