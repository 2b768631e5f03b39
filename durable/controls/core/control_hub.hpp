// Runs the control calls of a node, and gives their operations a way to the catalog and to actors.
//
// Ownership   `controls_of(node)`. It has no mailbox and no timer until it is used.
// Threads     any. No function blocks, and a completion may be called before its function returns.
#pragma once

#include "durable/controls/core/builtin_feature.hpp"

#include <chrono>

namespace posthorn::control {

class definition_follower;
class open_requests;

class control_hub {
public:
  // Gets the stored value or null, and returns the next one, or nullopt to delete it. It runs in the catalog's actor, perhaps
  // several times, and may throw `call_failure`.
  using editor = std::function<std::optional<boost::json::object>(const boost::json::object* present)>;
  static constexpr std::chrono::seconds usual_timeout{15};

  explicit control_hub(node_context& node);
  ~control_hub();
  control_hub(const control_hub&) = delete;
  control_hub& operator=(const control_hub&) = delete;

  void run(const control_call& call, const completion& done);

  // Sends a request to any actor, without a check of permissions. The request is repeated until a reply other than
  // `requests::pending_type` arrives, so it needs a key unless it is idempotent.
  void ask(const builtin_request& request, completion done, std::chrono::milliseconds within = usual_timeout);
  // Adds a built-in kind to all nodes, unless it is in use. `edit` does this too.
  void use_kind(std::string_view kind, completion done);
  // Completes with {"created": BOOL} when the change is durable, and the actor "KIND/NAME" has applied it.
  void edit(std::string_view kind, const std::string& name, editor change, completion done);

  // The registry calls the rest.

  // Makes the actors that this node leads read their changed definitions. Returns false if it has to be called again.
  [[nodiscard]] bool follow_definitions();
  void stop();

private:
  node_context& node_;
  std::shared_ptr<open_requests> requests_;
  std::shared_ptr<definition_follower> follower_;
};

}  // namespace posthorn::control
