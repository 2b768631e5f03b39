// Checks that a worker's user may write to the targets of a result's effects and entries
// (docs/operating/access.md).
//
// Threads   its connection's. It is valid for one event.
#pragma once

#include "durable/workers/protocol/item.hpp"
#include "gateway/core/broker_session.hpp"

namespace posthorn::worker_gateway {

[[nodiscard]] refusal missing_right(std::string_view right, std::string_view name, std::string_view user);
// Returns true if the user has write on this name, or on "KIND/" if workers run the kind.
[[nodiscard]] bool may_send_to_actor(const gateway::client_permissions& may, node_context& node,
                                     std::string_view name);

class effect_rights {
public:
  effect_rights(gateway::broker_session& session, node_context& node, const service_manifest& served)
      : session_{session}, node_{node}, served_{served} {}

  // If a right is missing, the turn fails or the run stops, with a reason that names the right.
  void enforce(workers::item& given) const;

private:
  using answer = std::optional<refusal>;

  [[nodiscard]] answer check_result(const workers::fields& given) const;
  [[nodiscard]] answer check_effect(const workers::fields& effect) const;
  [[nodiscard]] answer check_entry(const workers::fields& entry) const;
  [[nodiscard]] answer check_send(std::string_view to) const;
  [[nodiscard]] answer check_activity(std::string_view name) const;
  [[nodiscard]] answer check_child(std::string_view name) const;
  [[nodiscard]] answer check_reply(std::string_view to, std::string_view correlation) const;
  [[nodiscard]] answer check_publish(std::string_view exchange, std::string_view key) const;

  gateway::broker_session& session_;
  node_context& node_;
  const service_manifest& served_;
};

}  // namespace posthorn::worker_gateway
