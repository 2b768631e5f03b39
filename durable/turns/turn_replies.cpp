// The part of a turn that replies, at once or in a later turn.
#include "base/json_parse.hpp"
#include "broker/interfaces/actor_names.hpp"
#include "broker/interfaces/requests.hpp"
#include "broker/interfaces/upgrade_gate.hpp"
#include "broker/node_context.hpp"
#include "broker/publishing/hidden_failures.hpp"
#include "broker/queues/writing/outgoing.hpp"
#include "durable/kinds/actor_owners.hpp"
#include "durable/kinds/kind_table.hpp"
#include "durable/kinds/node_parts.hpp"
#include "durable/state/known_callers.hpp"
#include "durable/state/recent_replies.hpp"
#include "durable/turns/failed_attempts.hpp"
#include "durable/turns/json_bodies.hpp"
#include "durable/turns/node_turn.hpp"
#include "durable/turns/translation.hpp"
#include "mailbox/message/properties.hpp"
#include "mailbox/message/with_header.hpp"

#include <boost/json/serialize.hpp>

namespace posthorn {

namespace {

// The rest of a correlation id with `requests::key_prefix` is one of these letters, and the key.
constexpr char json_letter = 'j', capnp_letter = 'c';

// The holder of a call token sends each request with a private key. Other callers get no mark.
std::string rejection_body(const envelope& request, const reply_address& caller, std::string_view why,
                           raw_turn::reply_way way) {
  auto text = boost::json::serialize(boost::json::string_view{why.data(), why.size()});
  // Holders may also share the evaluation of another user's watch.
  if (way == raw_turn::reply_way::now
          ? is_token_holder(user_of(request)) || caller.correlation.starts_with(requests::watch_prefix)
          : caller.correlation.find(requests::private_key_prefix) != std::string::npos)
    text += requests::rejection_mark;
  return text;
}

std::string marked_error_body(std::string_view why, requests::exception_mark mark) {
  auto text = boost::json::serialize(boost::json::string_view{why.data(), why.size()});
  if (mark != requests::exception_mark::none) text += static_cast<char>(mark);
  return text;
}

// Returns false for an actor, and for the mailbox of a client in this process. A queue of such a name takes precedence.
bool leads_to_client(const topology& where, std::string_view address) {
  const auto* const queue = where.find_queue(address);
  if (queue != nullptr) return !(*queue)->of_actor;
  return address.starts_with("amq.") || address.find('/') == std::string_view::npos;
}

// A status or an error has no result. Keeping it could fail a turn that must also answer other callers.
bool has_result(const envelope& reply) {
  const auto type = text_property(reply.properties(), property::type).value_or("");
  return !type.starts_with("posthorn.") || type == requests::result_type;
}

}  // namespace

std::string error_in(const envelope& reply) {
  const auto text =
      parse_json({reinterpret_cast<const char*>(reply.body().data()), reply.body().size()}).value;
  return text.is_string() ? std::string{text.get_string()} : "the reason is unreadable";
}

reply_address later_caller_of(const std::string& actor, const envelope& message, std::string_view key) {
  const bool in_json = body_format_of(message) == body_format::json;
  if (key.empty()) {
    return {std::string{reply_to_of(message.properties()).value_or("")},
            std::string{correlation_id_of(message.properties()).value_or("")}, in_json};
  }
  return {actor,
          requests::correlation_for(actor, requests::key_prefix,
                                    (in_json ? json_letter : capnp_letter) + std::string{key}),
          in_json};
}

reply_address raw_turn::caller() const { return later_caller_of(self(), message(), {}); }

const reply_address& node_turn::later_caller() {
  if (!later_caller_) later_caller_ = later_caller_of(p_.name, message(), p_.key);
  return *later_caller_;
}

const reply_address& node_turn::defer(bool is_by_send) {
  defers_ = true;
  const auto& out = later_caller();
  // `caller_at` recognises all others by their address or correlation id, and actors neither go nor ask in JSON.
  if (is_by_send && p_.key.empty() && !out.to.empty())
    remembers_caller_ =
        out.is_json || p_.where.find_queue(out.to) != nullptr || out.to.find('/') == std::string::npos;
  return out;
}

std::optional<reply_address> raw_turn::caller_at(std::string_view to, std::string_view correlation) const {
  const auto& in = context();
  const auto found = [&](bool is_json) {
    return reply_address{std::string{to}, std::string{correlation}, is_json};
  };
  if (const auto rest = requests::rest_of(correlation, to, requests::key_prefix); !rest.empty())
    return found(rest.front() == json_letter);
  if (!requests::rest_of(correlation, to, requests::step_prefix).empty()) return found(false);
  if (remembers_caller_ && later_caller_->to == to) return found(later_caller_->is_json);
  if (const auto* const known = in.callers != nullptr ? in.callers->find(to) : nullptr)
    return found(known->is_json);
  if (is_name_of_client(to)) return found(false);
  const auto direct = to.starts_with("amq.") ? in.node.answers.load() : nullptr;
  return direct && direct->is_address(to) ? std::optional{found(false)} : std::nullopt;
}

void node_turn::send_or_reply(std::string_view to, const capnp::StructSchema& schema, const typed_message& m,
                              std::string_view correlation) {
  const auto waiting = caller_at(to, correlation);
  if (!waiting) return post_raw(to, m, {correlation, true});
  reply_in_format(*this, *waiting, schema, m.body, reply_way::sent);
}

bool node_turn::wants_reply() const { return !p_.key.empty() || reply_to().has_value(); }

void raw_turn::reply_raw(const typed_message& m) { reply_raw(caller(), m, reply_way::now); }

void node_turn::reply_raw(const reply_address& caller, const typed_message& m, reply_way way) {
  const auto& to = caller.to;
  if (to.empty() && (way != reply_way::now || p_.key.empty())) return;
  if (way == reply_way::deferred && to == p_.name && reply_to_recorded(caller, m)) return;
  const bool is_for_client = is_name_of_client(to);
  field_table headers;
  if (way == reply_way::deferred && caller.correlation.starts_with(requests::key_prefix))
    headers.add(std::string{requests::deferred_header}, field_value::of_bool(true));
  if (is_not_found_) headers.add(std::string{requests::not_found_header}, field_value::of_bool(true));
  // The queue of an activity marks the request if an earlier attempt may still be running.
  if (way == reply_way::early || (way == reply_way::now && p_.kind.is_activity() &&
                                  requests::options::of(message().properties()).is_unconfirmed))
    headers.add(std::string{requests::unconfirmed_header}, field_value::of_bool(true));
  if (!is_for_client && requests::rest_of(caller.correlation, to, requests::step_prefix).empty() &&
      kinds_of(p_.node).may_lack_handler(to, m.type))
    headers.add(std::string{requests::optional_header}, field_value::of_bool(true));
  // A reply by `send` does not know in which format an actor has asked.
  const auto other =
      way == reply_way::sent && !is_for_client
          ? translate(p_.kind, kinds_of(p_.node).find_kind(kind_in_name(to)).get(), m, message_role::reply)
          : std::nullopt;
  auto message = make_for(
      to, other ? other->view() : m,
      {.correlation = caller.correlation, .with_reply_to = way == reply_way::sent, .headers = &headers});
  if (way == reply_way::now && !first_reply_) first_reply_ = message;
  if (way == reply_way::sent && is_for_client) served_callers_.push_back(to);
  if (p_.is_watched) return void(watch_reply_ = std::move(message));
  if (!to.empty()) send_reply(std::move(message), to);
}

void node_turn::send_watch_reply(std::int64_t run_started_at, bool has_ended) {
  if (!watch_reply_) reply_status(caller(), requests::done_type, reply_way::now);
  if (!watch_reply_) return;
  auto out = watch_reply_;
  if (has_read_user()) out = with_header(out, requests::personal_header, field_value::of_bool(true));
  if (run_started_at != 0)
    out = with_header(out, requests::started_header, field_value::of_long(run_started_at));
  if (has_ended) out = with_header(out, requests::ended_header, field_value::of_bool(true));
  send_reply(out, out->routing_key());
}

bool node_turn::reply_to_recorded(const reply_address& own, const typed_message& m) {
  const auto rest = requests::rest_of(own.correlation, p_.name, requests::key_prefix);
  const auto* const line =
      own_records_ == nullptr || rest.empty() ? nullptr : own_records_->find(rest.substr(1));
  if (line == nullptr || line->type != recent_replies::deferred_type || m.type.empty()) return false;
  if (deferred_replies_.contains(line->key)) return true;  // The first reply counts.
  const auto caller = reply_address::parse(line->body);
  if (!caller) return false;
  auto message = make("", caller->to, m, {.correlation = caller->correlation});
  send_reply(message, caller->to);
  deferred_replies_.emplace(line->key, std::move(message));
  return true;
}

void node_turn::send_reply(envelope_ptr message, std::string_view to) {
  // A member of the previous release could not show the text to an administrator, or log it.
  if (quotes_exception(*message) && leads_to_client(p_.where, to) && is_upgraded_everywhere(p_.node.schema))
    message = hide_failure(std::move(message), p_.name);
  if (auto direct = is_name_of_client(to) ? nullptr : p_.node.answers.load();
      direct && direct->is_address(to)) {
    p_.sent.answers.push_back(std::move(message));
    p_.sent.answers_to = std::move(direct);
    return;
  }
  // Nothing can be kept during an upgrade, and a caller that has gone must not stop the actor for so long.
  if (!to.empty() && has_result(*message) && is_upgraded_everywhere(p_.node.schema))
    return deliver_or_keep(message);
  deliver(std::move(message), /*must_exist=*/false, to);
}

void raw_turn::reply_status(const reply_address& caller, std::string_view type, reply_way way) {
  constexpr std::string_view body = "{}";
  reply_raw(caller, {std::string{type}, std::as_bytes(std::span{body}), body_format::json}, way);
}

void raw_turn::reply_error(const reply_address& caller, std::string_view why, reply_way way,
                           requests::exception_mark mark) {
  const auto text = marked_error_body(why, is_not_found_ ? requests::exception_mark::none : mark);
  reply_raw(caller, {std::string{error_reply_type}, std::as_bytes(std::span{text}), body_format::json}, way);
}

void raw_turn::reply_rejection(const reply_address& caller, std::string_view why, reply_way way) {
  const auto text = rejection_body(message(), caller, why, way);
  reply_raw(caller, {std::string{error_reply_type}, std::as_bytes(std::span{text}), body_format::json}, way);
}

void raw_turn::reply_refusal(const reply_address& caller, std::string_view why, reply_way way,
                             requests::exception_mark mark) {
  if ((way == reply_way::now && !context().key.empty()) || !requests::is_step(caller.to, caller.correlation))
    return mark == requests::exception_mark::none ? reply_rejection(caller, why, way)
                                                  : reply_error(caller, why, way, mark);
  const auto text = marked_error_body(why, mark);
  const field_table headers{{std::string{requests::refused_header}, field_value::of_bool(true)}};
  post_raw(caller.to, {std::string{error_reply_type}, std::as_bytes(std::span{text}), body_format::json},
           {.correlation = caller.correlation, .headers = &headers}, /*must_exist=*/false);
}

void raw_turn::note_failed_attempt(std::string_view correlation, std::uint32_t count,
                                   std::string_view why) const {
  step_failures_of(context().node).note(correlation, count, why, now(), self());
}

void raw_turn::reply_error(const std::string& why) { reply_error(caller(), why, reply_way::now); }

}  // namespace posthorn
