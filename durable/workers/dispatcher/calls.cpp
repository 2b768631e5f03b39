#include "durable/workers/dispatcher/calls.hpp"

#include <algorithm>

#include "access/service_manifest.hpp"
#include "base/json_parse.hpp"
#include "base/json_text.hpp"
#include "base/readable_text.hpp"
#include "broker/interfaces/actor_names.hpp"
#include "broker/interfaces/internal_actors.hpp"
#include "broker/interfaces/requests.hpp"
#include "durable/controls/core/stored_numbers.hpp"
#include "durable/requests/call_envelope.hpp"
#include "durable/state/known_senders.hpp"
#include "durable/turns/recorded_replies.hpp"
#include "mailbox/message/calling_user.hpp"
#include "mailbox/message/outbox_ids.hpp"
#include "mailbox/message/properties.hpp"
#include "mailbox/routing/delayed.hpp"

namespace posthorn::workers {

namespace {

constexpr std::string_view call_content_type = "application/json";
constexpr std::int64_t generated_key_slack = 60'000;
// An actor stores the names of senders and sessions with each state, so they are kept short.
constexpr std::size_t short_digest_size = 32;

std::string_view short_field(const fields& from, std::string_view name, std::size_t size_min,
                             std::size_t size_max = envelope::name_size_max) {
  const auto text = from.text_or(name);
  if (text.size() < size_min || text.size() > size_max)
    throw invalid_item{"the field " + in_quotes(name) + " must have " + std::to_string(size_min) + " to " +
                       std::to_string(size_max) + " bytes"};
  return text;
}

std::string manifest_json_in(const fields& hello) {
  if (!hello.raw().at("manifest").is_number()) return json_text(hello.object("manifest").raw());
  const auto body = hello.body("manifest");
  return {reinterpret_cast<const char*>(body.data()), body.size()};
}

std::string_view type_of_call(const fields& call, call_verb verb) {
  constexpr std::array commands{requests::cancel_type,    requests::retry_type, requests::skip_type,
                                requests::terminate_type, requests::steps_type, requests::join_type,
                                requests::start_type,     requests::reset_type, requests::history_type};
  const auto type = short_field(call, "type", verb == call_verb::publish ? 0 : 1);
  if (type.starts_with("posthorn.") &&
      (verb == call_verb::publish || std::ranges::count(commands, type) == 0))
    throw invalid_item{"the message type " + in_quotes(type) + " is reserved"};
  return type;
}

std::int64_t number_of_call(const fields& call) {
  const auto number = call.number("number");
  if (number == 0) throw invalid_item{"the field 'number' must be at least 1"};
  return number;
}

void add_key_of_call(const fields& call, std::string_view account, bool is_in_session, field_table& headers) {
  const auto digest = requests::scoped_digest(account, short_field(call, "key", 1, requests::key_size_max));
  std::string key{requests::private_key_prefix};
  key.reserve(key.size() + digest.size());
  if (is_in_session) {
    const auto number = number_of_call(call), first_open = call.number_or("open");
    if (first_open > number) throw invalid_item{"the field 'open' must not exceed 'number'"};
    if (first_open != 0)
      headers.add(std::string{requests::first_open_header}, field_value::of_long(first_open));
    key.append(digest, 0, short_digest_size).append(1, '.').append(std::to_string(number));
  } else {
    key += digest;
  }
  headers.add(std::string{requests::key_header}, field_value::of_string(std::move(key)));
  if (const auto within = call.number_or("within"); call.flag("generated") && within != 0)
    headers.add(std::string{requests::key_retention_header},
                field_value::of_long(within + generated_key_slack));
}

void add_sender_of_call(const fields& call, std::string_view account, field_table& headers) {
  const auto digest = requests::scoped_digest(account, short_field(call, "sender", 1));
  headers.add(std::string{sender_number::sender_header},
              field_value::of_string(digest.substr(0, short_digest_size)));
  headers.add(std::string{sender_number::number_header}, field_value::of_long(number_of_call(call)));
}

// The sends of one client to one actor keep their order. A client numbers its calls, and repeats them under their numbers.
sender_stamp stamp_of_send(const fields& call, std::string_view account) {
  const auto session = call.has("sender") ? call.text_or("sender") : short_field(call, "session", 0);
  const auto to = call.text_or("to");
  if (session.empty() || call.number_or("delay") != 0 || to.find('/') == std::string_view::npos) return {};
  // A session may span several receivers, and a full one must not hold the sends to the others.
  return {lasting_hash(to, sender_named(session, account)), static_cast<std::uint64_t>(call.number_or("id"))};
}

field_table headers_of_call(const fields& call, call_verb verb, std::string_view account) {
  field_table headers;
  const bool is_in_session =
      verb == call_verb::request && call.has("key") && call.flag("generated") && call.has("number");
  if (call.has("key")) {
    if (verb == call_verb::publish) throw invalid_item{"a publish cannot have a 'key'"};
    add_key_of_call(call, account, is_in_session, headers);
  } else if (verb == call_verb::request) {
    headers.add(std::string{requests::reply_always_header}, field_value::of_bool(true));
  }
  if (call.has("sender") || (call.has("number") && !is_in_session)) {
    if (verb != call_verb::send) throw invalid_item{"only a send can have a 'sender' and a 'number'"};
    add_sender_of_call(call, account, headers);
  }
  if (const auto delay = call.number_or("delay"); delay != 0) {
    if (verb != call_verb::send || is_name_of_router(call.text_or("to")) ||
        call.text_or("type").starts_with("posthorn."))
      throw invalid_item{"only a send to an actor or a queue can have a 'delay'"};
    if (delay > requests::delay_max.count()) throw invalid_item{"a 'delay' must not exceed ten years"};
    headers.add(std::string{scheduled_delay_header}, field_value::of_long(delay));
  }
  if (const auto trace = short_field(call, "traceparent", 0); !trace.empty())
    headers.add("traceparent", field_value::of_string(trace));
  return headers;
}

}  // namespace

worker_info read_hello(const item& hello) {
  const fields given{hello};
  if (given.text("t") != "hello") throw invalid_item{"the first item must be 'hello'"};
  worker_info out;
  out.name = short_field(given, "name", 0);
  out.sdk = short_field(given, "sdk", 0);
  if (!given.has("manifest")) return out;
  auto manifest = parse_manifest(manifest_json_in(given));
  if (!manifest) throw invalid_item{manifest.error().text};
  out.manifest = std::make_shared<const service_manifest>(std::move(*manifest));
  out.credit = credit_in(hello);
  return out;
}

item welcome_item(std::string_view node, worker_id worker, std::chrono::milliseconds silence_max) {
  item out;
  out.head = {{"t", "welcome"},
              {"node", json_of_text(node)},
              {"features", boost::json::array{"workflow-controls", "activities", "capnp-kinds", "warnings",
                                              "live", release_0_5_feature}},
              {"frameMax", frame_size_max},
              {"bodyMax", body_size_max},
              {"silenceMax", silence_max.count()}};
  if (worker != 0) out.head.emplace("worker", std::to_string(worker));
  return out;
}

item error_item(std::string_view text, bool may_retry) {
  item out;
  out.head = {{"t", "error"}, {"text", json_of_text(text)}, {"retry", may_retry}};
  return out;
}

call_verb verb_of_call(const item& call) {
  const auto verb = fields{call}.text("do");
  if (verb == "request") return call_verb::request;
  if (verb == "send") return call_verb::send;
  if (verb == "publish") return call_verb::publish;
  if (verb == "find") return call_verb::find;
  if (verb == "control") return call_verb::control;
  if (verb == "watch") return call_verb::watch;
  if (verb == "read") return call_verb::read;
  throw invalid_item{"the field 'do' must be request, send, publish, find, control, watch or read"};
}

envelope_ptr envelope_of_call(const item& call, const call_origin& from) {
  const fields given{call};
  const auto verb = verb_of_call(call);
  expects(verb <= call_verb::publish, "the other calls have no message");
  call_fields out;
  if (const auto type = type_of_call(given, verb); !type.empty()) out.type = type;
  out.headers = headers_of_call(given, verb, from.account);
  if (verb == call_verb::send) out.stamp = stamp_of_send(given, from.account);
  if (verb == call_verb::request) {
    out.reply_to = from.reply_to;
    out.correlation = from.correlation;
  }
  const auto body = given.json_body("body");
  if (verb == call_verb::publish) {
    out.exchange = short_field(given, "exchange", 0);
    out.to = short_field(given, "routingKey", 0);
  } else {
    out.to = short_field(given, "to", 1);
    out.user_text = from.user_text;
  }
  return make_call_envelope(out, body);
}

actor_selection selection_of_call(const item& call) {
  const fields given{call};
  const auto kind = short_field(given, "kind", 1);
  if (kind.find('/') != std::string_view::npos || is_internal_actor(kind))
    throw invalid_item{in_quotes(kind) + " cannot be the name of a kind"};
  actor_selection out;
  out.prefix = std::string{kind} + '/';
  out.after = short_field(given, "after", 0);
  out.count_max = static_cast<std::size_t>(given.number("count"));
  if (out.count_max == 0 || out.count_max > find_count_max)
    throw invalid_item{"the field 'count' must be from 1 to " + std::to_string(find_count_max)};
  if (given.has("index") != given.has("value")) throw invalid_item{"'index' and 'value' need each other"};
  out.index = short_field(given, "index", given.has("index") ? 1 : 0);
  out.value = short_field(given, "value", 0);
  return out;
}

control::control_call control_of_call(const item& call, control::caller by) {
  const fields given{call};
  const auto body = given.json_body("body");
  const std::string_view text{reinterpret_cast<const char*>(body.data()), body.size()};
  auto arguments = parse_json(text).value;
  if (!arguments.is_object()) throw invalid_item{"the body of a control call must be a JSON object"};
  if (const auto exact = control::check_stored_numbers(arguments.get_object(), text); !exact)
    throw invalid_item{exact.error().text};
  return {std::string{short_field(given, "op", 1)}, std::move(arguments.get_object()), std::move(by)};
}

envelope_ptr poll_for_reply(const envelope& request) {
  constexpr std::string_view no_fields = "{}";
  const auto call = requests::call::of(request.properties());
  if (call.key.empty()) return nullptr;
  return make_call_envelope({.to = request.routing_key(),
                             .type = requests::poll_type,
                             .reply_to = call.reply_to,
                             .correlation = call.correlation,
                             .headers = decode_table(headers_of(request.properties())).value()},
                            std::as_bytes(std::span{no_fields}));
}

item reply_item(std::int64_t id) {
  constexpr std::size_t usual_field_count = 4;
  item out;
  out.head.reserve(usual_field_count);
  out.head.emplace("t", "reply");
  out.head.emplace("id", id);
  return out;
}

item reply_item(std::int64_t id, const envelope& reply) {
  const auto body = reply.body();
  if (body.size() > body_size_max)
    return reply_item(id, call_error::invalid,
                      "the reply exceeds " + std::to_string(body_size_max) + " bytes");
  const auto decoded = requests::call::of(reply.properties());
  if (decoded.is_not_found) {
    const auto why = parse_json({reinterpret_cast<const char*>(body.data()), body.size()}).value;
    if (why.is_string()) return reply_item(id, call_error::not_found, why.get_string());
  }
  auto out = reply_item(id);
  const auto type = decoded.type;
  out.head.emplace("type", json_of_text(type));
  const bool is_rejection =
      type == error_reply_type && !body.empty() && body.back() == std::byte{requests::rejection_mark};
  if (is_rejection) out.head.emplace("rejection", true);
  out.head.emplace("body", out.add_body(body.first(body.size() - (is_rejection ? 1 : 0))));
  const auto content = text_property(reply.properties(), property::content_type).value_or("");
  if (content != call_content_type) out.head.emplace("contentType", json_of_text(content));
  return out;
}

item reply_item(std::int64_t id, const result<std::vector<std::string>>& names) {
  if (!names) {
    const auto& why = names.error();
    return reply_item(id, why.code == errc::refused ? call_error::invalid : call_error::unavailable,
                      why.text);
  }
  auto out = reply_item(id);
  out.head.emplace("names", boost::json::array(names->begin(), names->end()));
  return out;
}

item reply_item(std::int64_t id, const control::call_outcome& how) {
  if (how.failure) return reply_item(id, static_cast<call_error>(how.failure->kind), how.failure->what());
  const auto text = json_text(how.value);
  if (text.size() > body_size_max)
    return reply_item(id, call_error::invalid, "the reply is too large: ask for fewer entries");
  auto out = reply_item(id);
  out.head.emplace("type", requests::result_type);
  out.head.emplace("body", out.add_body(std::as_bytes(std::span{text})));
  return out;
}

item conflict_item(std::int64_t id) {
  auto out = reply_item(id);
  out.head.emplace("error", "conflict");
  out.head.emplace("text", json_of_text(recorded_reply::conflict_reason));
  return out;
}

item reply_item(std::int64_t id, call_error what, std::string_view text) {
  constexpr std::array names{"invalid", "forbidden", "not_found", "timeout", "unavailable", "overloaded"};
  auto out = reply_item(id);
  out.head.emplace("error", names.at(static_cast<std::size_t>(what)));
  out.head.emplace("text", json_of_text(text));
  return out;
}

}  // namespace posthorn::workers
