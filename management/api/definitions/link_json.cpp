#include "management/api/definitions/link_json.hpp"

#include "base/answer_field.hpp"
#include "base/readable_text.hpp"
#include "management/api/core/json_answer.hpp"
#include "management/views/link_words.hpp"

#include <array>
#include <cmath>
#include <ctime>
#include <string>
#include <utility>

namespace posthorn::http {
namespace {

namespace json = boost::json;

json::object link_end_as_json(const link_end_report& end) {
  json::object out;
  out["uri"] = text_of(end.uri);
  out["protocol"] = text_of(end.protocol);
  out["vhost"] = text_of(end.vhost);
  out["local"] = end.is_local;
  if (end.queue) out["queue"] = text_of(*end.queue);
  if (end.exchange) out["exchange"] = text_of(*end.exchange);
  if (end.exchange_key) out["exchange_key"] = text_of(*end.exchange_key);
  if (end.address) out["address"] = text_of(*end.address);
  return out;
}

std::string link_timestamp(std::uint64_t milliseconds) {
  const auto seconds = static_cast<std::time_t>(milliseconds / 1000);
  std::tm parts{};
  ::gmtime_r(&seconds, &parts);
  std::array<char, 32> out{};
  return {out.data(), std::strftime(out.data(), out.size(), "%Y-%m-%d %H:%M:%S", &parts)};
}

json::object common_link_status(const json::value& link) {
  json::object out;
  for (const auto* const field : {"node", "vhost", "id", "path", "exactly_once", "forwarded", "failures",
                                  "returned", "rate", "pending", "lag", "last_error"})
    out[field] = part(link, field);
  out["timestamp"] = link_timestamp(number_at(link, "since"));
  out["blocked_status"] = text_at(link, "state") == "blocked" ? "blocked" : "running";
  return out;
}

// In RabbitMQ, a blocked link counts as running.
std::string rabbitmq_link_state(const json::value& link, const char* down) {
  const auto state = text_at(link, "state");
  return state == "down" ? down : state == "starting" ? "starting" : "running";
}

}  // namespace

json::object link_as_json(const link_report& link, std::string_view node) {
  json::object out;
  out["kind"] = text_of(link_word(link.kind));
  out["vhost"] = text_of(link.vhost);
  out["name"] = text_of(link.name);
  out["id"] = text_of(link.id);
  out["node"] = text_of(node);
  out["path"] = text_of(link.path);
  out["source"] = link_end_as_json(link.source);
  out["destination"] = link_end_as_json(link.destination);
  out["state"] = text_of(link_word(link.state));
  out["since"] = link.since;
  out["exactly_once"] = link.is_exactly_once;
  out["forwarded"] = link.forwarded;
  out["returned"] = link.returned;
  out["failures"] = link.failures;
  out["rate"] = std::round(link.rate * 10) / 10;
  out["pending"] = link.pending;
  for (const auto* const field : {"lag", "remaining", "last_error", "last_error_at"}) out[field] = nullptr;
  if (link.lag) out["lag"] = *link.lag;
  if (link.remaining) out["remaining"] = *link.remaining;
  if (!link.last_error.empty()) {
    out["last_error"] = text_of(utf8_text(link.last_error));
    out["last_error_at"] = link.last_error_at;
  }
  return out;
}

json::object as_shovel_status(const json::value& link) {
  auto out = common_link_status(link);
  out["name"] = part(link, "name");
  out["type"] = "dynamic";
  out["state"] = rabbitmq_link_state(link, "terminated");
  if (text_at(link, "state") == "down") out["reason"] = text_at(link, "last_error");
  const auto& remaining = part(link, "remaining");
  for (const auto* const field : {"remaining", "remaining_unacked"})
    out[field] = remaining.is_null() ? json::value("unlimited") : remaining;
  for (const auto& [end, prefix] : {std::pair{"source", "src_"}, std::pair{"destination", "dest_"}}) {
    for (const auto* const field : {"uri", "protocol", "queue", "exchange", "exchange_key", "address"}) {
      const auto& value = part(part(link, end), field);
      if (!value.is_null()) out[std::string{prefix} + field] = value;
    }
  }
  return out;
}

json::object as_federation_status(const json::value& link) {
  auto out = common_link_status(link);
  const std::string type =
      text_at(link, "kind") == link_word(link_kind::federated_queue) ? "queue" : "exchange";
  out["type"] = type;
  out[type] = part(part(link, "destination"), type);
  out["upstream_" + type] = part(part(link, "source"), type);
  out["upstream"] = part(link, "name");
  out["uri"] = part(part(link, "source"), "uri");
  out["status"] = rabbitmq_link_state(link, "error");
  if (text_at(link, "state") == "down") out["error"] = text_at(link, "last_error");
  return out;
}

}  // namespace posthorn::http
