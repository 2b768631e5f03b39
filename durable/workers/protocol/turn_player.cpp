#include "durable/workers/protocol/turn_player.hpp"

#include "durable/encoding/known_types.hpp"
#include "durable/encoding/message_tree.hpp"
#include "durable/kinds/served_kind.hpp"
#include "durable/turns/turn.hpp"
#include "mailbox/message/properties.hpp"
#include "persist/tables/actor_records.hpp"

#include <algorithm>
#include <cstdlib>

namespace posthorn::workers {

namespace {

class turn_player {
public:
  explicit turn_player(raw_turn& turn) : turn_{turn}, is_cpp_{!turn.context().kind.reads_only_json()} {}

  void play(const fields& outcome) {
    const auto effects = outcome.objects("effects");
    const auto is_reply = [](const fields& effect) { return effect.text("do") == "replyNow"; };
    if ((outcome.has("state") || !std::all_of(effects.begin(), effects.end(), is_reply)) && is_query())
      throw turn_error{"a query can only reply: change the state and send messages in a handler"};
    if (outcome.has("state")) {
      const auto state = outcome.body("state");
      turn_.set_state_bytes({state.begin(), state.end()}, !cpp_flag(outcome, "byEvents"));
    }
    for (const auto& effect : effects) {
      const auto what = effect.text("do");
      try {
        apply(what, effect);
      } catch (const invalid_item& e) {
        throw invalid_item{"cannot apply the effect " + in_quotes(what) + ": " + e.what()};
      }
    }
    if (outcome.has("reply")) turn_.reply_raw(result_in(outcome, "reply"));
  }

private:
  using milliseconds = std::chrono::milliseconds;

  void apply(std::string_view what, const fields& effect) {
    if (what == "send") return send(effect);
    if (what == "ask") return ask(effect);
    if (what == "publish") return publish(effect);
    if (what == "defer") return static_cast<void>(turn_.defer(cpp_flag(effect, "bySend")));
    if (what == "reply") return reply_later(effect);
    if (what == "remind") return remind(effect);
    if (what == "timer") return set_timer(effect);
    if (what == "cancelReminder") return turn_.cancel_reminder(effect.text("name"));
    if (what == "cancelTimer") return turn_.cancel_timer(effect.text("name"));
    if (what == "put")
      return turn_.map_put(effect.text("map"), effect.text("key"), {{}, effect.body("body")});
    if (what == "erase") return turn_.map_erase(effect.text("map"), effect.text("key"));
    if (what == "clear") return turn_.map_clear(effect.text("map"));
    if (what == "write") return write(effect);
    if (what == "stash") return turn_.stash();
    if (what == "unstash") return turn_.unstash_all();
    if (what == "forget") return turn_.forget();
    if (is_cpp_) {
      if (what == "replyNow") return turn_.reply_raw(message_of(effect, /*is_reply=*/true));
      if (what == "sendOrReply") return send_or_reply(effect);
      if (what == "start") return start(effect);
      if (what == "event") return record(effect);
    }
    throw invalid_item{"this node does not know it"};
  }

  void write(const fields& effect) {
    const auto body = effect.body("body");
    turn_.write_raw(effect.text("output"), {reinterpret_cast<const char*>(body.data()), body.size()});
  }

  void record(const fields& effect) {
    const auto event = message_of(effect);
    if (event.format != body_format::capnp || !turn_.context().kind.journal.appliers.contains(event.type))
      throw invalid_item{"the kind has no event " + in_quotes(event.type) + " in this format"};
    if (!turn_.new_state()) throw invalid_item{"the result lacks the state after it"};
    turn_.record_raw(event, [] {});
  }

  void start(const fields& effect) {
    turn_.start_raw(
        effect.text("to"), message_of(effect), correlation_in(effect),
        {static_cast<std::uint32_t>(std::min<std::int64_t>(effect.number_or("attempts"), UINT32_MAX)),
         effect.number_or("retryMin"), effect.number_or("retryMax"), effect.number_or("timeout"),
         effect.number_or("heartbeatTimeout"), std::string{effect.text_or("limit")},
         std::string{effect.text_or("limitKey")}});
  }

  void send(const fields& effect) {
    turn_.post_raw(effect.text("to"), message_of(effect),
                   {.correlation = is_cpp_ ? correlation_in(effect) : "",
                    .with_reply_to = cpp_flag(effect, "replyTo"),
                    .delay = milliseconds{effect.number_or("delay")}},
                   !cpp_flag(effect, "optional"));
  }

  void send_or_reply(const fields& effect) {
    const auto message = message_of(effect);
    const auto schema = find_type(turn_.context().kind, std::strtoull(message.type.c_str(), nullptr, 16));
    if (!schema) throw invalid_item{"this node has no schema for the type " + in_quotes(message.type)};
    if (message.format != body_format::capnp) throw invalid_item{"its message must be Cap'n Proto"};
    turn_.send_or_reply(effect.text("to"), *schema, message, correlation_in(effect));
  }

  void publish(const fields& effect) {
    turn_.publish_raw(short_text(effect, "exchange"), short_text(effect, "routingKey"),
                      effect.has("type") ? message_of(effect)
                                         : typed_message{{}, json_in(effect, "body"), body_format::json});
  }

  void ask(const fields& effect) {
    const std::string id{effect.text("id")};
    const auto& context = turn_.context();
    if (!id.starts_with(question_prefix(context.mailbox)))
      throw invalid_item{"its id " + in_quotes(id) + " must start with the task's askPrefix"};
    if (id.size() > timer_name_size_max)
      throw invalid_item{"its id " + in_quotes(id) + " exceeds " + std::to_string(timer_name_size_max) +
                         " bytes: give the handler of the reply a shorter name"};
    if (std::ranges::count(context.open_questions, id) + std::ranges::count(turn_.asked(), id) != 0)
      throw invalid_item{"its id " + in_quotes(id) + " belongs to an open request"};
    const bool has_late = is_cpp_ && effect.has("late");
    const auto late = has_late ? message_of(effect.object("late")) : typed_message{};
    turn_.ask_as(id, effect.text("to"), message_of(effect), milliseconds{effect.number("within")},
                 has_late ? &late : nullptr);
  }

  // No route leads to the node's own actors, so an address of theirs counts as a caller that has gone. An error would let
  // one client's `reply_to` fail the turn that answers all others.
  void reply_later(const fields& effect) {
    const auto handle = effect.text("caller");
    if (handle.empty()) return;
    const auto caller = reply_address::parse(handle);
    if (!caller) throw turn_error{"a reply needs a handle that turn.defer() has returned"};
    const auto way = cpp_flag(effect, "bySend") ? raw_turn::reply_way::sent : raw_turn::reply_way::deferred;
    if (effect.has("error")) return turn_.reply_rejection(*caller, effect.text("error"), way);
    if (!effect.has("body")) return turn_.reply_status(*caller, requests::done_type, way);
    turn_.reply_raw(*caller, is_cpp_ ? message_of(effect, /*is_reply=*/true) : result_in(effect, "body"),
                    way);
  }

  void remind(const fields& effect) {
    if (int{effect.has("after")} + int{effect.has("at")} + int{effect.has("cron")} != 1)
      throw invalid_item{"it needs exactly one of 'after', 'at' and 'cron'"};
    const auto name = effect.text("name");
    const auto message = message_of(effect);
    const milliseconds period{effect.number_or("every")};
    if (effect.has("after"))
      return turn_.remind_raw(name, milliseconds{effect.number("after")}, message, period);
    if (effect.has("at")) return turn_.remind_at_raw(name, effect.number("at"), message, period);
    if (period.count() != 0) throw invalid_item{"it cannot have both 'cron' and 'every'"};
    turn_.schedule_raw(name, effect.text("cron"), message);
  }

  void set_timer(const fields& effect) {
    if (effect.has("after") == effect.has("every"))
      throw invalid_item{"it needs exactly one of 'after' and 'every'"};
    const auto name = effect.text("name");
    if (effect.has("after"))
      return turn_.after_raw(name, milliseconds{effect.number("after")}, message_of(effect));
    turn_.every_raw(name, milliseconds{effect.number("every")}, message_of(effect));
  }

  [[nodiscard]] typed_message message_of(const fields& effect, bool is_reply = false) const {
    std::string type{short_text(effect, "type")};
    const bool is_outcome = is_reply && (type == error_reply_type || type == requests::done_type ||
                                         type == requests::result_type);
    if (type.starts_with("posthorn.") && !is_outcome && turn_.context().kind.served)
      throw invalid_item{"the type " + in_quotes(type) +
                         " is reserved: choose one that does not start with 'posthorn.'"};
    if (cpp_flag(effect, "capnp")) return {std::move(type), effect.body("body")};
    return {std::move(type), json_in(effect, "body"), body_format::json};
  }

  [[nodiscard]] bool is_query() const {
    const auto& context = turn_.context();
    const auto& message = context.message.message;
    return context.is_unstored ||
           (message &&
            context.kind.is_query(text_property(message->properties(), property::type).value_or("")));
  }

  [[nodiscard]] bool cpp_flag(const fields& from, std::string_view name) const {
    return is_cpp_ && from.flag(name);
  }

  static typed_message result_in(const fields& from, std::string_view name) {
    return {std::string{requests::result_type}, json_in(from, name), body_format::json};
  }

  static std::span<const std::byte> json_in(const fields& from, std::string_view name) {
    const auto body = from.body(name);
    if (is_json_body(body)) return body;
    throw invalid_value{"the field " + in_quotes(name) + " must be JSON of at most " +
                        std::to_string(json_nesting_max) + " levels, in UTF-8"};
  }

  static std::string_view correlation_in(const fields& effect) {
    return effect.has("correlation") ? short_text(effect, "correlation") : "";
  }

  static std::string_view short_text(const fields& from, std::string_view name) {
    const auto text = from.text(name);
    if (text.size() > envelope::name_size_max)
      throw invalid_value{"the field " + in_quotes(name) + " exceeds " +
                          std::to_string(envelope::name_size_max) + " bytes"};
    return text;
  }

  static std::string in_quotes(std::string_view text) {
    return text.size() > envelope::name_size_max ? "of " + std::to_string(text.size()) + " bytes"
                                                 : "'" + std::string{text} + "'";
  }

  raw_turn& turn_;
  bool is_cpp_;  // Kinds in Cap'n Proto have further effects and fields.
};

}  // namespace

void play_turn(const item& outcome, raw_turn& turn) { turn_player{turn}.play(fields{outcome}); }

}  // namespace posthorn::workers
