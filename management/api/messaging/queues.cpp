// Queues, shaped as in RabbitMQ's management API.
#include "management/api/core/handlers.hpp"
#include "management/api/core/json_answer.hpp"
#include "management/api/core/listing.hpp"
#include "management/api/core/topology_request.hpp"
#include "management/api/core/visible_actors.hpp"

#include <boost/json/monotonic_resource.hpp>
#include <boost/json/object.hpp>

#include <algorithm>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

namespace posthorn::http {
namespace {

namespace json = boost::json;

std::uint64_t messages_in(const queue_summary& queue) {
  return queue.messages_ready + queue.messages_unacknowledged + queue.messages_delayed +
         queue.messages_dead_waiting;
}

json::value to_json(const argument_value& value) {
  return std::visit([](const auto& concrete) { return json::value(concrete); }, value);
}

json::object to_json(const queue_summary& queue, const json::storage_ptr& memory = {}) {
  json::object arguments{memory};
  for (const auto& [name, value] : queue.arguments) arguments[name] = to_json(value);
  // Clients look for the type there, also if nobody gave one.
  if (queue.type != "actor" && !arguments.contains("x-queue-type")) arguments["x-queue-type"] = queue.type;
  json::object out{memory};
  out["name"] = queue.name;
  out["vhost"] = queue.vhost;
  out["type"] = queue.type;
  out["durable"] = queue.durable;
  out["auto_delete"] = queue.auto_delete;
  out["exclusive"] = queue.exclusive;
  out["arguments"] = std::move(arguments);
  json::object definition{memory};
  for (const auto& [name, value] : queue.policy_definition) definition[name] = to_json(value);
  out["policy"] = queue.policy ? json::value(text_of(*queue.policy)) : json::value(nullptr);
  out["operator_policy"] =
      queue.operator_policy ? json::value(text_of(*queue.operator_policy)) : json::value(nullptr);
  out["effective_policy_definition"] = std::move(definition);
  out["node"] = queue.node;
  out["state"] = queue.state;
  const auto of_messages = [&](const rated_counter_name& name, std::uint64_t count, double rate) {
    add_figure(out, name, {static_cast<std::int64_t>(count), rate});
  };
  of_messages({"messages", "messages_details"}, messages_in(queue),
              queue.ready_rate + queue.unacknowledged_rate);
  of_messages({"messages_ready", "messages_ready_details"}, queue.messages_ready, queue.ready_rate);
  of_messages({"messages_unacknowledged", "messages_unacknowledged_details"}, queue.messages_unacknowledged,
              queue.unacknowledged_rate);
  // A script must not take a queue for empty whose messages nobody has counted.
  if (queue.state == "starting" || queue.state == "damaged")
    out["messages"] = out["messages_ready"] = nullptr;
  json::object stats{memory};
  add_figures(stats, queue_figure_names, queue.passed);
  out["message_stats"] = std::move(stats);
  out["messages_delayed"] = queue.messages_delayed;
  out["messages_dead_waiting"] = queue.messages_dead_waiting;
  out["message_bytes"] = queue.message_bytes;
  out["message_bytes_ready"] = queue.message_bytes;
  if (queue.group != 0) {
    out["group"] = queue.group;
    out["leader"] = queue.state == "down" ? json::value(nullptr) : json::value(text_of(queue.node));
    out["members"] = list_of(queue.members);
    out["online"] = list_of(queue.online);
  } else if (queue.type == "quorum" || queue.type == "stream") {
    // One replica, on its home node.
    out["leader"] = queue.node;
    out["members"] = json::array{text_of(queue.node)};
    out["online"] = queue.state == "down" ? json::array{} : json::array{text_of(queue.node)};
  }
  out["consumers"] = queue.consumers;
  // The part of the time in which a message could go out at once: all of it, unless some wait although there are consumers.
  const double capacity = queue.consumers == 0 ? 0 : queue.messages_ready == 0 ? 1 : 0;
  out["consumer_capacity"] = capacity;
  out["consumer_utilisation"] = capacity;
  out["oldest_message_since"] = queue.head_since == 0 ? json::value(nullptr) : json::value(queue.head_since);
  out["head_message_timestamp"] =
      queue.head_timestamp == 0 ? json::value(nullptr) : json::value(queue.head_timestamp);
  out["memory"] = queue.memory;
  if (queue.stream) {
    json::object stream{memory};
    stream["segments"] = queue.stream->segments;
    stream["first_offset"] = queue.stream->first_offset;
    stream["next_offset"] = queue.stream->next_offset;
    stream["reader_lag_max"] = queue.stream->lag_max;
    stream["reader_lags"] = json::array(queue.stream->lags.begin(), queue.stream->lags.end());
    out["stream"] = std::move(stream);
  }
  return out;
}

// A field that a queue does not have comes first.
using sort_key = std::variant<std::monostate, std::uint64_t, std::string_view>;

sort_key key_of(const queue_summary& queue, std::string_view field) {
  const auto text_if_any = [](const std::optional<std::string>& text) {
    return text ? sort_key{std::string_view{*text}} : sort_key{};
  };
  if (field == "messages") return messages_in(queue);
  if (field == "messages_ready") return queue.messages_ready;
  if (field == "messages_unacknowledged") return queue.messages_unacknowledged;
  if (field == "messages_delayed") return queue.messages_delayed;
  if (field == "messages_dead_waiting") return queue.messages_dead_waiting;
  if (field == "message_bytes") return queue.message_bytes;
  if (field == "consumers") return queue.consumers;
  if (field == "memory") return queue.memory;
  if (field == "durable") return std::uint64_t{queue.durable};
  if (field == "auto_delete") return std::uint64_t{queue.auto_delete};
  if (field == "exclusive") return std::uint64_t{queue.exclusive};
  if (field == "name") return std::string_view{queue.name};
  if (field == "vhost") return std::string_view{queue.vhost};
  if (field == "type") return std::string_view{queue.type};
  if (field == "node") return std::string_view{queue.node};
  if (field == "state") return std::string_view{queue.state};
  if (field == "policy") return text_if_any(queue.policy);
  if (field == "operator_policy") return text_if_any(queue.operator_policy);
  return {};
}

void put_in_order(std::vector<queue_summary>& queues, const listing& wanted) {
  std::stable_sort(queues.begin(), queues.end(), [&](const queue_summary& a, const queue_summary& b) {
    const auto x = key_of(a, wanted.sort), y = key_of(b, wanted.sort);
    return wanted.is_reverse ? y < x : x < y;
  });
}

// Each queue uses the same memory after the other: one tree of all of them takes 1.4 s for 100,000 queues.
std::string array_of(std::span<const queue_summary> queues, const listing& wanted) {
  std::string out = "[";
  unsigned char memory[8192];
  for (const auto& queue : queues) {
    json::monotonic_resource one{memory};
    if (out.size() > 1) out += ',';
    out += wanted.text_of(to_json(queue, &one));
  }
  out += ']';
  return out;
}

}  // namespace

response list_queues(const call& asked) {
  const auto wanted = listing::of(asked.request.query);
  if (!wanted) return error_response(wanted.error());
  const auto* const vhost = asked.find("vhost");
  broker_view::range which{.first = wanted->first(), .count = wanted->count()};
  which.sort = wanted->sort;
  which.is_reverse = wanted->is_reverse;
  which.chosen = wanted->filter();
  if (!asked.who->may_monitor()) which.is_seen = [&](std::string_view name) { return asked.may_see(name); };
  which.is_actor_seen = visible_actors{asked}.filter();
  auto found = asked.node.broker.list_queues(
      vhost == nullptr ? std::nullopt : std::optional<std::string_view>{*vhost}, which);
  if (!found) return error_response(404, "no virtual host " + *vhost);
  std::span<const queue_summary> shown = found->queues;
  if (!wanted->sort.empty() && !found->is_ordered) {
    put_in_order(found->queues, *wanted);
    const auto begin = std::min(wanted->first(), shown.size());
    shown = shown.subspan(begin, std::min(wanted->count(), shown.size() - begin));
  }
  return wanted->answer(array_of(shown, *wanted), {shown.size(), found->total, found->unfiltered});
}

void show_queue(const call& asked, const responder& answer) {
  const auto &vhost = asked["vhost"], &name = asked["queue"];
  const auto queue = visible_queue_in_path(asked);
  if (!queue) return answer(error_response(404, "no queue " + name + " in virtual host " + vhost));
  auto out = to_json(*queue);
  out["incoming"] = json::array{};
  out["deliveries"] = json::array{};
  add_consumers(asked, std::move(out), answer);
}

// Mirrored queues had one, and no broker has them today.
response refuse_action(const call&) { return error_response(400, "queue actions are no longer supported"); }

void set_queue(const call& asked, const responder& answer) {
  const auto& name = asked["queue"];
  if (name.starts_with("amq.")) return answer(error_response(401, "names that begin with amq. are reserved"));
  auto command = declaration(asked, "queues", {{"name", text_of(name)}});
  if (!command) return answer(error_response(command.error()));
  const auto where = find_topology(asked, asked["vhost"]);
  const bool is_new = where != nullptr && where->find_queue(name) == nullptr;
  carry_out(asked, std::get<declare_queue>(std::move(*command)), {is_new ? 201U : 204U, {}, {}, {}}, answer);
}

void erase_queue(const call& asked, const responder& answer) {
  carry_out(asked, queue_deletion{asked["queue"], has_flag(asked, "if-unused"), has_flag(asked, "if-empty")},
            done(), answer);
}

void empty_queue(const call& asked, const responder& answer) {
  carry_out(asked, queue_purge{asked["queue"]}, done(), answer);
}

}  // namespace posthorn::http
