// Durable actors: their kinds, what one of them knows, and messages to it.
//
//   GET  /api/actors/kinds                                    with the messages that each handles, and their fields
//   GET  /api/actors/durable?prefix=order/&after=NAME&count=100&first=waiting
//   GET  /api/actors/inside?name=order/7&events_before=N      state, events, reminders, timers
//   POST /api/actors/send   {"name": "order/7", "type": "Charge", "body": {"amount": 5}}
//   POST /api/actors/ask    the same, with "timeout_ms"
//
// Whoever looks inside or asks may read the queue of the actor's name. Whoever sends or asks may publish to the default exchange.
#include "base/json_numbers.hpp"
#include "base/json_parse.hpp"
#include "base/json_text.hpp"
#include "broker/interfaces/internal_actors.hpp"
#include "broker/interfaces/requests.hpp"
#include "management/api/core/given_values.hpp"
#include "management/api/core/handlers.hpp"
#include "management/api/core/json_answer.hpp"
#include "management/api/durable/actor_request.hpp"
#include "management/api/durable/durable_json.hpp"
#include "management/views/cluster_view.hpp"

#include <boost/json/array.hpp>

#include <algorithm>
#include <array>
#include <utility>
#include <variant>

namespace posthorn::http {
namespace {

namespace json = boost::json;

// Gives null for a text that is no JSON.
json::value printed_value(const std::string& text) { return parse_json(text, 1100).value; }

json::value known_date(std::int64_t at) { return at == 0 ? json::value(nullptr) : json::value(at); }

json::object typed_as_json(const typed_json& message) {
  json::object out;
  out["type"] = text_of(message.type);
  out["body"] = printed_value(message.json);
  return out;
}

json::array timers_as_json(const std::vector<durable_inside::timer>& all) {
  json::array out;
  for (const auto& timer : all) {
    auto one = typed_as_json(timer.message);
    one["name"] = text_of(timer.name);
    one["due_at"] = timer.due_at;
    one["period_ms"] = timer.period;
    out.push_back(std::move(one));
  }
  return out;
}

// The caller has read its own fields of `given`.
std::variant<actor_request, response> actor_message_of(const call& asked, given_values& given, bool reads) {
  if (asked.node.durable == nullptr || asked.node.mail == nullptr) return nothing_here(asked);
  const auto name = given.text("name"), type = given.text("type");
  const auto* const body = given.find("body");
  if (const auto wrong = given.fault()) return error_response(*wrong);
  if (!name || !type || (body != nullptr && !body->is_object()))
    return error_response(
        400, R"(a message is such as {"name": "order/7", "type": "Charge", "body": {"amount": 5}})");
  const vhost_access permissions{asked.permissions("/")};
  if (const auto no = permissions.publish("")) return error_response(401, no->text);
  typed_json message{*type, body == nullptr ? "{}" : with_digits_of(asked.request.body, json_text(*body))};
  if (const auto checked = asked.node.durable->check_message(*name, message); !checked)
    return error_response(checked.error());
  if (auto no = reads ? refusal_to_see(asked, "/", *name) : std::nullopt) return *no;
  actor_request out{asked, *name, std::move(message)};
  if (const auto& key = asked.request.idempotency_key) out.set_key(*key);
  return out;
}

std::int64_t shards_led_here(const cluster_view& cluster, const std::string& kind,
                             const kind_placement* placed) {
  if (placed == nullptr || !placed->is_sharded())
    return cluster.home_of_actor(kind + "/0") == cluster.self() ? 1 : 0;
  const auto now = cluster.summary();
  return std::count_if(placed->groups.begin(), placed->groups.end(), [&](const auto& one) {
    const auto* const shard = now.find(one.second);
    return shard != nullptr && shard->leader == cluster.self();
  });
}

}  // namespace

json::object durable_as_json(const durable_summary& actor) {
  json::object out;
  out["name"] = text_of(actor.name);
  out["awake"] = actor.is_awake;
  out["waiting"] = actor.waiting;
  out["last_turn_at"] = known_date(actor.last_turn_at);
  out["failures"] = actor.failures;
  out["state_bytes"] = actor.state_size ? json::value(*actor.state_size) : json::value(nullptr);
  return out;
}

json::object kind_as_json(const kind_summary& kind) {
  json::object out;
  out["name"] = text_of(kind.name);
  out["awake"] = kind.awake;
  out["waiting"] = kind.waiting;
  out["turns"] = kind.turns;
  out["last_turn_at"] = known_date(kind.last_turn_at);
  out["failures"] = kind.failures;
  out["memory_bytes"] = kind.memory;
  return out;
}

response list_actor_kinds(const call& asked) {
  if (asked.node.durable == nullptr) return nothing_here(asked);
  json::array out;
  for (const auto& kind : asked.node.durable->list_kinds()) {
    if (is_internal_actor(kind.name) && !asked.who->may_administer()) continue;
    // Several programs of a cluster may know a kind, and only those that run some of its actors list it.
    const auto* const cluster = if_member(asked.node.cluster);
    const auto* const placed = asked.access->placement_of(kind.name);
    const auto led = cluster != nullptr ? shards_led_here(*cluster, kind.name, placed) : 1;
    if (led == 0) continue;
    json::object forms;
    for (const auto& form : asked.node.durable->list_forms(kind.name))
      forms[form.type] = printed_value(form.json);
    auto one = kind_as_json(kind);
    if (cluster != nullptr) one["shards_led"] = led;
    if (placed != nullptr && placed->is_sharded()) {
      one["service"] = text_of(placed->service);
      one["shards"] = placed->groups.size();
    }
    one["workflow"] = kind.is_workflow;
    if (const auto described = asked.node.durable->describe_kind(kind.name)) {
      one["indexes"] = list_of(described->indexes);
      if (kind.is_workflow) {
        one["input"] = text_of(described->input);
        one["signals"] = list_of(described->signals);
        one["updates"] = list_of(described->updates);
      }
    }
    one["messages"] = std::move(forms);
    out.push_back(std::move(one));
  }
  return json_response(out);
}

result<durable_range> durable_range_in(given_values& given) {
  // They stand in the order of durable_range::figure.
  constexpr std::array<std::string_view, 4> figures{"", "waiting", "failures", "last_turn_at"};
  durable_range which;
  which.prefix = given.text("prefix").value_or("");
  which.after = given.text("after").value_or("");
  which.count_max = given.number("count", 1, 1000).value_or(which.count_max);
  const auto first = std::find(figures.begin(), figures.end(), given.text("first").value_or(""));
  if (const auto wrong = given.fault()) return *wrong;
  if (first == figures.end()) return refused("'first' must be waiting, failures or last_turn_at");
  which.first = static_cast<durable_range::figure>(first - figures.begin());
  return which;
}

response list_durable_actors(const call& asked) {
  if (asked.node.durable == nullptr) return nothing_here(asked);
  auto given = given_values::in_query(asked.request);
  const auto which = durable_range_in(given);
  if (!which) return error_response(which.error());
  const auto found = asked.node.durable->list_actors(*which);
  if (!found) return error_response(found.error());
  json::array actors;
  for (const auto& actor : found->actors) actors.push_back(durable_as_json(actor));
  json::object out;
  out["actors"] = std::move(actors);
  out["next"] = found->next.empty() ? json::value(nullptr) : json::value(text_of(found->next));
  return json_response(out);
}

response show_actor_inside(const call& asked) {
  if (asked.node.durable == nullptr) return nothing_here(asked);
  auto given = given_values::in_query(asked.request);
  const auto name = given.text("name");
  const auto before = given.number("events_before", 1, SIZE_MAX).value_or(SIZE_MAX);
  if (const auto wrong = given.fault()) return error_response(*wrong);
  if (!name) return error_response(400, "the query parameter 'name' is missing, for example ?name=order/7");
  if (auto no = refusal_to_see(asked, "/", *name)) return *no;
  const auto found = asked.node.durable->look_inside(*name, before);
  if (!found) return error_response(found.error());
  json::array events;
  for (const auto& event : found->events) {
    auto one = typed_as_json(event.what);
    one["number"] = event.number;
    events.push_back(std::move(one));
  }
  auto out = durable_as_json(found->summary);
  out["schema_version"] = found->schema_version;
  out["state"] = printed_value(found->state);
  out["state_event"] = found->state_event;
  out["last_event"] = found->last_event;
  out["events"] = found->has_journal ? json::value(std::move(events)) : json::value(nullptr);
  out["reminders"] = timers_as_json(found->reminders);
  out["timers"] = timers_as_json(found->timers);
  return json_response(out);
}

void send_to_actor(const call& asked, const responder& answer) {
  auto given = given_values::in_body(asked.request);
  const auto made = actor_message_of(asked, given, /*reads=*/false);
  if (const auto* const no = std::get_if<response>(&made)) return answer(*no);
  const auto& message = std::get<actor_request>(made);
  if (asked.request.idempotency_key) return message.send_with_used_key(done(), answer);
  message.send(done(), answer);
}

void ask_actor(const call& asked, const responder& answer) {
  constexpr std::size_t timeout_default = 5000, timeout_max = 20'000;
  auto given = given_values::in_body(asked.request);
  const auto timeout = given.number("timeout_ms", 1, timeout_max).value_or(timeout_default);
  const auto made = actor_message_of(asked, given, /*reads=*/true);
  if (const auto* const no = std::get_if<response>(&made)) return answer(*no);
  const auto take =
      [answer, why = std::get<actor_request>(made).wait_reason()](const std::optional<typed_json>& came) {
        if (came && came->type == requests::conflict_type) return answer(key_conflict());
        auto out = came ? typed_as_json(*came) : json::object{};
        out["answered"] = came.has_value();
        if (const auto reason = came ? std::string{} : why(); !reason.empty())
          out["reason"] = text_of(reason);
        answer(json_response(out));
      };
  std::get<actor_request>(made).await_reply(std::chrono::milliseconds{static_cast<std::int64_t>(timeout)},
                                            take, answer);
}

}  // namespace posthorn::http
