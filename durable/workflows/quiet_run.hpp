// Tells the first thing that a message does to a run, before its turn. The run can thus ask its worker, or start an attempt,
// when it admits the message, and needs only the turn that applies the answer.
//
// A run is *quiet* if its code is in memory and waits, and nothing counts before the message: no kept signal or update, no
// deadline, and no closing, unsent or held step. In any other run, only a turn can tell.
//
// This value writes nothing. The turn makes each event again, and takes an answer only if that is for the same event.
//
// Ownership   lives while the run admits one message.
// Threads     the handler's. Times are dates in milliseconds.
#pragma once

#include "durable/workflows/run_clock.hpp"
#include "durable/workflows/run_code.hpp"
#include "durable/workflows/run_history.hpp"
#include "durable/workflows/step_id.hpp"

namespace posthorn::workflows {

class quiet_run {
public:
  // `state` and `memory` are those of the run's actor. Returns nullopt if the run is not quiet.
  [[nodiscard]] static std::optional<quiet_run> of(std::span<const std::byte> state,
                                                   const std::shared_ptr<void>& memory,
                                                   const run_clock& clock);

  [[nodiscard]] const run_record& record() const noexcept { return run_; }
  [[nodiscard]] const run_code& code() const noexcept { return code_; }
  // Returns null unless the id is that of an open step.
  [[nodiscard]] const step_spec* find_open(const step_id& id) const;

  // These two return nullopt if the message gives the code no event.
  [[nodiscard]] std::optional<history_entry> event_of_reply(const actor_kind& kind, const envelope& reply,
                                                            const step_id& id) const;
  [[nodiscard]] std::optional<history_entry> event_of_message(step_kind read_by, value message) const;
  [[nodiscard]] history_entry event_of_result(std::uint32_t step, value_ptr result) const;

private:
  quiet_run(run_record run, run_code& code, std::int64_t now, std::int64_t arrival)
      : run_{std::move(run)}, code_{code}, now_{now}, arrival_{arrival} {}

  run_record run_;
  run_code& code_;
  std::int64_t now_, arrival_;
};

}  // namespace posthorn::workflows
