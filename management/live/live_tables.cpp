#include "management/live/live_tables.hpp"

#include "access/definitions/topology_definitions.hpp"
#include "access/directory_admin.hpp"
#include "base/json_text.hpp"
#include "broker/interfaces/internal_actors.hpp"
#include "mailbox/queue/kept_letter.hpp"
#include "management/api/core/visible_actors.hpp"
#include "management/api/durable/durable_json.hpp"
#include "management/api/messaging/client_totals.hpp"
#include "management/live/live_json.hpp"
#include "management/live/live_nodes.hpp"
#include "management/views/json_body.hpp"
#include "management/views/stream_view.hpp"
#include "management/views/topology_view.hpp"
#include "net/http/query.hpp"

#include <boost/json/array.hpp>
#include <boost/json/object.hpp>

#include <algorithm>
#include <array>
#include <cctype>
#include <map>
#include <optional>
#include <string>
#include <tuple>
#include <type_traits>
#include <utility>

namespace posthorn::http {
namespace {

namespace json = boost::json;

// The letters of ASCII, in any case.
bool has_part(std::string_view text, std::string_view part) {
  const auto lower = [](char c) { return std::tolower(static_cast<unsigned char>(c)); };
  return part.empty() || std::search(text.begin(), text.end(), part.begin(), part.end(),
                                     [&](char a, char b) { return lower(a) == lower(b); }) != text.end();
}

// "1 read, 2 write, 4 configure".
int rights_of(const live_viewer& viewer, const std::string& vhost, const std::string& name) {
  if (name == kept_queue && !viewer.who->may_administer()) return 0;
  const auto given = viewer.permissions(vhost);
  return (given->allows(permission::read, name) ? 1 : 0) | (given->allows(permission::write, name) ? 2 : 0) |
         (given->allows(permission::configure, name) ? 4 : 0);
}

// With `node`, the virtual host is escaped, so that "a/b" and "c" get another key than "a" and "b/c".
std::string row_key(const live_subscription& want, const std::string& vhost, const std::string& name) {
  if (want.vhost) return name;
  return (want.node.empty() ? vhost : percent_encoded(vhost)) + '/' + name;
}

// --- sorting ------------------------------------------------------------------------------------------------------

// A row's value in the sorted column.
struct table_key {
  table_key() = default;
  explicit table_key(std::string_view value) : text{value} {}
  template <class Number>
  requires std::is_arithmetic_v<Number>
  explicit table_key(Number value) : number{static_cast<double>(value)} {}

  double number = 0;
  std::string text{};
};

// A row that matches the filter. `index` is its place in the caller's list.
struct table_entry {
  std::string_view vhost;
  std::string name;
  std::size_t index = 0;
  std::optional<table_key> key{};  // nullopt if the table is sorted by name
};

// Returns the wanted page, with the key and the JSON that `row_of` returns for each entry.
template <class RowOf>
live_outcome sorted_page(std::vector<table_entry> all, std::size_t total, const live_subscription& want,
                         const RowOf& row_of) {
  const auto first = std::min(want.from, all.size());
  const auto end = first + std::min(want.count, all.size() - first);
  std::partial_sort(all.begin(), all.begin() + static_cast<std::ptrdiff_t>(end), all.end(),
                    [&want](const table_entry& a, const table_entry& b) {
                      const auto &x = want.is_reverse ? b : a, &y = want.is_reverse ? a : b;
                      if (!a.key || !b.key) return std::tie(x.vhost, x.name) < std::tie(y.vhost, y.name);
                      return std::tie(x.key->number, x.key->text, a.vhost, a.name) <
                             std::tie(y.key->number, y.key->text, b.vhost, b.name);
                    });
  auto out = std::make_shared<live_snapshot>();
  out->is_ordered = true;
  out->around = counts_text(total, all.size());
  for (auto i = first; i < end; ++i) out->rows.push_back(row_of(all[i]));
  return std::shared_ptr<const live_snapshot>{std::move(out)};
}

// --- queues and streams -------------------------------------------------------------------------------------------

// A column's name here, and its name in `/api/queues`. A subscription may use either.
constexpr std::array<std::pair<std::string_view, std::string_view>, 16> queue_columns{{
    {"name", "name"},
    {"vhost", "vhost"},
    {"node", "node"},
    {"type", "type"},
    {"policy", "policy"},
    {"ready", "messages_ready"},
    {"waiting", "messages_waiting"},
    {"unacknowledged", "messages_unacknowledged"},
    {"messages", "messages"},
    {"in", "message_stats.publish_details.rate"},
    {"out", "message_stats.deliver_get_details.rate"},
    {"acknowledged", "message_stats.ack_details.rate"},
    {"grows", "messages_ready_details.rate"},
    {"oldest_since", "oldest_message_since"},
    {"consumers", "consumers"},
    {"bytes", "message_bytes"},
}};

broker_view::range queue_range_of(const live_subscription& want, const live_viewer& viewer) {
  broker_view::range out;
  if (!want.filter.empty())
    out.chosen = [&want](std::string_view name) { return has_part(name, want.filter); };
  if (!viewer.who->may_monitor())
    out.is_seen = [&viewer](std::string_view vhost) { return viewer.sees_vhost(vhost); };
  if (want.node != "*") out.node = want.node;
  // A node knows only its own awake actors, so they have no place in a table of the cluster.
  out.with_actors = want.node.empty();
  out.is_actor_seen = visible_actors{*viewer.who, viewer.permissions("/")}.filter();
  return out;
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
  out["oldest_since"] = time_or_null(queue.head_since);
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

struct stream_times {
  std::int64_t age = 0, lag = 0;  // milliseconds
};

// Returns nullopt while a node's first reply is awaited.
std::optional<std::map<scoped_name, stream_times>> times_of_streams(const node_parts& node,
                                                                    const std::vector<queue_summary>& streams,
                                                                    const live_viewer& viewer,
                                                                    peer_readings& peers) {
  std::map<scoped_name, stream_times> out;
  bool is_complete = true;
  for (const auto& member : members_or_self(node)) {
    const auto is_there = [&member](const queue_summary& one) { return one.node == member.name; };
    if (member.is_self || std::none_of(streams.begin(), streams.end(), is_there)) continue;
    const auto told = peers.latest(*node.cluster, member, viewer.polling_user(), "/api/streams",
                                   "columns=vhost,name,age_ms,lag_ms");
    is_complete = is_complete && told.has_value();
    if (!told || !told->is_array()) continue;
    for (const auto& each : told->get_array()) {
      const auto* const row = each.if_object();
      if (row == nullptr) continue;
      const auto time = [row](std::string_view field) -> std::int64_t {
        const auto* const found = row->if_contains(field);
        return found != nullptr && found->is_int64() ? found->get_int64() : 0;
      };
      out[{text_in(*row, "vhost").value_or(""), text_in(*row, "name").value_or("")}] = {time("age_ms"),
                                                                                        time("lag_ms")};
    }
  }
  if (!is_complete) return std::nullopt;
  if (node.streams == nullptr || node.topology == nullptr) return out;
  for (const auto& one : streams) {
    const auto where = node.topology->find_topology(one.vhost);
    const auto* const queue = where ? where->find_queue(one.name) : nullptr;
    if (const auto own = queue == nullptr ? std::nullopt : node.streams->describe(**queue, 1))
      out[{one.vhost, one.name}] = {own->age, own->readers.empty() ? 0 : own->readers.front().lag_time};
  }
  return out;
}

std::optional<table_key> stream_key_of(std::string_view column, const queue_summary& queue,
                                       stream_times times) {
  if (column == "name") return table_key{queue.name};
  if (column == "vhost") return table_key{queue.vhost};
  if (column == "node") return table_key{queue.node};
  if (column == "first_offset") return table_key{queue.stream->first_offset};
  if (column == "next_offset") return table_key{queue.stream->next_offset};
  if (column == "segments") return table_key{queue.stream->segments};
  if (column == "lag") return table_key{queue.stream->lag_max};
  if (column == "in") return table_key{queue.passed[0].rate};
  if (column == "bytes") return table_key{queue.message_bytes};
  if (column == "consumers") return table_key{queue.consumers};
  if (column == "age_ms") return table_key{times.age};
  if (column == "lag_ms") return table_key{times.lag};
  return std::nullopt;
}

// --- exchanges ----------------------------------------------------------------------------------------------------

// Messages in, out and unroutable per second.
using exchange_rates = std::array<double, 3>;

// Each node routes the publishes of its own clients. Without `node`, only this node's count.
exchange_rates rates_of_exchange(const exchange_state& exchange, const std::string& vhost, std::int64_t now,
                                 const std::vector<member_summary>& members, const live_subscription& want) {
  exchange_rates out{};
  for (const auto& member : members) {
    if (!want.selects(member.name)) continue;
    if (member.is_self) {
      const auto own = exchange.figures->rates(now);
      for (std::size_t i = 0; i < out.size(); ++i) out[i] += own[i];
    } else if (member.report && !want.node.empty()) {
      const auto its = member.report->exchanges.find({vhost, exchange.definition.name});
      if (its == member.report->exchanges.end()) continue;
      for (std::size_t i = 0; i < out.size(); ++i) out[i] += its->second[i].rate;
    }
  }
  return out;
}

// --- connections --------------------------------------------------------------------------------------------------

std::string peer_of(const client_report& client) {
  const auto& host = client.peer_host;
  return (host.find(':') == std::string::npos ? host : '[' + host + ']') + ':' +
         std::to_string(client.peer_port);
}

std::string client_name_of(const client_report& client) {
  auto given = given_name_of(client, "product");
  return given.empty() && !client.socket.type.empty() ? client.socket.type + " socket" : given;
}

std::optional<table_key> connection_key_of(std::string_view column, const client_report& client,
                                           const std::string& node) {
  if (column == "client_name") return table_key{client_name_of(client)};
  if (column == "client") return table_key{peer_of(client)};
  if (column == "node") return table_key{node};
  if (column == "user") return table_key{client.user};
  if (column == "vhost") return table_key{client.vhost};
  if (column == "protocol") return table_key{client.protocol};
  if (column == "tls") return table_key{client.tls};
  if (column == "since") return table_key{client.connected_at};
  if (column == "channels") return table_key{client.channels.size()};
  if (column == "in") return table_key{totals_of(client).publish_rate};
  if (column == "out") return table_key{totals_of(client).deliver_rate};
  if (column == "unacknowledged") return table_key{totals_of(client).unacknowledged};
  if (column == "waits_for") return table_key{totals_of(client).waits_for};
  return std::nullopt;
}

json::object live_row_of(const client_report& client, const std::string& node) {
  std::uint64_t published = 0, delivered = 0, consumers = 0;
  for (const auto& channel : client.channels) {
    published += channel.passed[static_cast<std::size_t>(node_total::publish)];
    for (const auto way :
         {node_total::deliver, node_total::deliver_no_ack, node_total::get, node_total::get_no_ack})
      delivered += channel.passed[static_cast<std::size_t>(way)];
    consumers += channel.consumers.size();
  }
  const auto totals = totals_of(client);
  json::object row;
  row["id"] = client.id;
  row["name"] = json_of_text(connection_name_of(client));
  row["client"] = json_of_text(peer_of(client));
  row["client_name"] = json_of_text(client_name_of(client));
  row["node"] = json_of_text(node);
  row["user"] = json_of_text(client.user);
  row["vhost"] = json_of_text(client.vhost);
  row["state"] = json_of_text(client.state);
  row["protocol"] = json_of_text(client.protocol);
  row["tls"] = client.tls.empty() ? json::value(nullptr) : json::value(json_of_text(client.tls));
  row["since"] = client.connected_at;
  row["channels"] = client.channels.size();
  row["consumers"] = consumers;
  row["published"] = published;
  row["delivered"] = delivered;
  row["in"] = totals.publish_rate;
  row["out"] = totals.deliver_rate;
  row["unacknowledged"] = totals.unacknowledged;
  row["waits_for"] = json_of_text(totals.waits_for);
  row["received_bytes"] = client.bytes_received;
  row["sent_bytes"] = client.bytes_sent;
  row["path"] = json_of_text("/amqp/connections/" + peer_of(client));
  return row;
}

}  // namespace

bool live_viewer::sees_vhost(std::string_view vhost) const {
  return who->may_monitor() || permissions(vhost)->may_open();
}

vhost_permissions_ptr live_viewer::permissions(std::string_view vhost) const {
  return permissions_of(access->users(), who->name, external.get(), vhost);
}

std::string live_viewer::polling_user() const {
  return uses_registry(external.get()) ? who->name : std::string{directory_admin_name};
}

live_outcome queue_table(const node_parts& node, const live_subscription& want, const live_viewer& viewer) {
  auto range = queue_range_of(want, viewer);
  range.first = want.from;
  range.count = want.count;
  range.is_reverse = want.is_reverse;
  if (want.sort.empty()) range.sort = "name";
  std::string known;
  for (const auto& [column, field] : queue_columns) {
    if (want.sort == column || want.sort == field) range.sort = field;
    (known += known.empty() ? "" : ", ") += column;
  }
  if (range.sort.empty()) return live_fault{want.id, 400, "queues can be sorted by " + known};
  const auto found = node.broker.list_queues(want.vhost, std::move(range));
  if (!found) return live_fault{want.id, 404, "no virtual host " + want.vhost.value_or("")};
  auto out = std::make_shared<live_snapshot>();
  out->is_ordered = true;
  for (const auto& each : found->queues)
    out->rows.push_back({row_key(want, each.vhost, each.name), json_text(live_row_of(each, viewer))});
  out->around = counts_text(found->unfiltered, found->total);
  return std::shared_ptr<const live_snapshot>{std::move(out)};
}

live_outcome stream_table(const node_parts& node, const live_subscription& want, const live_viewer& viewer,
                          peer_readings& peers) {
  auto range = queue_range_of(want, viewer);
  range.with_actors = false;
  range.only_streams = true;
  const auto found = node.broker.list_queues(want.vhost, std::move(range));
  if (!found) return live_fault{want.id, 404, "no virtual host " + want.vhost.value_or("")};
  const auto& streams = found->queues;
  auto times = times_of_streams(node, streams, viewer, peers);
  if (!times) return std::shared_ptr<const live_snapshot>{};
  std::vector<table_entry> all;
  for (std::size_t i = 0; i < streams.size(); ++i) {
    const auto& one = streams[i];
    if (one.stream)
      all.push_back({one.vhost, one.name, i, stream_key_of(want.sort, one, (*times)[{one.vhost, one.name}])});
  }
  return sorted_page(std::move(all), found->unfiltered, want, [&](const table_entry& entry) {
    const auto& one = streams[entry.index];
    const auto its = (*times)[{one.vhost, one.name}];
    auto row = live_row_of(one, viewer);
    row["segments"] = one.stream->segments;
    row["first_offset"] = one.stream->first_offset;
    row["next_offset"] = one.stream->next_offset;
    row["lag"] = one.stream->lag_max;
    row["lags"] = json::array(one.stream->lags.begin(), one.stream->lags.end());
    row["age_ms"] = its.age;
    row["lag_ms"] = its.lag;
    return live_snapshot::row{row_key(want, one.vhost, one.name), json_text(row)};
  });
}

live_outcome exchange_table(const node_parts& node, const live_subscription& want,
                            const live_viewer& viewer) {
  const auto members = members_or_self(node);
  const auto now = node.topology == nullptr ? 0 : node.topology->now();
  const auto key_of = [&](const exchange_state& one, const std::string& vhost) -> std::optional<table_key> {
    if (want.sort == "name") return table_key{one.definition.name};
    if (want.sort == "vhost") return table_key{vhost};
    if (want.sort == "type") return table_key{to_string(one.definition.type)};
    if (want.sort == "bindings") return table_key{one.bindings.size()};
    if (want.sort != "in" && want.sort != "out" && want.sort != "unroutable") return std::nullopt;
    const auto [in, out, unroutable] = rates_of_exchange(one, vhost, now, members, want);
    return table_key{want.sort == "in" ? in : want.sort == "out" ? out : unroutable};
  };
  std::vector<std::pair<std::shared_ptr<const topology>, const exchange_state*>> found;
  std::vector<table_entry> all;
  std::size_t total = 0;
  for (const auto& vhost : viewer.access->vhosts()) {
    const auto& name = vhost->what.name;
    if (vhost->closing || (want.vhost && *want.vhost != name) || !viewer.sees_vhost(name)) continue;
    const auto where = node.topology == nullptr ? nullptr : node.topology->find_topology(name);
    if (!where) continue;
    where->for_each_exchange([&](const exchange_state& each) {
      if (each.is_hidden()) return;
      ++total;
      if (!has_part(each.definition.name, want.filter)) return;
      all.push_back({where->vhost(), each.definition.name, found.size(), key_of(each, where->vhost())});
      found.emplace_back(where, &each);
    });
  }
  return sorted_page(std::move(all), total, want, [&](const table_entry& entry) {
    const auto& vhost = found[entry.index].first->vhost();
    const auto& one = *found[entry.index].second;
    const auto rates = rates_of_exchange(one, vhost, now, members, want);
    json::object row;
    row["vhost"] = json_of_text(vhost);
    row["name"] = json_of_text(entry.name);
    row["type"] = json_of_text(to_string(one.definition.type));
    row["durable"] = one.definition.durable;
    row["auto_delete"] = one.definition.auto_delete;
    row["internal"] = one.definition.internal;
    row["arguments"] = entry_of(one.definition, vhost)["arguments"];
    row["bindings"] = one.bindings.size();
    row["in"] = rates[0];
    row["out"] = rates[1];
    row["unroutable"] = rates[2];
    row["may"] = rights_of(viewer, vhost, entry.name.empty() ? "amq.default" : entry.name);
    return live_snapshot::row{row_key(want, vhost, entry.name), json_text(row)};
  });
}

live_outcome connection_table(const node_parts& node, const live_subscription& want,
                              const live_viewer& viewer, const std::vector<client_report>& clients) {
  const auto own_name = node.broker.node_name();
  const auto node_of = [&own_name](const client_report& one) -> const std::string& {
    return one.node.empty() ? own_name : one.node;
  };
  std::vector<table_entry> all;
  std::size_t total = 0;
  for (std::size_t i = 0; i < clients.size(); ++i) {
    const auto& one = clients[i];
    if ((want.vhost && one.vhost != *want.vhost) || !want.selects(node_of(one))) continue;
    if (!viewer.who->may_monitor() &&
        account_of(one) != account_name(viewer.who->name, viewer.external.get()))
      continue;
    ++total;
    auto name = connection_name_of(one);
    if (has_part(name, want.filter) || has_part(one.user, want.filter) ||
        (!want.node.empty() &&
         (has_part(client_name_of(one), want.filter) || has_part(one.protocol, want.filter))))
      all.push_back({{}, std::move(name), i, connection_key_of(want.sort, one, node_of(one))});
  }
  return sorted_page(std::move(all), total, want, [&](const table_entry& entry) {
    const auto& one = clients[entry.index];
    const auto key = (want.node.empty() ? "" : node_of(one) + '/') + std::to_string(one.id);
    return live_snapshot::row{key, json_text(live_row_of(one, node_of(one)))};
  });
}

live_outcome kind_table(const node_parts& node, const live_subscription& want, const live_viewer& viewer) {
  auto known = node.durable == nullptr ? std::vector<kind_summary>{} : node.durable->list_kinds();
  if (!viewer.who->may_administer())
    std::erase_if(known, [](const kind_summary& one) { return is_internal_actor(one.name); });
  std::vector<table_entry> all;
  for (std::size_t i = 0; i < known.size(); ++i) {
    if (has_part(known[i].name, want.filter)) all.push_back({{}, known[i].name, i});
  }
  return sorted_page(std::move(all), known.size(), want, [&](const table_entry& entry) {
    auto row = kind_as_json(known[entry.index]);
    row["may"] = rights_of(viewer, "/", entry.name + '/');
    return live_snapshot::row{entry.name, json_text(row)};
  });
}

}  // namespace posthorn::http
