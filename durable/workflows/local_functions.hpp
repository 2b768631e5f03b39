// Runs the functions of a run whose code is in the node's program. run_attempts.cpp applies the decisions about their attempts,
// as it does for a worker.
//
// Threads   the actor's. The functions run on the threads of their workflow.
#pragma once

#include "durable/calls/attempt.hpp"
#include "durable/workflows/function_host.hpp"

namespace posthorn {
struct running_call;
}

namespace posthorn::workflows {

struct workflow_definition;

// Returns the host of the turn's actor, which lives as long as its handler.
[[nodiscard]] function_host& local_functions_of(raw_turn& turn, const workflow_definition& workflow);

// Lets Posthorn's own tests run the attempts of a test node in virtual time. Without one, they run inside their turns.
class simulated_threads : public calls::carrier {
public:
  // `run` runs the attempt, and `wake` has to follow each report.
  virtual void start(std::shared_ptr<running_call> call, std::function<calls::attempt_end()> run,
                     std::function<void()> wake) = 0;
};
inline std::unique_ptr<simulated_threads> (*make_simulated_threads)(node_context& node) = nullptr;

}  // namespace posthorn::workflows
