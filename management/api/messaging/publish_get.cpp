// Messages that go in and out by hand, as in RabbitMQ's management API:
//
//   POST /api/exchanges/V/X/publish   {"properties": {}, "routing_key": K, "payload": T, "payload_encoding": "string"}
//                                     {"routed": true}, or false: no queue wanted it
//   POST …/publish?plan               the same, and nothing is published: {"routed": true, "queues": [], "bindings": [], "alternates": []}
//   POST /api/queues/V/Q/get          {"count": 1, "ackmode": "ack_requeue_true", "encoding": "auto", "truncate": 100}
//                                     an array of messages
#include "management/views/publish_get_view.hpp"

#include "access/definitions/topology_definitions.hpp"
#include "base/base64.hpp"
#include "base/readable_text.hpp"
#include "broker/interfaces/internal_actors.hpp"
#include "mailbox/message/envelope.hpp"
#include "management/api/core/handlers.hpp"
#include "management/api/core/json_answer.hpp"
#include "management/api/core/topology_request.hpp"
#include "management/api/core/visible_actors.hpp"
#include "management/api/messaging/routing_plan.hpp"
#include "management/views/durable_view.hpp"
#include "management/views/json_body.hpp"
#include "net/http/query.hpp"

#include <boost/json/array.hpp>
#include <boost/json/object.hpp>

#include <algorithm>
#include <array>
#include <charconv>
#include <cstdint>
#include <limits>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

namespace posthorn::http {
namespace {

namespace json = boost::json;

constexpr std::size_t short_text_max = 255;

struct text_field {
  std::string_view name;
  std::optional<std::string> basic_properties::*where;
};
constexpr std::array<text_field, 10> text_fields = {
    {{"content_type", &basic_properties::content_type},
     {"content_encoding", &basic_properties::content_encoding},
     {"correlation_id", &basic_properties::correlation_id},
     {"reply_to", &basic_properties::reply_to},
     {"expiration", &basic_properties::expiration},
     {"message_id", &basic_properties::message_id},
     {"type", &basic_properties::type},
     {"user_id", &basic_properties::user_id},
     {"app_id", &basic_properties::app_id},
     {"cluster_id", &basic_properties::cluster_id}}};

// A number, or one in a text: old clients send nothing else.
std::optional<std::int64_t> number_of(const json::value& value) {
  if (value.is_int64()) return value.get_int64();
  if (!value.is_string()) return std::nullopt;
  const std::string_view text = value.get_string();
  std::int64_t out = 0;
  const auto read = std::from_chars(text.data(), text.data() + text.size(), out);
  if (text.empty() || read.ec != std::errc{} || read.ptr != text.data() + text.size()) return std::nullopt;
  return out;
}

// Nothing: it is not there.
result<std::optional<std::uint64_t>> number_in(const json::object& from, std::string_view name,
                                               std::uint64_t most) {
  const auto* const value = from.if_contains(name);
  if (value == nullptr || value->is_null()) return std::optional<std::uint64_t>{};
  const auto number = number_of(*value);
  if (!number || *number < 0 || static_cast<std::uint64_t>(*number) > most)
    return refused("the field '" + std::string{name} + "' must be a number from 0 to " +
                   std::to_string(most));
  return std::optional{static_cast<std::uint64_t>(*number)};
}

result<basic_properties> properties_of(const json::object& from) {
  basic_properties out;
  for (const auto& [name, value] : from) {
    const auto known = std::find_if(
        text_fields.begin(), text_fields.end(),
        [&, asked = std::string_view{name}](const text_field& each) { return each.name == asked; });
    if (known == text_fields.end() || value.is_null()) continue;
    if (!value.is_string()) return refused("the property '" + std::string{name} + "' is not a string");
    const std::string_view text = value.get_string();
    if (text.size() > short_text_max)
      return refused("the property '" + std::string{name} + "' exceeds 255 bytes");
    out.*(known->where) = std::string{text};
  }
  const auto mode = number_in(from, "delivery_mode", UINT8_MAX);
  const auto priority = number_in(from, "priority", UINT8_MAX);
  const auto timestamp = number_in(from, "timestamp", INT64_MAX);
  for (const auto* const each : {&mode, &priority, &timestamp}) {
    if (!*each) return each->error();
  }
  if (*mode) out.delivery_mode = static_cast<std::uint8_t>(**mode);
  if (*priority) out.priority = static_cast<std::uint8_t>(**priority);
  out.timestamp = *timestamp;
  const auto* const headers = from.if_contains("headers");
  if (headers == nullptr || headers->is_null()) return out;
  auto table = headers->is_object() ? table_of(headers->get_object()) : std::nullopt;
  if (!table) return refused("the property 'headers' is not an object, or a name in it is too long");
  out.headers = std::move(*table);
  return out;
}

struct how_to_show {
  bool always_base64 = false;
  std::size_t size_max = std::numeric_limits<std::size_t>::max();
};

json::object as_json(const fetched_message& message, const how_to_show& how) {
  const auto payload = std::string_view{message.body}.substr(0, how.size_max);
  const bool is_text = !how.always_base64 && is_utf8(payload);
  return {{"payload_bytes", message.body.size()},
          {"redelivered", message.redelivered},
          {"exchange", text_of(message.exchange)},
          {"routing_key", text_of(message.routing_key)},
          {"message_count", message.remaining},
          {"properties", properties_as_json(message.properties)},
          {"payload", text_of(is_text ? std::string{payload} : base64_of(payload))},
          {"payload_encoding", is_text ? "string" : "base64"}};
}

result<fetch_order::fate> fate_of(std::string_view mode) {
  using enum fetch_order::fate;
  if (mode == "ack_requeue_true") return returned;
  if (mode == "ack_requeue_false") return taken;
  if (mode == "reject_requeue_true") return returned_failed;
  if (mode == "reject_requeue_false") return rejected;
  return refused(
      "the field 'ackmode' must be one of ack_requeue_true, ack_requeue_false, reject_requeue_true and "
      "reject_requeue_false");
}

result<std::string> payload_of(const std::string& text, std::string_view encoding) {
  if (encoding == "string") return text;
  if (encoding != "base64") return refused("the field 'payload_encoding' is neither string nor base64");
  auto octets = octets_of_base64(text);
  if (!octets) return refused("the field 'payload' is not valid Base64");
  return std::move(*octets);
}

result<publish_order> publish_order_of(const call& asked) {
  const auto body = json_body(asked.request);
  if (!body) return body.error();
  auto texts = texts_in(*body, {"routing_key", "payload", "payload_encoding"});
  if (!texts) return texts.error();
  const auto* const given = body->if_contains("properties");
  if (given == nullptr) return refused("the field 'properties' is missing");
  // Some clients have one kind of list for both.
  const bool is_empty_list = given->is_array() && given->get_array().empty();
  if (!given->is_object() && !is_empty_list) return refused("the field 'properties' is not an object");
  auto properties = is_empty_list ? basic_properties{} : properties_of(given->get_object());
  if (!properties) return properties.error();
  std::string encoded;
  encode_properties(*properties, encoded);
  if (const auto size_max = std::min(asked.node.properties_size_max(), envelope::properties_size_max);
      encoded.size() > size_max) {
    return refused("the properties take " + std::to_string(encoded.size()) +
                   " bytes, but an AMQP frame holds only " + std::to_string(size_max) +
                   ": move large headers into the payload, or raise amqp.frame_max");
  }
  if ((*texts)[0].size() > short_text_max) return refused("the field 'routing_key' exceeds 255 bytes");
  auto payload = payload_of((*texts)[1], (*texts)[2]);
  if (!payload) return payload.error();
  return publish_order{asked["vhost"],
                       asked.who->name,
                       exchange_in_path(asked["exchange"]),
                       std::move((*texts)[0]),
                       std::move(*properties),
                       std::move(*payload),
                       false,
                       asked.external};
}

bool wants_plan(const call& asked) {
  const auto parameters = parse_query(asked.request.query);
  return parameters && std::any_of(parameters->begin(), parameters->end(),
                                   [](const auto& each) { return each.first == "plan"; });
}

response plan_response(const call& asked, const publish_order& order) {
  const auto where = find_topology(asked, order.vhost);
  const auto* const exchange = where == nullptr ? nullptr : where->find_exchange(order.exchange);
  if (exchange == nullptr) return error_response(404, "there is no exchange '" + order.exchange + "'");
  auto plan = plan_of(*where, *exchange, order.routing_key, order.properties);
  const visible_actors actors{asked};
  std::vector<std::string> queues;
  for (const auto& queue : plan.queues) {
    if (!queue->of_actor || actors.contains(queue->name)) queues.push_back(queue->name);
  }
  std::erase_if(plan.bindings, [&](const binding_ptr& one) { return actors.hides(*where, *one); });
  std::erase_if(plan.by_chance, [&](const std::string& one) { return actors.hides(*where, one); });
  // The default exchange leads to durable actors, too, whether or not they exist.
  if (queues.empty() && order.exchange.empty() && order.vhost == "/" && asked.node.durable != nullptr &&
      !is_internal_actor(order.routing_key) && asked.node.durable->knows(order.routing_key))
    queues.push_back(order.routing_key);
  json::array bindings;
  for (const auto& binding : plan.bindings) bindings.push_back(entry_of(*binding, order.vhost));
  return json_response(json::object{{"routed", !queues.empty() || !plan.queues.empty()},
                                    {"queues", list_of(queues)},
                                    {"bindings", std::move(bindings)},
                                    {"alternates", list_of(plan.alternates)},
                                    {"by_chance", list_of(plan.by_chance)}});
}

}  // namespace

json::object properties_as_json(const basic_properties& properties) {
  json::object out;
  for (const auto& [name, where] : text_fields) {
    if (const auto& value = properties.*where) out[name] = text_of(*value);
  }
  if (properties.delivery_mode) out["delivery_mode"] = *properties.delivery_mode;
  if (properties.priority) out["priority"] = *properties.priority;
  if (properties.timestamp) out["timestamp"] = *properties.timestamp;
  if (properties.headers) out["headers"] = to_json(*properties.headers);
  return out;
}

void publish_message(const call& asked, const responder& answer) {
  auto order = publish_order_of(asked);
  if (!order) return answer(error_response(order.error()));
  if (wants_plan(asked)) return answer(plan_response(asked, *order));
  if (asked.node.mail == nullptr) return answer(error_response(503, "there are no queues here"));
  asked.node.mail->publish(std::move(*order), [answer](const std::variant<bool, refusal>& done) {
    const auto* const no = std::get_if<refusal>(&done);
    answer(no != nullptr ? refusal_response(*no)
                         : json_response(json::object{{"routed", std::get<bool>(done)}}));
  });
}

void fetch_messages(const call& asked, const responder& answer) {
  const auto body = json_body(asked.request);
  if (!body) return answer(error_response(body.error()));
  const auto texts = texts_in(*body, {"ackmode", "encoding"});
  if (!texts) return answer(error_response(texts.error()));
  const auto then = fate_of((*texts)[0]);
  if (!then) return answer(error_response(then.error()));
  how_to_show how;
  how.always_base64 = (*texts)[1] == "base64";
  if (!how.always_base64 && (*texts)[1] != "auto")
    return answer(error_response(400, "the field 'encoding' is neither auto nor base64"));
  const auto truncate = number_in(*body, "truncate", INT64_MAX);
  if (!truncate) return answer(error_response(truncate.error()));
  if (*truncate) how.size_max = **truncate;
  const auto* const wanted = body->if_contains("count");
  const auto count = wanted == nullptr ? std::nullopt : number_of(*wanted);
  if (!count) return answer(error_response(400, "the field 'count' is missing or not a number"));
  if (*count == 0) return answer(json_response(json::array{}));
  if (asked.node.mail == nullptr) return answer(error_response(503, "there are no queues here"));
  // As in RabbitMQ, a number below 0 means all.
  const auto count_max = *count < 0 ? UINT64_MAX : static_cast<std::uint64_t>(*count);
  asked.node.mail->fetch({asked["vhost"], asked.who->name, asked["queue"], count_max, *then, asked.external},
                         [answer, how](const std::variant<std::vector<fetched_message>, refusal>& done) {
                           if (const auto* const no = std::get_if<refusal>(&done))
                             return answer(refusal_response(*no));
                           json::array out;
                           for (const auto& each : std::get<0>(done)) out.push_back(as_json(each, how));
                           answer(json_response(out));
                         });
}

}  // namespace posthorn::http
