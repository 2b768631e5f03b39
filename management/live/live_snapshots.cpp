#include "management/live/live_snapshots.hpp"

#include "base/json_text.hpp"
#include "base/readable_text.hpp"
#include "management/api/core/internal_access.hpp"
#include "management/api/durable/durable_overview.hpp"
#include "management/live/live_json.hpp"
#include "management/live/live_nodes.hpp"
#include "management/views/cluster_view.hpp"

#include <boost/json/array.hpp>
#include <boost/json/object.hpp>

#include <algorithm>
#include <array>
#include <optional>
#include <utility>

namespace posthorn::http {
namespace {

namespace json = boost::json;

constexpr std::int64_t clients_interval = 950, clients_age_max = 5000;

// Those that stop or endanger work are bad; others are being tried again.
std::string_view severity_of(std::string_view code) {
  constexpr std::array<std::string_view, 12> bad{"stalled",   "disk_hangs", "no_majority", "no_leader",
                                                 "node_down", "journal",    "memory",      "disk",
                                                 "damaged",   "given_up",   "unable",      "no_worker"};
  return std::find(bad.begin(), bad.end(), code) == bad.end() ? "trying" : "bad";
}

}  // namespace

void live_snapshots::begin(std::int64_t now, const std::set<std::string>& changed, bool some_missed) {
  now_ = now;
  pictures_.clear();
  peers_.begin(now);
  if (are_clients_known_ && is_due(clients_asked_at_, clients_age_max)) {
    clients_ = {};
    are_clients_known_ = false;
  }
  supervision_.begin(now, changed, some_missed);
}

void live_snapshots::on_clients(std::vector<client_report> all) {
  clients_ = std::move(all);
  are_clients_known_ = true;
}

live_snapshots::outcome live_snapshots::picture_of(const live_subscription& want, const live_viewer& viewer) {
  // Two tokens of one name can have different rights, so external users share no snapshots.
  if (!uses_registry(viewer.external.get())) return make(want, viewer);
  const auto key = viewer.who->name + '\n' + want.key();
  if (const auto found = pictures_.find(key); found != pictures_.end()) return found->second;
  return pictures_.emplace(key, make(want, viewer)).first->second;
}

live_snapshots::outcome live_snapshots::make(const live_subscription& want, const live_viewer& viewer) {
  const bool is_of_operators = want.what == live_subject::health || want.what == live_subject::tree ||
                               want.what == live_subject::failures || want.what == live_subject::actor ||
                               want.what == live_subject::kinds;
  if (is_of_operators && !viewer.who->may_monitor())
    return live_fault{want.id, 403, "not allowed: the user has not been given the tag monitoring"};
  if (!viewer.who->may_administer() && is_internal_path(want.path))
    return live_fault{want.id, 403, std::string{internal_access_refused}};
  if (want.vhost && (!viewer.access->find_vhost(*want.vhost) || !viewer.sees_vhost(*want.vhost)))
    return live_fault{want.id, 404, "no virtual host " + *want.vhost};
  if (!want.node.empty()) {
    const auto members = members_or_self(node_);
    if (std::none_of(members.begin(), members.end(), [&](const auto& one) { return want.selects(one.name); }))
      return live_fault{want.id, 404, "there is no node " + in_quotes(want.node.substr(0, 64))};
  }
  const bool needs_survey = want.what == live_subject::queues || want.what == live_subject::streams ||
                            (want.what == live_subject::exchanges && !want.node.empty());
  if (auto* const cluster = if_member(node_.cluster);
      cluster != nullptr && !cluster->keep_fresh() && needs_survey)
    return made{};
  switch (want.what) {
    case live_subject::health: return health(want, viewer);
    case live_subject::tree:
    case live_subject::failures:
    case live_subject::actor: return supervision_.snapshot_of(want);
    case live_subject::queues: return queue_table(node_, want, viewer);
    case live_subject::streams: return stream_table(node_, want, viewer, peers_);
    case live_subject::exchanges: return exchange_table(node_, want, viewer);
    case live_subject::connections: return connections(want, viewer);
    case live_subject::kinds: return kind_table(node_, want, viewer);
    case live_subject::cluster: break;
  }
  return live_fault{want.id, 501, "this node does not have this view yet"};
}

// --- health -------------------------------------------------------------------------------------------------------

live_snapshots::made live_snapshots::health(const live_subscription& want, const live_viewer& viewer) {
  const auto now = live_.health();
  json::object row;
  if (!want.node.empty()) {
    auto nodes = health_of_nodes(node_, now, want, viewer.polling_user(), peers_);
    if (!nodes) return nullptr;
    row["nodes"] = std::move(*nodes);
    row["activities"] = activities_as_json(node_);
  }
  if (const auto syncs = now.syncs - before_.syncs; syncs > 0 && now.syncs >= before_.syncs)
    sync_us_ = (now.sync_time_us - before_.sync_time_us) / static_cast<double>(syncs);
  before_ = now;
  json::array problems;
  for (const auto& one : node_.broker.list_problems()) {
    json::object problem;
    problem["code"] = json_of_text(one.code);
    problem["severity"] = json_of_text(severity_of(one.code));
    problem["path"] = json_of_text(one.path);
    problem["reason"] = json_of_text(one.reason);
    problem["remedy"] = json_of_text(one.remedy);
    if (!one.vhost.empty()) problem["vhost"] = json_of_text(one.vhost);
    if (!one.node.empty()) problem["node"] = json_of_text(one.node);
    problem["count"] = one.count;
    problem["since"] = time_or_null(one.since);
    problems.push_back(std::move(problem));
  }
  row["problems"] = std::move(problems);
  row["published"] = now.published;
  row["confirmed"] = now.confirmed;
  row["delivered"] = now.delivered;
  row["acknowledged"] = now.acknowledged;
  row["ready"] = now.ready;
  row["queues"] = now.queues;
  row["sync_us"] = static_cast<std::int64_t>(sync_us_);
  row["memory_bytes"] = now.memory;
  row["memory_limit_bytes"] = now.memory_limit;
  row["disk_free_bytes"] = now.disk_free;
  auto out = std::make_shared<live_snapshot>();
  out->is_object = true;
  out->rows.push_back({"", json_text(row)});
  return out;
}

// --- connections --------------------------------------------------------------------------------------------------

live_snapshots::outcome live_snapshots::connections(const live_subscription& want,
                                                    const live_viewer& viewer) {
  if (is_due(clients_asked_at_, clients_interval)) {
    clients_asked_at_ = now_;
    ask_clients_();
  }
  if (!are_clients_known_) return made{};
  return connection_table(node_, want, viewer, clients_);
}

}  // namespace posthorn::http
