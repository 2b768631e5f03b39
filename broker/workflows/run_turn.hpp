// One turn of a workflow's run. It passes a message to the run's execution, carries out the steps that the code
// starts, and records them. A failed or cancelled run is compensated from its history alone, without its code.
//
//   none --start--> running --the code returns--> completed
//                   running --the code fails, or cancel--> compensating --> failed or cancelled
//                   failed --retry--> running
//
// The execution stays in the actor's memory between turns. It is taken out of there while a turn uses it, and
// rebuilt from the history if it is missing or does not fit the record.
//
// Threads   the handler's.
// Errors    `turn_error` fails the turn, and `run_stopped` keeps its message.
#pragma once

#include "broker/workflows/execution.hpp"
#include "broker/workflows/run_history.hpp"

#include <chrono>
#include <memory>
#include <string>

namespace posthorn::workflows {

struct workflow_definition {
  std::uint64_t input_type = 0;
  execution::body code{};
  std::chrono::milliseconds retention = std::chrono::days{7};
};

class run_turn {
public:
  static constexpr std::size_t callers_max = 100, signals_max = 10'000;

  run_turn(raw_turn& turn, const workflow_definition& workflow)
      : turn_{turn}, workflow_{workflow}, history_{turn} {}

  // Each turn calls one of these.
  void on_start(value input);
  void on_signal(value signal);
  // A reply to a step, or its reminder.
  void on_reply();
  void on_cancel(const std::string& reason);
  void on_retry();

  // Returns why the run has stopped, or an empty text.
  [[nodiscard]] static std::string stop_reason(const raw_turn& turn);

private:
  struct kept_execution;

  template <class Work>
  void with_execution(const Work& work);
  void begin_history(value_ptr input);
  void advance(execution& code);
  void carry_out(const history_entry& entry);
  void start_step(std::uint32_t number, const step_spec& spec);
  void end_step(std::uint32_t number, const step_spec& spec, step_end how);
  [[nodiscard]] step_outcome outcome_of_reply(const step_spec& spec) const;
  void withdraw_open_steps(const std::vector<history_entry>& entries);
  void fail(const std::string& why);
  void compensate_next();
  void end(run_state how);
  void tell(const reply_address& caller, raw_turn::reply_way way);
  void refuse(const std::string& why);
  [[nodiscard]] std::string correlation_of(std::uint32_t step) const;
  [[nodiscard]] std::string receiver_of(const step_spec& spec) const;

  raw_turn& turn_;
  const workflow_definition& workflow_;
  run_history history_;
  run_record& run_ = history_.record;
};

}  // namespace posthorn::workflows
