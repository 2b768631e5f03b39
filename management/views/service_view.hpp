// One node's part of a service, as the management API shows it.
//
// Threads   plain values.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

namespace posthorn::http {

// A kind of a service that runs in the node's own program.
struct program_kind {
  std::string name, service;
  std::uint32_t release = 0;
  std::uint64_t shards_led = 0;
};

// The last failure of an actor that retries a message, of a run that has stopped, or of a step.
struct actor_failure {
  std::string actor, reason, stack;
  std::int64_t since = 0;         // milliseconds since 1970
  std::string state{};            // "failing", "stopped" or "step_failed"
  std::uint64_t actor_count = 1;  // includes the others of its kind with the same reason
};

// The runs of one workflow that still need their code.
struct open_runs_count {
  std::vector<std::uint64_t> groups{};  // the Raft groups that were read
  std::map<std::string, std::uint64_t> by_release{};
  std::int64_t age = 0;  // milliseconds since the count began
};

}  // namespace posthorn::http
