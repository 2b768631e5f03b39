// Decides which calls of clients pass an alarm, and gives a call its deadline (docs/services/overload.md). The SDK gateway, the
// HTTP API and the program's client share these rules.
//
// Threads   any.
#pragma once

#include "base/readable_text.hpp"
#include "broker/broker.hpp"
#include "broker/interfaces/actor_directory.hpp"
#include "broker/interfaces/actor_names.hpp"
#include "broker/interfaces/requests.hpp"
#include "broker/limits/quota_registry.hpp"
#include "broker/queues/vhost.hpp"
#include "durable/kinds/kind_table.hpp"
#include "mailbox/message/carbon_copies.hpp"
#include "mailbox/message/with_header.hpp"

#include <algorithm>
#include <array>
#include <cstdint>
#include <string_view>

namespace posthorn {

// The feature of the worker protocol for the field `deadline` of a request.
inline constexpr std::string_view deadlines_feature = "deadlines";

// The alarms that a message passes.
enum class alarm_passage : std::uint8_t {
  none,
  memory,  // It is stored, but it reads a result or ends work.
  any,     // It is not stored.
};

// `alarm` is the reason from `resource_alarms`, which names each resource that is low.
[[nodiscard]] inline bool passes_alarm(std::string_view alarm, alarm_passage message) noexcept {
  return message == alarm_passage::any ||
         (message == alarm_passage::memory && alarm.find(to_string(resource::disk)) == alarm.npos);
}

[[nodiscard]] inline bool names_plain_queue(const topology& where, std::string_view name) {
  const auto* const queue = where.find_queue(name);
  return queue != nullptr && !(*queue)->of_actor;
}

// This is for a message by the default exchange.
[[nodiscard]] inline alarm_passage alarm_passage_of(const node_context& node, const topology& where,
                                                    std::string_view to, std::string_view type) {
  constexpr std::array run_commands{requests::join_type,  requests::cancel_type, requests::terminate_type,
                                    requests::retry_type, requests::skip_type,   requests::reset_type};
  if (names_plain_queue(where, to) || is_name_of_router(to)) return alarm_passage::none;
  // Another member may run a kind that this program lacks.
  const auto kind = kinds_of(node).find_kind(kind_in_name(to));
  const bool may_be_run = !kind || kind->is_workflow;
  if ((kind && kind->is_query(type)) || (may_be_run && requests::is_run_query(type)))
    return alarm_passage::any;
  // Only an actor in workers answers a poll outside of its mailbox.
  if (type == requests::poll_type)
    return kind && kind->make_remote != nullptr ? alarm_passage::any : alarm_passage::memory;
  return may_be_run && std::ranges::count(run_commands, type) != 0 ? alarm_passage::memory
                                                                   : alarm_passage::none;
}

[[nodiscard]] inline alarm_passage alarm_passage_of(const node_context& node, const topology& where,
                                                    const envelope& message) {
  if (!message.exchange().empty() || !copy_keys(message.properties()).empty()) return alarm_passage::none;
  return alarm_passage_of(node, where, message.routing_key(),
                          text_property(message.properties(), property::type).value_or(""));
}

// Returns true if there is an alarm, the message passes it, and no quota blocks the message. It passes at least the
// alarms of `passage_min`.
[[nodiscard]] inline bool overtakes_alarm(broker& running, vhost_port& vhost, const envelope& message,
                                          alarm_passage passage_min = alarm_passage::none) {
  auto& node = running.context();
  const auto alarm = running.alarms().reason();
  if (alarm.empty() ||
      !passes_alarm(alarm, std::max(passage_min, alarm_passage_of(node, *vhost.snapshot(), message))))
    return false;
  return !node.quotas->is_in_use() ||
         !node.quotas->admit(*vhost.account, nullptr, 0, quota_registry::time{actor_status::now()});
}

// Returns why the request gets no turn of an actor, or an empty string. Routing reports a receiver that does not exist.
[[nodiscard]] inline std::string_view why_without_turn(const node_context& node, const topology& where,
                                                       const envelope& request) {
  const auto to = request.routing_key();
  if (names_plain_queue(where, to)) return "is a queue";
  if (is_name_of_router(to)) return "is a router";
  const auto kind = kinds_of(node).find_kind(kind_in_name(to));
  if (!kind) return {};
  if (kind->is_workflow) return "is the run of a workflow";
  if (kind->is_activity()) return "is an activity";
  return kind->is_query(text_property(request.properties(), property::type).value_or("")) ? "gets a query"
                                                                                          : "";
}

// Returns a copy of the request that its actor drops unless it begins before the date. It refuses a request that
// cannot have a deadline, unless the deadline is only the default of its client.
[[nodiscard]] inline result<envelope_ptr> with_deadline(const node_context& node, const topology& where,
                                                        const envelope_ptr& request, std::int64_t date,
                                                        bool is_default = false) {
  const auto to = request->routing_key();
  if (const auto why = why_without_turn(node, where, *request); !why.empty()) {
    if (is_default) return request;
    return refused("a deadline applies only to a call that gets a turn of an actor, but " + in_quotes(to) +
                   ' ' + std::string{why} + ": make the call without a deadline");
  }
  if (!kinds_of(node).find_kind(kind_in_name(to)) && node.durable->knows(to))
    return refused("a deadline requires that this node runs the kind of " + in_quotes(to) +
                   ": call a node that does");
  auto out = with_header(request, requests::begin_by_header, field_value::of_long(date));
  if (out == request) return refused("the properties of the message are too large for a deadline");
  return out;
}

}  // namespace posthorn
