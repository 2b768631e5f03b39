// Makes the events that the code of a run gets. Admission and the turn both use these, and so make the same event.
//
// Threads   any. Times are dates in milliseconds.
#pragma once

#include "durable/workflows/run_history.hpp"

namespace posthorn::workflows {

// Throws `unreadable_message` if the run's worker could not get the value.
void check_size(const actor_kind& kind, const value& message);
[[nodiscard]] step_outcome outcome_of_reply(const actor_kind& kind, const envelope& reply,
                                            const step_spec& spec);
[[nodiscard]] step_outcome outcome_at_deadline(const step_spec& spec);

// Chooses the step that gets a message, from those that wait for its type. They come in the order of their numbers.
struct message_reader {
  std::uint32_t step = 0, rank = 0;

  void consider(std::uint32_t number, const step_spec& spec) noexcept {
    if (step != 0 && spec.rank <= rank) return;
    step = number;
    rank = spec.rank;
  }
};

// `user` is the text of the user who has started the run, or empty.
[[nodiscard]] history_entry begin_event(value_ptr input, std::string_view user, std::int64_t at);
// `since` is 0 if the event counts from `at`.
[[nodiscard]] history_entry end_event(const run_record& run, std::uint32_t step, step_outcome how,
                                      std::int64_t at, std::int64_t since);

}  // namespace posthorn::workflows
