#include "management/api/durable/actor_request.hpp"

#include "base/error_info.hpp"
#include "base/json_text.hpp"
#include "base/readable_text.hpp"
#include "broker/interfaces/internal_actors.hpp"
#include "broker/interfaces/requests.hpp"
#include "durable/live/token_gate.hpp"
#include "net/http/structured_string.hpp"

#include <memory>
#include <utility>

namespace posthorn::http {
namespace {

// https://www.w3.org/TR/trace-context lets a receiver drop longer values.
constexpr std::size_t trace_header_size_max = 512;
// A message that needs no reply waits this long for a busy actor to compare its key.
constexpr std::chrono::seconds conflict_wait{1};

}  // namespace

std::optional<response> refusal_of_key(const call& asked) {
  const auto& key = asked.request.idempotency_key;
  if (!key) return std::nullopt;
  if (key->empty() || key->size() > requests::key_size_max) {
    return error_response(400, "the header Idempotency-Key must have 1 to " +
                                   std::to_string(requests::key_size_max) + " bytes");
  }
  return std::nullopt;
}

response no_such_kind(const call& asked, const std::string& kind) {
  if (asked.node.durable != nullptr && !is_internal_actor(kind) && asked.node.durable->knows(kind + "/0")) {
    return error_response(
        503, "no program runs the kind " + in_quotes(kind) + " now: try again, or start a node that has it");
  }
  return error_response(404, "there is no kind " + in_quotes(kind));
}

std::string actor_in_path(const call& asked) { return asked["kind"] + '/' + asked["id"]; }

std::string text_of_error(const typed_json& reply) {
  const auto text = json_value(reply.json);
  return text && text->is_string() ? std::string{text->get_string()} : reply.json;
}

response response_of_error(unsigned status, const typed_json& reply, std::string_view error) {
  const auto [text, info] = read_reason(text_of_error(reply));
  auto out = error_response(status, text, error);
  if (!info) return out;
  // The data is valid JSON, and parsing it could round a number.
  out.body.insert(out.body.rfind('}'),
                  R"(,"code":")" + info->code + '"' + (info->data.empty() ? "" : R"(,"data":)" + info->data));
  return out;
}

response key_conflict() {
  return error_response(409,
                        "this Idempotency-Key was used for another message to this actor: use a new key");
}

actor_request::actor_request(const call& asked, std::string actor, typed_json message,
                             response (*refuse)(const refusal&))
    : mail_{asked.node.mail}, actors_{asked.node.durable}, refuse_{refuse}, order_{"/",
                                                                                   asked.who->name,
                                                                                   "",
                                                                                   std::move(actor),
                                                                                   {},
                                                                                   std::move(message.json),
                                                                                   true} {
  order_.external = asked.external;
  if (!asked.holder) who_ = asked.who;
  permissions_ = asked.permissions("/");
  order_.user_text =
      asked.holder ? asked.holder->user_text : user_text_of(asked.who->name, asked.external.get());
  account_ = asked.holder ? asked.holder->account : asked.account();
  order_.properties.type = std::move(message.type);
  order_.properties.content_type = "application/json";
  order_.properties.delivery_mode = std::uint8_t{2};
  const auto& parent = asked.request.trace_parent;
  const auto& state = asked.request.trace_state;
  if (parent.empty() || parent.size() > trace_header_size_max) return;
  set_header("traceparent", field_value::of_string(parent));
  if (!state.empty() && state.size() <= trace_header_size_max)
    set_header("tracestate", field_value::of_string(state));
}

void actor_request::set_header(std::string_view name, field_value value) {
  auto& headers = order_.properties.headers;
  if (!headers) headers.emplace();
  headers->set(name, std::move(value));
}

void actor_request::set_key(const std::string& key) {
  key_ = digest_of_key(key);
  set_header(requests::key_header, field_value::of_string(key_));
}

// Version 0.4 has recorded a quoted key with its quotes, and such a record remains valid.
std::string actor_request::digest_of_key(std::string_view key) {
  auto as_given = requests::scoped_digest(account_, key);
  const auto bare = structured_string_in(key);
  if (!bare || bare->empty()) return as_given;
  set_header(requests::former_key_header, field_value::of_string(std::move(as_given)));
  return requests::scoped_digest(account_, *bare);
}

void actor_request::require_reply() { set_header(requests::reply_always_header, field_value::of_bool(true)); }

// `done` gets nullopt when the message is durable.
void actor_request::publish(std::function<void(std::optional<response>)> done) const {
  mail_->publish(order_, [refuse = refuse_, done = std::move(done)](const std::variant<bool, refusal>& how) {
    if (const auto* const no = std::get_if<refusal>(&how)) return done(refuse(*no));
    if (!std::get<bool>(how)) return done(error_response(404, "no actor can have this name"));
    done(std::nullopt);
  });
}

void actor_request::send(response accepted, const responder& answer) const {
  publish([accepted = std::move(accepted), answer](const std::optional<response>& no) {
    answer(no.value_or(accepted));
  });
}

void actor_request::send_with_used_key(response accepted, const responder& answer) const {
  actors_->start_call(
      {.message = order_, .key = key_, .waits_for = call_goal::status, .within = conflict_wait},
      [refuse = refuse_, accepted = std::move(accepted), answer](const durable_view::call_result& how) {
        if (const auto* const no = std::get_if<refusal>(&how)) return answer(refuse(*no));
        const auto& reply = std::get<std::optional<typed_json>>(how);
        answer(reply && reply->type == requests::conflict_type ? key_conflict() : accepted);
      });
}

void actor_request::ask(std::chrono::milliseconds within, reply_taker take, const responder& answer) const {
  const auto explain = [why = wait_reason(), then = std::move(take),
                        answer](const std::optional<typed_json>& reply) {
    const auto reason = reply ? std::string{} : why();
    if (reason.empty()) return then(reply);
    answer(
        error_response(504, "the actor did not reply in time, and may still handle the request: " + reason));
  };
  await_reply(within, explain, answer);
}

void actor_request::await_reply(std::chrono::milliseconds within, reply_taker take,
                                const responder& answer) const {
  auto show = [who = who_, may = permissions_,
               then = std::move(take)](const std::optional<typed_json>& reply) {
    if (!reply || !reply->json_for_user || !who) return then(reply);
    then(reply->shown_to(*who, *may));
  };
  const auto address = actors_->await_answer(order_.routing_key, within, std::move(show));
  if (!address) return answer(error_response(address.error()));
  auto message = *this;
  message.order_.properties.reply_to = *address;
  message.publish([actors = actors_, address = *address, answer](std::optional<response> no) {
    if (no && actors->give_up(address)) answer(std::move(*no));
  });
}

void actor_request::start_call(const call_terms& terms,
                               std::function<void(const durable_view::call_result&)> done) && {
  auto key = terms.key.empty() ? "" : digest_of_key(terms.key);
  order_.is_admitted = true;
  actor_call out{std::move(order_), std::move(key), terms.is_key_generated, call_goal::reply, terms.within};
  if (terms.within.count() == 0) {
    out.waits_for = terms.is_key_generated ? call_goal::confirm : call_goal::status;
    out.within = conflict_wait;
  }
  actors_->start_call(std::move(out), [who = std::move(who_), may = std::move(permissions_),
                                       then = std::move(done)](const durable_view::call_result& how) {
    const auto* const reply = std::get_if<std::optional<typed_json>>(&how);
    if (reply == nullptr || !*reply || !(*reply)->json_for_user || !who) return then(how);
    then(std::optional{(*reply)->shown_to(*who, *may)});
  });
}

}  // namespace posthorn::http
