// Operators move messages, empty and delete queues, and undo that. docs/reference/http.md has the fields.
//
//   POST   /api/queues/V/Q/send-back | move | park | empty | delete    200 when it is over, 202 while it goes on; `?plan`
//   GET    /api/moves, /api/moves/ID;  POST /api/moves/ID/pause | resume | stop
//   GET    /api/bin;  POST /api/bin/ID/undo;  DELETE /api/bin, /api/bin/ID
#include "management/api/messaging/moves.hpp"

#include "broker/publishing/send_rights.hpp"
#include "management/api/core/background_request.hpp"
#include "management/api/core/handlers.hpp"
#include "management/api/core/json_answer.hpp"
#include "management/api/core/topology_request.hpp"
#include "management/api/core/visible_actors.hpp"
#include "management/api/messaging/move_request.hpp"

#include <boost/json/array.hpp>
#include <boost/json/object.hpp>

#include <algorithm>
#include <array>
#include <string>
#include <utility>
#include <vector>

namespace posthorn::http {
namespace {

namespace json = boost::json;

json::object to_json(const move_status& move) {
  constexpr std::array actions{"send-back", "move", "park", "empty", "delete", "undo"};
  constexpr std::array states{"running", "paused", "stopped", "done", "failed"};
  json::object out;
  out["id"] = move.id;
  out["action"] = actions.at(static_cast<std::size_t>(move.kind));
  out["state"] = states.at(static_cast<std::size_t>(move.state));
  out["vhost"] = text_of(move.vhost);
  out["queue"] = text_of(move.queue);
  out["user"] = text_of(account_label(move.user));
  out["read"] = move.read;
  out["total"] = std::max(move.total, move.read);
  out["sent"] = move.sent;
  out["bytes"] = move.size;
  out["kept"] = move.kept;
  out["can_undo"] = move.can_undo;
  out["try"] = move.is_trial;
  if (!move.why.empty()) out["why"] = text_of(move.why);
  if (!move.fate.empty()) {
    out["fate"] = json::object{
        {"what", move.fate}, {"queue", text_of(move.fate_queue)}, {"reason", text_of(move.fate_reason)}};
  }
  return out;
}

json::object to_json(const move_plan& plan) {
  json::array targets;
  for (const auto& [queue, count] : plan.targets)
    targets.push_back(json::object{{"queue", text_of(queue)}, {"count", count}});
  json::array groups;
  for (const auto& [queue, count] : plan.target_queues)
    groups.push_back(json::object{{"queue", text_of(queue)}, {"count", count}});
  for (const auto& [kind, its] : plan.target_kinds)
    groups.push_back(
        json::object{{"kind", text_of(kind)}, {"actors", its.actors.size()}, {"count", its.count}});
  json::object out;
  out["count"] = plan.count;
  out["bytes"] = plan.size;
  out["targets"] = std::move(targets);
  out["grouped_targets"] = std::move(groups);
  out["to_others"] = plan.to_others;
  out["moved_before"] = plan.moved_before;
  out["kept"] = plan.kept;
  out["up_to"] = plan.up_to;
  out["complete"] = plan.is_complete;
  if (!plan.why.empty()) out["why"] = text_of(plan.why);
  return out;
}

// Other actors are named by the request, or by messages that the user may read.
void hide_bound_actors(move_plan& plan, const topology& where, const visible_actors& actors) {
  std::erase_if(plan.targets, [&](const auto& target) {
    if (!actors.hides(where, target.first)) return false;
    plan.to_others += target.second;
    return true;
  });
}

void order_move(const call& asked, const responder& answer, move_kind kind) {
  if (auto no = refusal_to_take(asked, asked["vhost"], asked["queue"])) return answer(std::move(*no));
  auto wanted = move_request_of(asked.request, kind);
  if (!wanted) return answer(error_response(wanted.error()));
  wanted->order.which.vhost = asked["vhost"];
  wanted->order.which.queue = asked["queue"];
  wanted->order.user = asked.account();
  wanted->order.changes.properties_size_max = asked.node.properties_size_max();
  if (auto no = refusal_to_send_on(asked, wanted->order)) return answer(std::move(*no));
  run_move(asked, answer, std::move(*wanted));
}

// Keeps what the path names, and what the user has done and could do again. Administrators have everybody's.
template <class Item>
std::vector<Item> those_of_user(const call& asked, std::vector<Item> all) {
  const auto* const id = asked.find("id");
  std::erase_if(all, [&](const Item& each) {
    if (id != nullptr && *id != std::to_string(each.id)) return true;
    return !asked.who->may_administer() &&
           (each.user != asked.account() || refusal_to_take(asked, each.vhost, each.queue));
  });
  return all;
}
std::vector<move_status> moves_asked_for(const call& asked) {
  if (asked.node.messages == nullptr) return {};
  return those_of_user(asked, asked.node.messages->repairs().moves());
}
std::vector<bin_summary> bin_asked_for(const call& asked) {
  if (asked.node.messages == nullptr) return {};
  return those_of_user(asked, asked.node.messages->repairs().bin());
}

response not_in_bin(const call& asked) {
  return error_response(
      404, "the trash has no entry " + asked["id"] + " that you may access: see `posthorn bin list`");
}

response steer_move(const call& asked, move_state wanted) {
  for (const auto& move : moves_asked_for(asked)) asked.node.messages->repairs().steer(move.id, wanted);
  return show_move(asked);
}

}  // namespace

std::optional<response> refusal_to_send_on(const call& asked, move_order& order) {
  const bool sends = order.kind != move_kind::empty && order.kind != move_kind::remove;
  if (!sends || asked.who->may_administer()) return std::nullopt;
  const vhost_access may{asked.permissions(order.which.vhost)};
  auto no = may.publish(order.exchange);
  if (!no && order.kind == move_kind::park) no = may.declare_queue(parking_queue);
  order.may_use_key = [may, exchange = order.exchange](std::string_view key) {
    return !may.publish_topic(exchange, key);
  };
  order.check_send = [may, who = *asked.who](node_context& node, const topology& where,
                                             const envelope& message) {
    return send_rights{node, where, &who, may}.check_moved(message);
  };
  return no ? std::optional{error_response(401, no->text)} : std::nullopt;
}

void run_move(const call& asked, const responder& answer, move_request wanted) {
  const auto where = find_topology(asked, wanted.order.which.vhost);
  answer_by_errand(asked, answer,
                   [wanted = std::move(wanted), where, actors = visible_actors{asked}](repair_view& repairs) {
                     if (wanted.wants_plan) {
                       auto plan = repairs.plan(wanted.order);
                       if (plan && where) hide_bound_actors(*plan, *where, actors);
                       return plan ? json_response(to_json(*plan)) : error_response(plan.error());
                     }
                     const auto move = repairs.start(wanted.order, wanted.wait);
                     if (!move) return error_response(move.error());
                     return json_response(to_json(*move), move->state <= move_state::paused ? 202 : 200);
                   });
}

void send_back(const call& asked, const responder& answer) {
  order_move(asked, answer, move_kind::send_back);
}
void move_messages(const call& asked, const responder& answer) { order_move(asked, answer, move_kind::move); }
void park_messages(const call& asked, const responder& answer) { order_move(asked, answer, move_kind::park); }
void empty_into_bin(const call& asked, const responder& answer) {
  order_move(asked, answer, move_kind::empty);
}
void delete_into_bin(const call& asked, const responder& answer) {
  order_move(asked, answer, move_kind::remove);
}

response list_moves(const call& asked) {
  json::array all;
  for (const auto& move : moves_asked_for(asked)) all.push_back(to_json(move));
  return json_response(all);
}

response show_move(const call& asked) {
  const auto found = moves_asked_for(asked);
  if (found.empty())
    return error_response(404,
                          "there is no move " + asked["id"] + ": moves do not survive a restart of the node");
  return json_response(to_json(found.front()));
}

response pause_move(const call& asked) { return steer_move(asked, move_state::paused); }
response resume_move(const call& asked) { return steer_move(asked, move_state::running); }
response stop_move(const call& asked) { return steer_move(asked, move_state::stopped); }

response list_bin(const call& asked) {
  json::array all;
  for (const auto& entry : bin_asked_for(asked)) {
    auto& out = all.emplace_back(json::object{}).get_object();
    out["id"] = entry.id;
    out["vhost"] = text_of(entry.vhost);
    out["queue"] = text_of(entry.queue);
    out["action"] = entry.action;
    out["user"] = text_of(account_label(entry.user));
    out["at"] = entry.at;
    out["until"] = entry.until;
    out["messages"] = entry.count;
    out["bytes"] = entry.size;
  }
  return json_response(all);
}

void undo_from_bin(const call& asked, const responder& answer) {
  auto wanted = move_request_of(asked.request, move_kind::undo);
  if (!wanted) return answer(error_response(wanted.error()));
  const auto found = bin_asked_for(asked);
  if (found.empty()) return answer(not_in_bin(asked));
  wanted->order.which = {found.front().vhost, found.front().queue};
  wanted->order.user = asked.account();
  wanted->order.entry = found.front().id;
  run_move(asked, answer, std::move(*wanted));
}

void erase_from_bin(const call& asked, const responder& answer) {
  std::vector<std::uint64_t> entries;
  for (const auto& entry : bin_asked_for(asked)) entries.push_back(entry.id);
  if (entries.empty() && asked.find("id") != nullptr) return answer(not_in_bin(asked));
  answer_by_errand(asked, answer, [entries](repair_view& repairs) {
    const auto erased = repairs.erase(entries);
    return erased ? done() : error_response(erased.error());
  });
}

}  // namespace posthorn::http
