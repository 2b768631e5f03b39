// The routes by which applications call durable actors and workflows (docs/services/applications.md).
//
//   POST /actors/KIND/ID/MESSAGE?wait=SECONDS   the body has the fields; the response is the reply
//        …&deadline=SECONDS                     the actor drops the call unless it begins within this time
//   POST /actors/KIND/ID/posthorn.start         starts a run, optionally with a signal or an update
//   GET  /actors/KIND/ID/replies/KEY            the reply to an earlier request of this user
//   GET  /actors/openapi.json
//
// The first three require the permission to write to the name KIND/ID in the virtual host "/".
#include "management/api/durable/applications.hpp"

#include "access/service_rights.hpp"
#include "base/json_numbers.hpp"
#include "base/json_text.hpp"
#include "base/readable_text.hpp"
#include "broker/interfaces/requests.hpp"
#include "management/api/core/given_values.hpp"
#include "management/api/core/handlers.hpp"
#include "management/api/core/json_answer.hpp"
#include "management/api/durable/call_limits.hpp"
#include "management/api/durable/call_tokens.hpp"
#include "management/api/durable/openapi.hpp"
#include "management/api/durable/run_request.hpp"
#include "management/api/durable/schedules.hpp"
#include "management/views/field_check.hpp"
#include "net/http/query.hpp"

#include <sodium.h>

#include <algorithm>
#include <array>
#include <cmath>

namespace posthorn::http {
namespace {

// Returns the kind of the actor in the path, if the user may call that actor.
std::variant<kind_description_ptr, response> callable_kind(const call& asked) {
  if (asked.node.durable == nullptr || asked.node.mail == nullptr) return nothing_here(asked);
  if (auto refused = refusal_to_call(asked)) return std::move(*refused);
  auto kind = asked.node.durable->describe_kind(asked["kind"]);
  if (!kind) return no_such_kind(asked, asked["kind"]);
  if (const auto valid = asked.node.durable->check_name(actor_in_path(asked)); !valid)
    return error_response(valid.error());
  return kind;
}

response no_such_message(const kind_description& kind, const std::string& type) {
  std::string names;
  for (const auto& message : kind.messages) names += (names.empty() ? "" : ", ") + message.name;
  return error_response(404, "the kind " + in_quotes(kind.name) + " does not handle the message type " +
                                 in_quotes(type) + (names.empty() ? "" : ": it handles " + names));
}

// Returns nullopt unless the text is a number of seconds, from a millisecond to a day.
std::optional<std::chrono::milliseconds> deadline_in(const std::string& text) {
  constexpr double seconds_min = 0.001, seconds_max = 86'400;
  const auto value = json_value(text);
  const auto seconds = value && value->is_number() ? value->to_number<double>() : 0;
  if (seconds < seconds_min || seconds > seconds_max) return std::nullopt;
  return std::chrono::milliseconds{std::llround(seconds * 1000)};
}

response refusal_for_application(const refusal& why) {
  if (why.why == refusal::kind::not_implemented) return error_response(400, why.text);
  if (why.why != refusal::kind::precondition_failed) return refusal_response(why);
  return error_response(429, "the actor's mailbox is full or cannot store messages now: try again later");
}

// A `std::random_device` for each key took 2 % of a call, so one system call serves 64 keys.
std::string new_idempotency_key() {
  constexpr std::size_t key_size = 16;
  thread_local std::array<unsigned char, 64 * key_size> entropy{};
  thread_local std::size_t left = 0;
  if (left == 0) randombytes_buf(entropy.data(), left = entropy.size());
  left -= key_size;
  std::array<char, 2 * key_size + 1> digits{};
  return sodium_bin2hex(digits.data(), digits.size(), &entropy.at(left), key_size);
}

std::string url_of_reply(const call& asked, const std::string& key) {
  constexpr std::size_t usual_size = 100;
  std::string out;
  out.reserve(usual_size);
  out.append(asked.request.path_prefix)
      .append("/actors/")
      .append(percent_encoded(asked["kind"]))
      .append(1, '/');
  out.append(percent_encoded(asked["id"])).append("/replies/").append(percent_encoded(key));
  return out;
}

response reply_is_pending(const std::string& url) {
  auto out = json_response({{"url", url}}, 202);
  out.headers.emplace_back("Location", url);
  return out;
}

// `url` is empty if the reply is not recorded, and `reason` if none is known.
response reply_is_late(const std::string& url, const std::string& reason) {
  const auto why = reason.empty() ? "" : " (" + reason + ')';
  if (url.empty()) return error_response(504, "the actor did not reply in time" + why);
  auto out =
      error_response(504, "the actor has not replied yet" + why + ", and the request goes on: fetch " + url);
  out.headers.emplace_back("Location", url);
  return out;
}

response response_of_reply(const std::optional<typed_json>& reply, const std::string& url) {
  if (!reply) return reply_is_late(url, "");
  if (reply->type == requests::done_type) return done();
  if (reply->type == requests::pending_type) return reply_is_pending(url);
  if (reply->type == requests::conflict_type) return key_conflict();
  if (reply->type == requests::dropped_type) return error_response(503, requests::dropped_reason, "dropped");
  if (reply->type == requests::unknown_type)
    return error_response(404, "the actor has no request of this user with this key, or the key has expired");
  if (reply->type == "posthorn.error") return response_of_error(422, *reply, "failed");
  if (reply->json.empty())
    return error_response(502, "the actor's reply of the type " + in_quotes(reply->type) + " is not JSON");
  return {200, "application/json", reply->json, {{"Posthorn-Type", percent_encoded(reply->type)}}};
}

void respond_with_reply(actor_request&& request, const actor_request::call_terms& terms, std::string url,
                        const call& asked, const responder& answer) {
  auto reason = request.wait_reason();
  std::move(request).start_call(
      terms, [url = std::move(url), answer, why = std::move(reason), waits = terms.within.count() != 0,
              is_holder = asked.holder != nullptr](const auto& how) {
        if (const auto* const no = std::get_if<refusal>(&how)) return answer(refusal_for_application(*no));
        const auto& reply = std::get<std::optional<typed_json>>(how);
        if (waits && !reply) return answer(reply_is_late(url, why()));
        if (is_holder && waits && reply->type == error_reply_type)
          return answer(response_of_reply(typed_json{reply->type, live::error_for_holder(reply->json)}, url));
        const bool is_conflict = reply && reply->type == requests::conflict_type;
        answer(waits || is_conflict ? response_of_reply(reply, url) : reply_is_pending(url));
      });
}

result<typed_json> message_of_application(const call& asked, const kind_description& kind) {
  const auto& type = asked["message"];
  if (type == requests::start_type) {
    const auto fields = start_in_body(asked, kind);
    if (!fields) return fields.error();
    return typed_json{type, with_digits_of(asked.request.body, json_text(*fields))};
  }
  // Before any handler runs, the body is known to be a JSON object, or to stand for an empty one.
  const auto& body = asked.request.body;
  typed_json message{type, body.find('{') == std::string::npos ? "{}" : compact_json(body)};
  if (const auto fits = asked.node.durable->check_message(actor_in_path(asked), message); !fits)
    return fits.error();
  return message;
}

}  // namespace

std::optional<response> refusal_to_call(const call& asked) {
  if (auto refused = refusal_to_holder(asked)) return refused;
  const auto actor = actor_in_path(asked);
  const auto given = asked.permissions("/");
  const bool is_served = asked.access->service_of_kind(asked["kind"]) != nullptr;
  if (!(is_served ? may_write_actor(*given, actor) : given->allows(permission::write, actor))) {
    return error_response(403, "the user " + in_quotes(asked.who->name) + " has no write permission on " +
                                   in_quotes(actor) + " in the virtual host '/'");
  }
  return std::nullopt;
}

void call_actor(const call& asked, const responder& answer) {
  const auto found = callable_kind(asked);
  if (const auto* const no = std::get_if<response>(&found)) return answer(*no);
  const auto& kind = *std::get<kind_description_ptr>(found);
  const auto* const form = kind.find(asked["message"]);
  if (form == nullptr && (!kind.is_workflow || asked["message"] != requests::start_type))
    return answer(no_such_message(kind, asked["message"]));
  const bool is_query = form != nullptr && form->is_query;
  auto given = given_values::in_query(asked.request);
  const auto seconds = given.number("wait", 0, actor_request::wait_max.count());
  const auto reuse = asked["message"] == kind.input ? given.text("reuse") : std::nullopt;
  const auto deadline_text = given.text("deadline");
  if (asked.holder) (void)given.text("access_token");
  if (const auto wrong = given.fault()) return answer(error_response(*wrong));
  const auto deadline = deadline_text ? deadline_in(*deadline_text) : std::nullopt;
  if (deadline_text && !deadline)
    return answer(error_response(400, "'deadline' must be a number of seconds from 0.001 to 86400"));
  if (deadline && seconds == 0U)
    return answer(
        error_response(400, "wait=0 is not possible with a deadline: a dropped call leaves no reply"));
  if (const auto valid = reuse ? check_reuse(*reuse) : result<void>{}; !valid)
    return answer(error_response(valid.error()));
  const auto wait = seconds ? std::chrono::seconds{static_cast<int>(*seconds)} : actor_request::wait_max;

  auto message = message_of_application(asked, kind);
  if (!message) return answer(error_response(message.error()));
  actor_request request{asked, actor_in_path(asked), std::move(*message), refusal_for_application};
  if (deadline) request.set_deadline(*deadline);
  if (reuse) request.set_header(requests::reuse_header, field_value::of_string(*reuse));

  if (is_query) {
    if (wait.count() == 0)
      return answer(error_response(400, "wait=0 is not possible: a query's reply is not kept"));
    request.require_reply();  // A key implies this.
    return respond_with_reply(std::move(request), {.within = wait}, "", asked, answer);
  }
  const auto& own_key = asked.request.idempotency_key;
  const auto key = own_key ? *own_key : new_idempotency_key();
  respond_with_reply(std::move(request), {key, !own_key, wait}, url_of_reply(asked, key), asked, answer);
}

void show_actor_reply(const call& asked, const responder& answer) {
  const auto found = callable_kind(asked);
  if (const auto* const no = std::get_if<response>(&found)) return answer(*no);
  const auto url = url_of_reply(asked, asked["key"]);
  actor_request poll{
      asked, actor_in_path(asked), {std::string{requests::poll_type}, "{}"}, refusal_for_application};
  respond_with_reply(std::move(poll), {.key = asked["key"], .within = actor_request::wait_max}, url, asked,
                     answer);
}

response show_openapi(const call& asked) {
  if (!asked.may_see("/")) {
    return error_response(
        403, "the user " + in_quotes(asked.who->name) + " has no permissions in the virtual host '/'");
  }
  std::vector<kind_description> kinds;
  if (asked.node.durable != nullptr) {
    for (const auto& one : asked.node.durable->list_kinds()) {
      if (auto kind = asked.node.durable->describe_kind(one.name)) kinds.push_back(*kind);
    }
  }
  return json_response(
      with_schedule_routes(with_call_limit_routes(openapi_of(kinds, asked.request.path_prefix))));
}

}  // namespace posthorn::http
