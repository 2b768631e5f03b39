#include "access/group_record.hpp"

#include "access/access_record.hpp"
#include "access/access_registry.hpp"
#include "access/shard_json.hpp"
#include "base/json_text.hpp"

#include <algorithm>

namespace posthorn {

namespace {

// A record without recoveries has the text that older versions give it.
void put_recoveries(const group_record& group, boost::json::object& to) {
  boost::json::array open, filled;
  for (const auto& [id, one] : group.recoveries)
    open.emplace_back(boost::json::array{id.value, one.as_json()});
  for (const auto& [id, one] : group.fills)
    filled.emplace_back(boost::json::array{id.value, one.id.value, one.is_successor});
  if (!open.empty()) to["recoveries"] = std::move(open);
  if (filled.empty()) return;
  to["fills"] = std::move(filled);
  to["filled-from"] = group.filled_from.value;
}

void read_recoveries(const boost::json::object& from, group_record& group) {
  const auto id_of = [](const boost::json::value& number) {
    return mailbox_id{number.to_number<std::uint64_t>()};
  };
  if (const auto* open = from.if_contains("recoveries")) {
    for (const auto& one : open->as_array())
      group.recoveries[id_of(one.at(0))] = open_recovery::of_json(one.at(1));
  }
  if (const auto* filled = from.if_contains("fills")) {
    for (const auto& one : filled->as_array())
      group.fills[id_of(one.at(0))] = {id_of(one.at(1)), one.at(2).as_bool()};
    group.filled_from = {from.at("filled-from").to_number<std::uint64_t>()};
  }
}

boost::json::array& array_at(boost::json::object& in, std::string_view key) {
  auto& value = in[key];
  return value.is_array() ? value.get_array() : value.emplace_array();
}

void put_shard(const group_record& group, boost::json::object& to) {
  if (!group.is_shard()) return;
  to["service"] = json_of_text(group.service);
  to["range"] = boost::json::array{group.range.first, group.range.last};
  auto& keys = to["keys"].emplace_array();
  for (const auto& kind : group.kinds) keys.emplace_back(shard_key_as_json(group.keys.at(kind)));
}

void read_shard(const boost::json::object& from, group_record& group) {
  const auto* service = from.if_contains("service");
  if (service == nullptr) return;
  group.service = std::string_view{service->as_string()};
  const auto& range = from.at("range");
  group.range = {range.at(0).to_number<std::uint32_t>(), range.at(1).to_number<std::uint32_t>()};
  for (std::size_t i = 0; i < group.kinds.size(); ++i)
    group.keys[group.kinds[i]] = shard_key_in(from.at("keys").at(i));
}

void put_succession(const group_record& group, boost::json::object& to) {
  for (const auto id : group.ancestors) array_at(to, "ancestors").emplace_back(id.value);
  for (const auto store : group.learners) array_at(to, "learners").emplace_back(store);
  for (const auto node : group.ready) array_at(to, "ready").emplace_back(node.value);
  if (group.pieces != 0) to["pieces"] = group.pieces;
  if (group.survivor) to["survivor"] = group.survivor->value;
}

template <class Number>
std::vector<Number> numbers_at(const boost::json::object& from, std::string_view key) {
  std::vector<Number> out;
  if (const auto* list = from.if_contains(key)) {
    for (const auto& one : list->as_array()) out.push_back(Number{one.to_number<std::uint64_t>()});
  }
  return out;
}

void read_succession(const boost::json::object& from, group_record& group) {
  group.ancestors = numbers_at<group_id>(from, "ancestors");
  group.learners = numbers_at<std::uint64_t>(from, "learners");
  group.ready = numbers_at<node_number>(from, "ready");
  if (const auto* pieces = from.if_contains("pieces")) group.pieces = pieces->to_number<std::uint32_t>();
  if (const auto* node = from.if_contains("survivor")) group.survivor = {node->to_number<std::uint64_t>()};
}

}  // namespace

// A successor lies in a younger group, and the groups come by id.
mailbox_id latest_mailbox(const access_registry& access, mailbox_id id) {
  for (const auto& group : access.groups()) {
    const auto found = group->fills.find(id);
    if (found != group->fills.end() && found->second.is_successor) id = found->second.id;
  }
  return id;
}

bool is_replaced(const access_registry& access, mailbox_id id) {
  const auto groups = access.groups();
  return std::any_of(groups.begin(), groups.end(), [id](const auto& group) {
    return group->recoveries.contains(id) || group->fills.contains(id);
  });
}

std::string group_record::name() const { return record_name(record_kind::group, std::to_string(id.value)); }

std::string group_record::text() const {
  boost::json::array stores, names;
  for (const auto store : founders) stores.emplace_back(store);
  for (const auto& kind : kinds) names.emplace_back(json_of_text(kind));
  boost::json::object out;
  out["id"] = id.value;
  out["home"] = home.value;
  out["size"] = size;
  out["founders"] = std::move(stores);
  out["adopts"] = adopts;
  out["only-at-home"] = is_only_at_home;
  out["kinds"] = std::move(names);
  put_recoveries(*this, out);
  put_shard(*this, out);
  put_succession(*this, out);
  if (has_partitions) out["partitions"] = true;
  if (!chosen.empty()) {
    auto& nodes = out["chosen"].emplace_array();
    for (const auto& node : chosen) nodes.emplace_back(json_of_text(node));
  }
  return json_text(out);
}

result<group_record> group_record::of_text(std::string_view text) {
  const auto parsed = json_value(text);
  if (!parsed) return parsed.error();
  try {
    group_record out{{parsed->at("id").to_number<std::uint64_t>()},
                     {parsed->at("home").to_number<std::uint64_t>()},
                     parsed->at("size").to_number<unsigned>()};
    for (const auto& store : parsed->at("founders").as_array())
      out.founders.push_back(store.to_number<std::uint64_t>());
    out.adopts = parsed->at("adopts").as_bool();
    out.is_only_at_home = parsed->at("only-at-home").as_bool();
    for (const auto& kind : parsed->at("kinds").as_array())
      out.kinds.emplace_back(std::string_view{kind.as_string()});
    read_recoveries(parsed->as_object(), out);
    read_shard(parsed->as_object(), out);
    read_succession(parsed->as_object(), out);
    out.has_partitions = parsed->as_object().contains("partitions");
    if (const auto* nodes = parsed->as_object().if_contains("chosen")) {
      for (const auto& node : nodes->as_array()) out.chosen.emplace_back(std::string_view{node.as_string()});
    }
    if (out.id == group_id{} || out.founders.empty()) return corrupted("a group has no id or no founder");
    return out;
  } catch (const std::exception&) {
    return corrupted("a field of a group is missing, or has the wrong type");
  }
}

}  // namespace posthorn
