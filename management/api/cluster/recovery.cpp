//   GET  /api/cluster/recover   the queues that stand still, and the recoveries that wait for nodes
//   POST /api/cluster/recover   {"vhost": "/", "queue": "orders", "node": "mq1"}; for actors see shards.cpp
//   GET  /api/cluster/recover/held         the messages that this node's replicas have: cli/cluster/recovery_note.hpp
//   POST /api/cluster/recover/VHOST/QUEUE  takes envelopes, each behind its size in four octets
#include "management/api/cluster/recovery.hpp"

#include "access/group_record.hpp"
#include "base/readable_text.hpp"
#include "cluster/recovery/recovery_commands.hpp"
#include "mailbox/message/field_table.hpp"
#include "mailbox/routing/topic_definition.hpp"
#include "management/api/cluster/groups.hpp"
#include "management/api/cluster/shards.hpp"
#include "management/api/core/handlers.hpp"
#include "management/api/core/json_answer.hpp"
#include "management/api/core/topology_request.hpp"
#include "management/views/json_body.hpp"

#include <algorithm>

namespace posthorn::http {
namespace {

namespace json = boost::json;

std::vector<std::string> survivors_of(const group_summary& group) {
  std::vector<std::string> out;
  for (const auto& one : group.replicas) {
    if (one.is_running) out.push_back(one.name);
  }
  return out;
}

std::string survivors_in_words(const group_summary& group) {
  std::string out;
  for (const auto& name : survivors_of(group)) out += (out.empty() ? "" : ", ") + in_quotes(name);
  return out.empty() ? "no running node has one" : "one runs on " + out;
}

response no_majority_of_nodes(const std::string& node) {
  return error_response(
      503,
      "the cluster itself has no majority, so no single queue or kind can be recovered: start more nodes. If "
      "they "
      "are permanently lost, the same command with --force and the --url of " +
          in_quotes(node) +
          " creates a new cluster of only that node, as `posthorn cluster promote --force` does. All its "
          "replicas then continue, its clients are disconnected once, queues without a replica on it start "
          "empty, and the other nodes can never rejoin: `posthorn cluster recover --from-dir` imports their "
          "messages");
}

response failed_recovery(const error& why) {
  return error_response(why.code == errc::refused ? 409 : 503, why.text);
}

response nothing_to_recover() {
  return error_response(409, "this is a standalone node: its queues have no replicas to recover from");
}

json::object held_as_json(const cluster::held_messages& held) {
  constexpr std::size_t ranges_max = 256;
  json::object groups, queues;
  for (const auto& [group, index] : held.indices) groups[std::to_string(group.value)] = index;
  for (auto [id, all] : held.sequences) {
    auto& ranges = queues[std::to_string(id.value)].emplace_array();
    for (const auto& range : all.take_ranges(ranges_max).ranges())
      ranges.emplace_back(json::array{range.first.value, range.last.value});
  }
  return {{"groups", std::move(groups)}, {"queues", std::move(queues)}};
}

result<std::vector<envelope_ptr>> envelopes_in(const std::string& body) {
  constexpr std::size_t head_size = sizeof(std::uint32_t);
  const auto wrong =
      refused("the body is not a list of stored messages: `posthorn cluster recover --from-dir` sends these");
  std::vector<envelope_ptr> out;
  for (auto rest = std::as_bytes(std::span{body}); !rest.empty();) {
    if (rest.size() < head_size) return wrong;
    const auto size = big_endian::load<std::uint32_t>(rest.data());
    if (size > rest.size() - head_size) return wrong;
    auto message = envelope::read_stored(rest.subspan(head_size, size));
    if (!message) return wrong;
    out.push_back(std::move(*message));
    rest = rest.subspan(head_size + size);
  }
  return out;
}

}  // namespace

std::vector<scoped_name> recoveries_awaiting(const call& asked, node_number node) {
  std::vector<scoped_name> out;
  for (const auto& group : asked.access->groups()) {
    for (const auto& [id, open] : group->recoveries) {
      if (open.awaited.contains(node)) out.emplace_back(open.vhost, open.name);
    }
  }
  return out;
}

response list_recoveries(const call& asked) {
  const auto* const cluster = if_member(asked.node.cluster);
  auto now = cluster != nullptr ? cluster->summary() : cluster_summary{};
  take_leaders_word(now);
  json::array standing, open, actors;
  for (const auto& where : topologies_of(asked)) {
    const auto add = [&](const std::string& name, group_id in, stream_role role = stream_role::plain) {
      const auto* const group = now.find(in);
      if (group == nullptr || group->leader) return;
      standing.push_back({{"vhost", text_of(where->vhost())},
                          {"queue", text_of(name)},
                          {"group", group->id.value},
                          {"survivors", list_of(survivors_of(*group))}});
      if (role != stream_role::plain)
        standing.back().as_object()["topic"] = text_of(kafka::topic_of_partition(name));
    };
    where->for_each_queue([&](const queue_ptr& queue) {
      if (!queue->of_actor) add(queue->name, queue->group, queue->role);
    });
    where->for_each_exchange(
        [&](const exchange_state& one) { add(one.definition.name, one.definition.group); });
  }
  for (const auto& group : asked.access->groups()) {
    if (const auto* const known = now.find(group->id);
        !group->kinds.empty() && known != nullptr && !known->leader) {
      actors.push_back({{"name", text_of(name_of_actors(*group))},
                        {"kinds", list_of(group->kinds)},
                        {"group", group->id.value},
                        {"survivors", list_of(survivors_of(*known))}});
    }
    for (const auto& [id, one] : group->recoveries) {
      std::vector<std::string> names;
      for (const auto node : one.awaited) {
        if (const auto* const who = now.find(std::optional{node})) names.push_back(who->name);
      }
      open.push_back(
          {{"vhost", text_of(one.vhost)}, {"queue", text_of(one.name)}, {"awaited", list_of(names)}});
    }
  }
  json::object out;
  out["majority"] = cluster == nullptr || now.spare_voters() >= 0;
  out["standing"] = std::move(standing);
  out["recovered"] = std::move(open);
  out["actors"] = std::move(actors);
  return json_response(out);
}

void recover_queue(const call& asked, const responder& answer) {
  auto* const cluster = if_member(asked.node.cluster);
  if (cluster == nullptr) return answer(nothing_to_recover());
  const auto fields = json_body(asked.request);
  if (!fields) return answer(error_response(fields.error()));
  if (const auto actors = text_in(*fields, "actors")) {
    const auto from = text_in(*fields, "node");
    if (!from)
      return answer(
          error_response(400, "choose the node whose replicas to use, with --from (the field 'node')"));
    if (cluster->summary().spare_voters() < 0) return answer(no_majority_of_nodes(*from));
    return recover_actors(asked, *actors, answer);
  }
  const auto name = text_in(*fields, "queue");
  if (!name)
    return answer(error_response(400, R"(name a queue and a node: {"queue": "orders", "node": "mq1"})"));
  const auto group = group_named_by(asked);
  if (!group) return answer(error_response(group.error()));
  if (!asked.access->kinds_of(group->id).empty())
    return answer(error_response(
        400, in_quotes(*name) + " is an actor: recover its kind, with --actors (the field 'actors')"));
  if (group->leader)
    return answer(
        error_response(409, "the queue " + in_quotes(*name) +
                                " has a leader and a majority of its replicas, so it needs no recovery"));
  const auto from = text_in(*fields, "node");
  const auto survivors = survivors_of(*group);
  if (!from || std::find(survivors.begin(), survivors.end(), *from) == survivors.end()) {
    const auto wrong = from ? in_quotes(*from) + " has no replica of the queue " + in_quotes(*name)
                            : "choose the node whose replica to use, with --from (the field 'node')";
    return answer(error_response(from ? 409 : 400, wrong + "; " + survivors_in_words(*group)));
  }
  if (cluster->summary().spare_voters() < 0) return answer(no_majority_of_nodes(*from));
  const auto order = [vhost = text_in(*fields, "vhost").value_or("/"), name](auto& orders,
                                                                             const responder& tell) {
    orders.recover(vhost, *name, [tell](const result<cluster::recovered_queue>& how) {
      if (!how) return tell(failed_recovery(how.error()));
      json::object out;
      out["group"] = how->group.value;
      out["messages"] = how->messages ? json::value(*how->messages) : json::value(nullptr);
      tell(json_response(out, how->messages ? 200 : 202));
    });
  };
  cluster->order_recovery(order, answer);
}

void show_held_messages(const call& asked, const responder& answer) {
  auto* const cluster = if_member(asked.node.cluster);
  if (cluster == nullptr) return answer(nothing_to_recover());
  const auto order = [id = cluster->summary().id, name = asked.node.broker.node_name()](
                         auto& orders, const responder& tell) {
    orders.list_held([id, name, tell](const result<cluster::held_messages>& held) {
      if (!held) return tell(failed_recovery(held.error()));
      auto out = held_as_json(*held);
      out["cluster"] = text_of(id);
      out["node"] = text_of(name);
      tell(json_response(out));
    });
  };
  cluster->order_recovery(order, answer);
}

void bring_messages_in(const call& asked, const responder& answer) {
  auto messages = envelopes_in(asked.request.body);
  if (!messages) return answer(error_response(400, messages.error().text));
  auto* const cluster = if_member(asked.node.cluster);
  if (cluster == nullptr) return answer(nothing_to_recover());
  const auto order = [vhost = asked["vhost"], name = asked["queue"], all = std::move(*messages)](
                         auto& orders, const responder& tell) {
    orders.bring_in(vhost, name, all,
                    [tell](const result<void>& how) { tell(how ? done() : failed_recovery(how.error())); });
  };
  cluster->order_recovery(order, answer);
}

}  // namespace posthorn::http
