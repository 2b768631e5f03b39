// What the parts of a run's turn share: the turn, the run's history and steps, and its code. run_turn.hpp lists the parts.
//
// Ownership   lives as long as its turn.
// Threads     the handler's.
#pragma once

#include "durable/workflows/execution.hpp"
#include "durable/workflows/run_history.hpp"
#include "durable/workflows/run_host.hpp"
#include "durable/workflows/run_steps.hpp"

namespace posthorn::workflows {

struct workflow_definition {
  static constexpr std::chrono::milliseconds default_retention = std::chrono::days{7};

  std::uint64_t input_type = 0;
  execution::body code{};
  std::chrono::milliseconds retention = default_retention;
  id_reuse reuse = id_reuse::refuse;
  revision_map revisions{};
};

// A run has this in its actor's memory between turns. A turn that fails may have changed it, so it counts only if it fits
// the record.
struct kept_execution {
  std::unique_ptr<run_code> code;  // is null while a turn uses it
  std::uint64_t nonce = 0;
  std::uint32_t entry_count = 0;
  std::string stop_reason;
  std::int64_t first_deadline = 0;  // no open step has an earlier one

  [[nodiscard]] static kept_execution* in(const std::shared_ptr<void>& memory) noexcept {
    return static_cast<kept_execution*>(memory.get());
  }
  [[nodiscard]] bool fits(const run_record& run) const noexcept {
    return code && nonce == run.nonce && entry_count == run.entry_count;
  }
};

// Returns why the run has stopped, or an empty text.
[[nodiscard]] std::string stop_reason(const raw_turn& turn);
// Makes the run count as stopped, without a replay.
void set_stop_reason(raw_turn& turn, const std::string& reason);
// Throws `run_stopped` if the code has crashed the node on the turn's message.
[[nodiscard]] std::unique_ptr<execution> make_execution(const raw_turn& turn,
                                                        const workflow_definition& workflow);

class run_part {
public:
  // A host takes the place of the workflow's code.
  run_part(raw_turn& turn, const workflow_definition& workflow, run_host* host, run_history& history,
           run_steps& steps)
      : turn_{turn}, workflow_{workflow}, host_{host}, history_{history}, steps_{steps} {}

protected:
  // Its step is 0. It starts the code after a delay or a continuation, and forgets a run that has ended.
  static constexpr std::string_view run_reminder = "run";

  // A turn that waits leaves no trace, and must ask no further question.
  [[nodiscard]] bool is_waiting() const noexcept { return turn_.waits() != turn_wait::none; }
  [[nodiscard]] std::int64_t event_time() const {
    return host_ != nullptr ? host_->event_time() : turn_.now();
  }
  [[nodiscard]] bool is_in_cpp_worker() const {
    return host_ != nullptr && !turn_.context().kind.reads_only_json();
  }
  [[nodiscard]] bool has_defect(std::string_view name) const;
  // For code in the node, it is null until `use_local_functions`.
  [[nodiscard]] function_host* functions() const;
  void use_local_functions();
  [[nodiscard]] std::unique_ptr<run_code> make_code(bool is_probe) const;
  [[noreturn]] void stop_without_code(const std::string& why);
  // The run needs no answer from its code any more.
  void leave_code();
  void wake_later();
  // Without a seed, the steps get new idempotency keys.
  void begin_history(value_ptr input, std::uint64_t key_seed = 0);
  void refuse(const std::string& why) { turn_.reply_error(why); }

  raw_turn& turn_;
  const workflow_definition& workflow_;
  run_host* const host_;
  run_history& history_;
  run_record& run_ = history_.record;
  run_steps& steps_;
};

}  // namespace posthorn::workflows
