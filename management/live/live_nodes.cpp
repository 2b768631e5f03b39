#include "management/live/live_nodes.hpp"

#include "broker/telemetry/node_totals.hpp"

#include <cmath>
#include <cstddef>
#include <utility>

namespace posthorn::http {
namespace {

// A survey has these.
boost::json::object traffic_as_json(const node_summary& totals) {
  const auto rate = [&totals](auto... which) {
    return std::round((totals.passed[static_cast<std::size_t>(which)].rate + ...) * 10) / 10;
  };
  using enum node_total;
  boost::json::object out;
  out["in"] = rate(publish);
  out["out"] = rate(deliver, deliver_no_ack, get, get_no_ack);
  out["waiting"] = totals.messages_ready - totals.stream_messages;
  out["waiting_in_classic"] = totals.classic_messages;
  out["consumers"] = totals.consumers;
  out["connections"] = totals.connections;
  out["uptime_ms"] = totals.uptime_ms;
  return out;
}

}  // namespace

std::vector<member_summary> members_or_self(const node_parts& node) {
  if (const auto* const cluster = if_member(node.cluster)) return cluster->summary().members;
  std::vector<member_summary> out(1);
  out.front().name = node.broker.node_name();
  out.front().is_self = out.front().is_running = true;
  return out;
}

boost::json::object own_health_as_json(const broker_view& broker, const live_health& now) {
  const auto totals = broker.overview(nullptr);
  auto out = traffic_as_json(totals);
  out["turns"] = now.durable.turns;
  out["failed_turns"] = now.durable.failed_turns;
  out["runs_started"] = now.durable.runs_started;
  out["runs_completed"] = now.durable.runs_completed;
  out["runs_failed"] = now.durable.runs_failed;
  out["syncs"] = now.syncs;
  out["sync_time_us"] = static_cast<std::int64_t>(now.sync_time_us);
  out["memory_bytes"] = now.memory;
  out["memory_limit_bytes"] = totals.memory_limit;
  out["store_bytes"] = totals.store_used;
  out["disk_free_bytes"] = totals.disk_free;
  out["disk_free_limit_bytes"] = totals.disk_free_min;
  return out;
}

std::optional<boost::json::object> health_of_nodes(const node_parts& node, const live_health& own,
                                                   const live_subscription& want, const std::string& user,
                                                   peer_readings& peers) {
  boost::json::object out;
  bool is_complete = true;
  for (const auto& one : members_or_self(node)) {
    if (!want.selects(one.name)) continue;
    boost::json::object its;
    if (one.is_self) {
      its = own_health_as_json(node.broker, own);
    } else if (auto told = peers.latest(*node.cluster, one, user, "/api/health/now", "local=1"); !told) {
      is_complete = false;
    } else if (told->is_object()) {
      its = std::move(told->get_object());
    } else if (one.report) {
      its = traffic_as_json(one.report->totals);
    }
    its["running"] = one.is_running;
    out[one.name] = std::move(its);
  }
  if (!is_complete) return std::nullopt;
  return out;
}

}  // namespace posthorn::http
