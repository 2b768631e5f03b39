// Derives the entry of a workflow's run in the index of runs (persist/tables/run_index.hpp) from its record.
//
// Threads   the actor's; `facts_of_run` may be called on any.
#pragma once

#include "broker/telemetry/trace_context.hpp"
#include "durable/state/actor_entries.hpp"

#include <array>
#include <map>
#include <span>
#include <string>

namespace posthorn {

// The index stores a state as its place in this list. All but the last are those of durable/workflow.capnp.
inline constexpr std::array<std::string_view, 8> indexed_run_states{
    "", "running", "compensating", "completed", "failed", "cancelled", "terminated", "compensation_failed"};

// A run is found by these values.
struct run_facts {
  std::uint8_t state = 0;                     // It is 0 if there is no run.
  std::int64_t started_at = 0, ended_at = 0;  // An open run has the end 0.
  std::map<std::string, std::string> attributes{};

  friend bool operator==(const run_facts&, const run_facts&) = default;
};

[[nodiscard]] run_facts facts_of_run(std::span<const std::byte> record);
[[nodiscard]] bool has_run_ended(std::span<const std::byte> record);
// Returns 0 if there is no run.
[[nodiscard]] std::int64_t start_time_of_run(std::span<const std::byte> record);
// Returns the trace context of the start of an open run, or nullopt if it has none.
[[nodiscard]] std::optional<trace_context> trace_of_run(std::span<const std::byte> record);
[[nodiscard]] bool has_lost_steps(std::span<const std::byte> record);
// Returns true if the run has failed, and nobody has asked for its result.
[[nodiscard]] bool has_failed_unheard(std::span<const std::byte> record);
// Returns true if both records have the same values in all indexes of a workflow.
[[nodiscard]] bool are_indexed_alike(std::span<const std::byte> one, std::span<const std::byte> other);
// Writes nothing if the entry is up to date.
void update_run_index(const run_facts& run, actor_entries& entries);

}  // namespace posthorn
