// Checks the steps of a run after a loss of data. It sends a lost request again if that is safe, and lists the step
// otherwise. It needs only the history, and never the run's code.
#pragma once

#include "durable/turns/wait_checks.hpp"

#include <memory>
#include <string_view>

namespace posthorn::workflows {

// A run with a listed step has this value in `requests::run_problem_index`.
inline constexpr std::string_view reply_lost = "reply_lost";

[[nodiscard]] std::shared_ptr<const wait_checker> make_run_waits();

}  // namespace posthorn::workflows
