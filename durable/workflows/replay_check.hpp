// Replays an exported history against the code of a workflow. It needs no node, and sends nothing.
//
// Threads   the caller's, on which the code runs.
#pragma once

#include "durable/workflows/export_format.hpp"

#include <map>
#include <string>
#include <vector>

namespace posthorn::workflows {

struct workflow_definition;

struct replay_verdict {
  std::string stop_reason{};                        // empty if the run would go on
  std::map<std::string, std::uint32_t> versions{};  // the number that the run has for each guard
  std::vector<std::string> warnings{};
};

// Fails if a value in the history is not safe to read.
[[nodiscard]] result<replay_verdict> check_replay(const workflow_definition& workflow, exported_run run);

}  // namespace posthorn::workflows
