// The part of a run's turn that replies to those who wait for the run's result, or for the answer to an update.
//
// 1. A caller leaves the record with its last reply. The parent of a completed run may get an early one before that.
// 2. A run that ends answers every update whose caller waits.
//
// Ownership   lives as long as its turn.
// Threads     the handler's.
#pragma once

#include "durable/workflows/run_part.hpp"

namespace posthorn::workflows {

class run_callers : run_part {
public:
  explicit run_callers(const run_part& shared) : run_part{shared} {}

  // Returns false after a refusal.
  [[nodiscard]] bool add_caller();
  void note_joiner();
  // A run that has only joined this one cannot cancel it. Returns true if `from` is such a run, whose step then ends.
  [[nodiscard]] bool release_joiner(std::string_view from, std::string_view correlation);
  void tell_callers();
  void tell(const reply_address& caller, raw_turn::reply_way how);

  void send_answer(const step_spec& answer);
  void fail_unanswered(std::string_view event);
  void fail_updates();

  void reply_json(std::string_view text);
  // Refuses the message, or dead-letters it if nobody waits for a reply.
  void decline(const std::string& why);
  // Returns true if it has refused the request.
  [[nodiscard]] bool refuse_if_missing();

private:
  static constexpr std::size_t callers_max = 100;

  // The code passes the errors of its steps on as text, so this looks for their texts in a reason.
  [[nodiscard]] requests::exception_mark find_exception(std::string_view reason) const;
  void reply_with(const reply_address& caller, const value_ptr& result, raw_turn::reply_way way);
};

}  // namespace posthorn::workflows
