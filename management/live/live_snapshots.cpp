#include "management/live/live_snapshots.hpp"

#include "base/json_text.hpp"
#include "base/readable_text.hpp"
#include "management/api/client_totals.hpp"
#include "management/api/durable_json.hpp"
#include "management/live/live_json.hpp"
#include "management/views/cluster_view.hpp"
#include "management/views/topology_view.hpp"

#include <boost/json/array.hpp>
#include <boost/json/object.hpp>

#include <algorithm>
#include <array>
#include <cctype>
#include <optional>
#include <utility>

namespace posthorn::http {
namespace {

namespace json = boost::json;

constexpr std::int64_t clients_interval = 950;

// The letters of ASCII, in any case.
bool has_part(std::string_view text, std::string_view part) {
  const auto lower = [](char c) { return std::tolower(static_cast<unsigned char>(c)); };
  return std::search(text.begin(), text.end(), part.begin(), part.end(),
                     [&](char a, char b) { return lower(a) == lower(b); }) != text.end();
}

// "1 read, 2 write, 4 configure".
int rights_of(const live_viewer& viewer, const std::string& vhost, const std::string& name) {
  const auto given = viewer.access->users().permissions(viewer.who->name, vhost);
  return (given->allows(permission::read, name) ? 1 : 0) | (given->allows(permission::write, name) ? 2 : 0) |
         (given->allows(permission::configure, name) ? 4 : 0);
}

bool sees_vhost(const live_viewer& viewer, std::string_view vhost) {
  return viewer.who->may_monitor() || viewer.access->users().permissions(viewer.who->name, vhost)->may_open();
}

// The name alone, where all are of one virtual host; a '/' in a name cannot stand for another one there.
std::string row_key(const live_subscription& want, const std::string& vhost, const std::string& name) {
  return want.vhost ? name : vhost + '/' + name;
}

// Those that stop or endanger work are bad; others are being tried again.
std::string_view severity_of(std::string_view code) {
  constexpr std::array<std::string_view, 9> bad{"no_majority", "no_leader", "node_down", "journal", "memory",
                                                "disk",        "damaged",   "given_up",  "unable"};
  return std::find(bad.begin(), bad.end(), code) == bad.end() ? "trying" : "bad";
}

// Returns the name that a column of the page has in lists of queues, or an empty text.
std::string_view queue_field_of(std::string_view column) {
  constexpr std::array<std::pair<std::string_view, std::string_view>, 9> all{{
      {"name", "name"},
      {"ready", "messages_ready"},
      {"unacknowledged", "messages_unacknowledged"},
      {"messages", "messages"},
      {"in", "message_stats.publish_details.rate"},
      {"out", "message_stats.deliver_get_details.rate"},
      {"acknowledged", "message_stats.ack_details.rate"},
      {"consumers", "consumers"},
      {"bytes", "message_bytes"},
  }};
  for (const auto& [name, field] : all) {
    if (name == column) return field;
  }
  return {};
}

json::object live_row_of(const queue_summary& queue, const live_viewer& viewer) {
  const auto count = [&](std::size_t which) { return queue.passed[which].value; };
  const auto rate = [&](std::size_t which) { return queue.passed[which].rate; };
  json::object out;
  out["vhost"] = json_of_text(queue.vhost);
  out["name"] = json_of_text(queue.name);
  out["type"] = json_of_text(queue.type);
  out["state"] = json_of_text(queue.state);
  out["node"] = json_of_text(queue.node);
  if (queue.group != 0) out["group"] = queue.group;
  out["durable"] = queue.durable;
  out["exclusive"] = queue.exclusive;
  out["ready"] = queue.messages_ready;
  out["unacknowledged"] = queue.messages_unacknowledged;
  out["delayed"] = queue.messages_delayed;
  out["published"] = count(0);
  out["delivered"] = count(1) + count(2) + count(3) + count(4);
  out["acknowledged"] = count(6);
  // Per second, so that a page that has just opened has them.
  out["in"] = rate(0);
  out["out"] = rate(1) + rate(2) + rate(3) + rate(4);
  out["grows"] = queue.ready_rate;
  out["consumers"] = queue.consumers;
  out["bytes"] = queue.message_bytes;
  out["memory_bytes"] = queue.memory;
  out["policy"] = nullptr;
  if (queue.policy) out["policy"] = json_of_text(*queue.policy);
  out["may"] = rights_of(viewer, queue.vhost, queue.name);
  return out;
}

std::string peer_of(const std::string& host, std::uint16_t port) {
  return (host.find(':') == std::string::npos ? host : '[' + host + ']') + ':' + std::to_string(port);
}

// A name of a topology that the viewer may see.
struct live_entry {
  std::string vhost, name;
  friend auto operator<=>(const live_entry&, const live_entry&) = default;
};

template <class Visit>
void each_seen_topology(const node_parts& node, const live_subscription& want, const live_viewer& viewer,
                        Visit visit) {
  if (node.topology == nullptr) return;
  for (const auto& entry : viewer.access->vhosts()) {
    const auto& name = entry->what.name;
    if (entry->closing || (want.vhost && *want.vhost != name) || !sees_vhost(viewer, name)) continue;
    if (const auto where = node.topology->find_topology(name)) visit(where);
  }
}

// Sorts them, and leaves the rows that are wanted.
template <class Entry>
std::vector<Entry> wanted_rows(std::vector<Entry> all, const live_subscription& want) {
  std::sort(all.begin(), all.end());
  if (want.is_reverse) std::reverse(all.begin(), all.end());
  const auto first = std::min(want.from, all.size());
  const auto count = std::min(want.count, all.size() - first);
  const auto begin = all.begin() + static_cast<std::ptrdiff_t>(first);
  return {std::make_move_iterator(begin),
          std::make_move_iterator(begin + static_cast<std::ptrdiff_t>(count))};
}

}  // namespace

void live_snapshots::begin(std::int64_t now, const std::set<std::string>& changed, bool some_missed) {
  now_ = now;
  pictures_.clear();
  supervision_.begin(now, changed, some_missed);
}

void live_snapshots::on_clients(std::vector<client_report> all) {
  clients_ = std::move(all);
  are_clients_known_ = true;
}

live_snapshots::outcome live_snapshots::picture_of(const live_subscription& want, const live_viewer& viewer) {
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
  if (want.vhost && (!viewer.access->find_vhost(*want.vhost) || !sees_vhost(viewer, *want.vhost)))
    return live_fault{want.id, 404, "no virtual host " + *want.vhost};
  const bool is_of_queues = want.what == live_subject::queues || want.what == live_subject::streams;
  if (auto* const cluster = if_member(node_.cluster);
      cluster != nullptr && !cluster->keep_fresh() && is_of_queues)
    return made{};
  switch (want.what) {
    case live_subject::health: return health();
    case live_subject::tree:
    case live_subject::failures:
    case live_subject::actor: return supervision_.snapshot_of(want);
    case live_subject::queues: return queues(want, viewer);
    case live_subject::streams: return streams(want, viewer);
    case live_subject::exchanges: return exchanges(want, viewer);
    case live_subject::connections: return connections(want, viewer);
    case live_subject::kinds: return kinds(want, viewer);
    case live_subject::cluster: break;
  }
  return live_fault{want.id, 501, "this node does not have this view yet"};
}

// --- health -------------------------------------------------------------------------------------------------------

live_snapshots::made live_snapshots::health() {
  const auto now = live_.health();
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
  json::object row;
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

// --- lists --------------------------------------------------------------------------------------------------------

live_snapshots::outcome live_snapshots::queues(const live_subscription& want,
                                               const live_viewer& viewer) const {
  broker_view::range range{.first = want.from, .count = want.count};
  if (!want.filter.empty())
    range.chosen = [&want](std::string_view name) { return has_part(name, want.filter); };
  if (!viewer.who->may_monitor())
    range.is_seen = [&viewer](std::string_view vhost) { return sees_vhost(viewer, vhost); };
  range.sort = queue_field_of(want.sort.empty() ? "name" : want.sort);
  range.is_reverse = want.is_reverse;
  if (range.sort.empty()) {
    return live_fault{want.id, 400,
                      "queues can be sorted by name, ready, unacknowledged, messages, in, out, acknowledged, "
                      "consumers or bytes"};
  }
  const auto found = node_.broker.list_queues(want.vhost, std::move(range));
  if (!found) return live_fault{want.id, 404, "no virtual host " + want.vhost.value_or("")};
  auto out = std::make_shared<live_snapshot>();
  out->is_ordered = true;
  for (const auto& each : found->queues)
    out->rows.push_back({row_key(want, each.vhost, each.name), json_text(live_row_of(each, viewer))});
  out->around = counts_text(found->unfiltered, found->total);
  return made{std::move(out)};
}

live_snapshots::made live_snapshots::streams(const live_subscription& want, const live_viewer& viewer) const {
  std::vector<live_entry> all;
  std::size_t total = 0;
  each_seen_topology(node_, want, viewer, [&](const std::shared_ptr<const topology>& where) {
    where->for_each_queue([&](const queue_ptr& queue) {
      // The type stands in the arguments. Others that say so are left out below.
      if (queue->arguments.find("stream") == std::string::npos) return;
      ++total;
      if (has_part(queue->name, want.filter)) all.push_back({where->vhost(), queue->name});
    });
  });
  auto out = std::make_shared<live_snapshot>();
  out->is_ordered = true;
  out->around = counts_text(total, all.size());
  for (const auto& one : wanted_rows(std::move(all), want)) {
    const auto found = node_.broker.show_queue(one.vhost, one.name);
    if (!found || !found->stream) continue;
    auto row = live_row_of(*found, viewer);
    row["segments"] = found->stream->segments;
    row["first_offset"] = found->stream->first_offset;
    row["next_offset"] = found->stream->next_offset;
    row["lag"] = found->stream->lag_max;
    row["lags"] = json::array(found->stream->lags.begin(), found->stream->lags.end());
    out->rows.push_back({row_key(want, one.vhost, one.name), json_text(row)});
  }
  return out;
}

live_snapshots::made live_snapshots::exchanges(const live_subscription& want,
                                               const live_viewer& viewer) const {
  std::vector<live_entry> all;
  std::size_t total = 0;
  std::map<std::string, std::shared_ptr<const topology>> topologies;
  each_seen_topology(node_, want, viewer, [&](const std::shared_ptr<const topology>& where) {
    topologies.emplace(where->vhost(), where);
    where->for_each_exchange([&](const exchange_state& each) {
      ++total;
      if (has_part(each.definition.name, want.filter)) all.push_back({where->vhost(), each.definition.name});
    });
  });
  auto out = std::make_shared<live_snapshot>();
  out->is_ordered = true;
  out->around = counts_text(total, all.size());
  for (const auto& one : wanted_rows(std::move(all), want)) {
    const auto* const found = topologies.at(one.vhost)->find_exchange(one.name);
    if (found == nullptr) continue;
    const auto& exchange = found->definition;
    std::size_t bindings = 0;
    found->bindings.for_each([&](const std::string&, const binding_ptr&) { ++bindings; });
    json::object row;
    row["vhost"] = json_of_text(one.vhost);
    row["name"] = json_of_text(one.name);
    row["type"] = json_of_text(to_string(exchange.type));
    row["durable"] = exchange.durable;
    row["auto_delete"] = exchange.auto_delete;
    row["internal"] = exchange.internal;
    row["bindings"] = bindings;
    // Messages per second.
    const auto rates = found->figures->rates(node_.topology->now());
    row["in"] = rates[0];
    row["out"] = rates[1];
    row["unroutable"] = rates[2];
    row["may"] = rights_of(viewer, one.vhost, one.name.empty() ? "amq.default" : one.name);
    out->rows.push_back({row_key(want, one.vhost, one.name), json_text(row)});
  }
  return out;
}

live_snapshots::made live_snapshots::kinds(const live_subscription& want, const live_viewer& viewer) const {
  const auto known = node_.durable == nullptr ? std::vector<kind_summary>{} : node_.durable->list_kinds();
  std::vector<std::pair<std::string, const kind_summary*>> all;
  for (const auto& each : known) {
    if (has_part(each.name, want.filter)) all.emplace_back(each.name, &each);
  }
  auto out = std::make_shared<live_snapshot>();
  out->is_ordered = true;
  out->around = counts_text(known.size(), all.size());
  for (const auto& [name, kind] : wanted_rows(std::move(all), want)) {
    auto row = kind_as_json(*kind);
    row["may"] = rights_of(viewer, "/", name + '/');
    out->rows.push_back({name, json_text(row)});
  }
  return out;
}

live_snapshots::made live_snapshots::connections(const live_subscription& want, const live_viewer& viewer) {
  if (is_due(clients_asked_at_, clients_interval)) {
    clients_asked_at_ = now_;
    ask_clients_();
  }
  if (!are_clients_known_) return nullptr;
  std::vector<std::pair<std::string, const client_report*>> all;
  std::size_t total = 0;
  for (const auto& each : clients_) {
    if (want.vhost && each.vhost != *want.vhost) continue;
    if (!viewer.who->may_monitor() && each.user != viewer.who->name) continue;
    ++total;
    auto name = connection_name_of(each);
    if (has_part(name, want.filter) || has_part(each.user, want.filter))
      all.emplace_back(std::move(name), &each);
  }
  auto out = std::make_shared<live_snapshot>();
  out->is_ordered = true;
  out->around = counts_text(total, all.size());
  for (const auto& [name, client] : wanted_rows(std::move(all), want)) {
    std::uint64_t published = 0, delivered = 0, unacknowledged = 0, consumers = 0;
    for (const auto& channel : client->channels) {
      published += channel.passed[static_cast<std::size_t>(node_total::publish)];
      for (const auto way :
           {node_total::deliver, node_total::deliver_no_ack, node_total::get, node_total::get_no_ack})
        delivered += channel.passed[static_cast<std::size_t>(way)];
      unacknowledged += channel.unacknowledged;
      consumers += channel.consumers.size();
    }
    json::object row;
    row["id"] = client->id;
    row["name"] = json_of_text(name);
    row["client"] = json_of_text(peer_of(client->peer_host, client->peer_port));
    row["node"] = json_of_text(client->node.empty() ? node_.broker.node_name() : client->node);
    row["user"] = json_of_text(client->user);
    row["vhost"] = json_of_text(client->vhost);
    row["state"] = json_of_text(client->state);
    row["tls"] = client->tls.empty() ? json::value(nullptr) : json::value(json_of_text(client->tls));
    row["since"] = client->connected_at;
    row["channels"] = client->channels.size();
    row["consumers"] = consumers;
    row["published"] = published;
    row["delivered"] = delivered;
    row["unacknowledged"] = unacknowledged;
    row["waits_for"] = json_of_text(totals_of(*client).waits_for);
    row["received_bytes"] = client->bytes_received;
    row["sent_bytes"] = client->bytes_sent;
    row["path"] = json_of_text("/amqp/connections/" + peer_of(client->peer_host, client->peer_port));
    out->rows.push_back({std::to_string(client->id), json_text(row)});
  }
  return out;
}

}  // namespace posthorn::http
