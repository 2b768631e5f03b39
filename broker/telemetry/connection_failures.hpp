// Reports connections that were closed because the node's own code threw an exception while it served them.
//
// Threads   any.
#pragma once

#include "base/readable_text.hpp"
#include "broker/node_context.hpp"

#include <caf/actor_system.hpp>
#include <caf/telemetry/metric_registry.hpp>

#include <string>

namespace posthorn {

// The first call registers the counter.
inline caf::telemetry::int_counter* connection_failure_counter(caf::actor_system& system) {
  return system.metrics().counter_singleton(
      "posthorn", "connection-failures",
      "Internal errors that closed a connection, or that the cluster's thread has contained.", "1", true);
}

// `which` names the connection, as in "connection 10.0.0.1:50000".
[[nodiscard]] inline std::string connection_failure_line(const std::string& which, const std::string& what) {
  return which + " closed after an internal error: " + one_line(what);
}

// Counts the failure, and logs it unless the log has had too many failures in this second.
inline void report_contained_exception(node_context& node, const std::string& line) {
  connection_failure_counter(node.system)->inc();
  const auto omitted = node.failures.take(node.now());
  if (!omitted) return;
  node.log(
      node_context::severity::error,
      line + (*omitted == 0 ? "" : " (" + std::to_string(*omitted) + " earlier failures were not logged)"));
}

inline void report_connection_failure(node_context& node, const std::string& which, const std::string& what) {
  report_contained_exception(node, connection_failure_line(which, what));
}

}  // namespace posthorn
