#include "durable/live/poll_items.hpp"

#include "base/json_parse.hpp"
#include "broker/interfaces/requests.hpp"
#include "durable/workers/dispatcher/calls.hpp"

namespace posthorn::live {

namespace {

std::string_view body_text_of(const workers::fields& call) {
  const auto body = call.json_body("body");
  return {reinterpret_cast<const char*>(body.data()), body.size()};
}

bool is_allowed_list(const call_token& token, const workers::fields& call) {
  if (call.text("op") != "actors.list" && call.text("op") != "actors.count") return false;
  const auto arguments = parse_json(body_text_of(call)).value;
  const auto text_at = [&arguments](std::string_view name) {
    const auto* const found = arguments.is_object() ? arguments.get_object().if_contains(name) : nullptr;
    return found != nullptr ? found->if_string() : nullptr;
  };
  const auto *const kind = text_at("kind"), *const list = text_at("list"), *const value = text_at("value");
  return kind != nullptr && list != nullptr && value != nullptr && token.allows_list(*kind, *list, *value);
}

}  // namespace

bool is_poll_call(const workers::item& call) {
  const auto* const verb = call.head.if_contains("do");
  const auto text = verb != nullptr && verb->is_string() ? std::string_view{verb->get_string()} : "";
  return text == "watch" || text == "read";
}

poll poll_of_call(const workers::item& call, std::string_view user_text) {
  const workers::fields given{call};
  poll out{.actor = std::string{given.text("to")}, .after = std::string{given.text_or("after")}};
  if (given.text("do") == "read") {
    out.what = poll::verb::read;
    out.name = given.text("output");
    return out;
  }
  out.name = given.text("type");
  out.input = body_text_of(given);
  out.user = user_text;
  return out;
}

workers::item poll_reply_item(std::int64_t id, const poll_answer& answer) {
  if (answer.failure)
    return workers::reply_item(id, static_cast<workers::call_error>(answer.failure->kind),
                               answer.failure->what());
  auto out = answer.reply ? workers::reply_item(id, *answer.reply) : workers::reply_item(id);
  if (!answer.cursor.empty()) out.head["cursor"] = answer.cursor;
  if (answer.is_stale) out.head["stale"] = true;
  if (answer.has_ended) out.head["ended"] = true;
  return out;
}

bool is_allowed_call(const token_gate& gate, const token_holder& holder, const workers::item& call) {
  using workers::call_verb;
  const workers::fields given{call};
  std::string_view type_id;
  switch (workers::verb_of_call(call)) {
    case call_verb::control: return is_allowed_list(holder.token, given);
    case call_verb::read: return holder.token.allows_output(given.text("to"), given.text("output"));
    case call_verb::publish:
    case call_verb::find: return false;
    case call_verb::request:
    case call_verb::send: type_id = given.text_or("typeId"); break;
    case call_verb::watch: break;
  }
  return given.number_or("delay") == 0 &&
         gate.allows(holder, given.text("to"), given.text("type"), body_text_of(given), type_id);
}

std::optional<workers::item> reply_for_holder(const workers::item& reply) {
  const workers::fields given{reply};
  const auto error = given.text_or("error");
  // These are about the holder's own call.
  if (error == "invalid" || error == "conflict" || error == "overloaded") return std::nullopt;
  if (error.empty() && given.text_or("type") != error_reply_type) return std::nullopt;
  workers::item out{reply.head};
  if (error.empty()) {
    const auto body = given.body("body");
    const std::string text{reinterpret_cast<const char*>(body.data()), body.size()};
    const auto shown = error_for_holder(given.flag("rejection") ? text + requests::rejection_mark : "");
    out.head["body"] = out.add_body(std::as_bytes(std::span{shown}));
  } else {
    out.head["text"] = error == "forbidden"   ? not_allowed_reason
                       : error == "not_found" ? "the actor, the run or the name was not found"
                       : error == "timeout" ? "there was no reply in time, and the call may still be handled"
                                            : "the receiver is not available now";
  }
  return out;
}

}  // namespace posthorn::live
