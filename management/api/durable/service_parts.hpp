// Collects from all nodes what only they know about services: workers, programs, open runs and failures.
//
// Threads   the HTTP server's.
#pragma once

#include "access/service_manifest.hpp"
#include "management/api/core/call.hpp"
#include "management/views/service_view.hpp"

#include <boost/json/array.hpp>
#include <boost/json/object.hpp>

#include <functional>
#include <set>
#include <string>

namespace posthorn::http {

struct service_parts {
  boost::json::array workers, backlog, program_kinds;
  // The nodes send these three only if the path names a service.
  boost::json::array open_runs, failing;
  std::set<std::string> current_releases;
  std::string gap;  // says why the part of a node is missing; empty if none is
  bool has_silent_node = false;
};

// A node that does not answer causes a warning.
void answer_with_service_parts(const call& asked, const responder& answer,
                               std::function<response(const service_parts&)> make);

// Returns the workflows of all stored releases.
[[nodiscard]] std::set<std::string> workflows_of(const stored_service& service);
[[nodiscard]] boost::json::object failure_as_json(const actor_failure& failure, bool with_stack);

}  // namespace posthorn::http
