// The part of a durable actor that decides whether a message needs a turn. Duplicates, repeated idempotency
// keys, late and unwanted replies, and calls that are abandoned or have missed their deadline need none.
#include "broker/interfaces/actor_directory.hpp"
#include "broker/node_context.hpp"
#include "broker/queues/salvaged_state.hpp"
#include "broker/queues/vhost.hpp"
#include "durable/encoding/known_types.hpp"
#include "durable/handler/actor_handler.hpp"
#include "durable/kinds/served_kind.hpp"
#include "durable/state/reminder_marks.hpp"
#include "durable/turns/run_indexing.hpp"
#include "mailbox/message/properties.hpp"
#include "mailbox/message/with_header.hpp"

#include <algorithm>
#include <exception>

namespace posthorn {

namespace {

typed_message message_in(const recorded_reply& record) {
  return {record.type, std::as_bytes(std::span{record.body}),
          record.is_json ? body_format::json : body_format::capnp};
}

// Returns the key of the request's record: see `requests::private_key_prefix`.
std::string key_of_record(const requests::options& given, recorded_replies& replies) {
  if (given.key.starts_with(requests::private_key_prefix)) {
    // No earlier release has recorded a key with one of these.
    if (given.key_ttl != 0 || given.waits_until != 0) return given.key;
    if (requests::is_digest_key(given.former_key) && !replies.find(given.key)) {
      for (auto key : {std::string{requests::private_key_prefix} + given.former_key, given.former_key}) {
        if (replies.find(key)) return key;
      }
    }
    const auto digest = given.key.substr(requests::private_key_prefix.size());
    return requests::is_digest_key(digest) && !replies.find(given.key) && replies.find(digest) ? digest
                                                                                               : given.key;
  }
  if (!given.has_shared_key || !requests::is_digest_key(given.key) || replies.find(given.key))
    return given.key;
  return std::string{requests::shared_key_prefix} + given.key;
}

// Returns true if the node may not have known this receiver when it checked the rights of the sender.
bool has_come_indirectly(const envelope& message) {
  if (!message.exchange().empty()) return true;
  const auto bytes = headers_of(message.properties());
  if (std::string_view{reinterpret_cast<const char*>(bytes.data()), bytes.size()}.find("x-death") ==
      std::string_view::npos)
    return false;
  const auto headers = decode_table(bytes);
  return headers && headers->find("x-death") != nullptr;
}

// A dead letter that is sent back finds the error that its own failure has recorded. An erasure of all traces leaves no hash.
bool replaces_failure(const requests::options& given, const recorded_reply& record) {
  return given.is_dead_letter && record.type == error_reply_type && record.request != 0;
}

// Only the node can send a private key, so a client cannot erase the records of others.
std::string_view received_in(const requests::options& given, const envelope& message) {
  if (!given.received || !given.key.starts_with(requests::private_key_prefix) || has_come_indirectly(message))
    return {};
  return *given.received;
}

}  // namespace

actor_handler::request::request(const delivery& taken, outgoing& to, const occasion& at)
    : message{taken},
      sent{to},
      when{at},
      options{requests::options::of(taken.message->properties())},
      type{text_property(taken.message->properties(), property::type).value_or("")},
      correlation{correlation_id_of(taken.message->properties()).value_or("")} {}

message_handler::answer actor_handler::take_numbered(request& asked) {
  const auto& envelope = *asked.message.message;
  if (!has_headers(envelope.properties())) return take_new(asked);
  if (is_outdated_reminder(asked)) return end_if_unborn(asked.sent, asked.when);
  // The handler of steps decides which of them are open.
  if (asked.options.is_reply_only) {
    const bool may_be_open = requests::is_step(name_, asked.correlation)
                                 ? kind_->find_handler(requests::step_reply_type) != nullptr
                                 : is_awaited(asked);
    if (may_be_open) return take_new(asked);
    figures_.on_reply_dropped();
    return end_if_unborn(asked.sent, asked.when);
  }
  const auto numbered = sender_number_of(envelope.properties());
  if (!numbered) return of(verdict::rejected, numbered.error().text);
  if (*numbered && has_handled(**numbered)) {
    node_.counters.deduplicated->inc();
    return without_effect();
  }
  if (is_query_request(asked)) asked.options.key.clear();
  auto out = asked.options.key.empty() ? take_new(asked) : take_keyed(asked);
  if (*numbered && out.what == verdict::done && out.changed && !is_query_request(asked))
    record_number(asked, **numbered);
  return out;
}

// A dead letter keeps the header. It is handled if it is sent back or on.
bool actor_handler::is_outdated_reminder(const request& asked) const {
  const auto& message = *asked.message.message;
  return !asked.options.reminder.empty() && message.routing_key() == name_ && !has_come_indirectly(message) &&
         !reminder_marks::is_current(entries_, asked.options.reminder);
}

bool actor_handler::is_reply_to_ask(const envelope& message) const {
  const auto properties = message.properties();
  return correlation_id_of(properties).value_or("").starts_with(question_prefix(state_.mailbox)) &&
         reply_to_of(properties) != name_ && !is_ask_timeout(message) &&
         (kind_->reads_only_json() ||
          kind_->find_handler(text_property(properties, property::type).value_or("")) != nullptr);
}

bool actor_handler::is_awaited(const request& asked) const {
  if (std::ranges::find(state_.questions, asked.correlation) != state_.questions.end()) return true;
  const auto& message = *asked.message.message;
  return asked.options.is_dead_letter && exists() && is_reply_to_ask(message) &&
         last_queue_of(message) == name_;
}

result<bool> actor_handler::has_earlier_reply(const request& timeout) const {
  constexpr std::size_t page_size = 256;
  const auto* const box = timeout.when.box;
  if (box == nullptr) return false;
  std::optional<error> failure;
  const mailbox::store_reader read = [&](const load_request& which) {
    auto loaded = port_.origin->journal.load(port_.id, which);
    if (!loaded) failure = loaded.error();
    return loaded ? std::move(*loaded) : std::vector<loaded_message>{};
  };
  for (std::optional<sequence> from = box->oldest(); from && *from < timeout.message.at;) {
    const auto page = box->look(*from, page_size, read);
    if (failure) return *failure;
    for (const auto& one : page.messages) {
      if (one.at < timeout.message.at &&
          correlation_id_of(one.message->properties()) == timeout.correlation &&
          is_reply_to_ask(*one.message))
        return true;
    }
    from = page.next;
  }
  return false;
}

// It changes nothing but the key of the request, as `take_numbered` and `take_keyed` would.
bool actor_handler::is_repeated(request& asked) {
  const auto numbered = sender_number_of(asked.message.message->properties());
  if (!numbered || (*numbered && has_handled(**numbered))) return true;
  auto& key = asked.options.key;
  if (is_query_request(asked)) key.clear();
  if (key.empty()) return false;
  key = key_of_record(asked.options, replies_);
  if (key.size() > requests::key_size_max) return true;
  const auto known = replies_.find(key);
  return known && !replaces_failure(asked.options, *known);
}

message_handler::answer actor_handler::take_keyed(request& asked) {
  const auto& key = asked.options.key = key_of_record(asked.options, replies_);
  if (key.size() > requests::key_size_max)
    return of(verdict::rejected,
              "an idempotency key may have " + std::to_string(requests::key_size_max) + " bytes");
  if (asked.options.key_ttl == 0) recent_.erase_expired(asked.when.now);
  auto known = replies_.find(key);
  if (known && !replaces_failure(asked.options, *known)) return take_repeated(asked, std::move(*known));
  if (asked.type == requests::poll_type) {
    // The request itself may be waiting for its retry.
    const auto status = asked.when.others_wait ? requests::pending_type : requests::unknown_type;
    return only_send(asked, [status](raw_turn& turn) {
      turn.reply_status(turn.caller(), status, raw_turn::reply_way::now);
    });
  }
  auto out = take_new(asked);
  if (out.what != verdict::done || !out.changed) return out;
  const auto& envelope = *asked.message.message;
  erase_received(received_in(asked.options, envelope), asked.sent);
  if (asked.is_dropped) return out;
  recorded_reply record{recorded_reply::hash_of(envelope)};
  if (asked.reply) {
    record.set_reply(*asked.reply);
  } else if (const auto to = reply_to_of(envelope.properties()); to && !to->empty()) {
    record.add_waiting({std::string{*to}, std::string{asked.correlation}});
  }
  if (known) record.expires_at = known->expires_at;
  if (known || !record_with_state(asked, record)) record_reply(asked, key, std::move(record));
  return out;
}

message_handler::answer actor_handler::take_repeated(request& asked, recorded_reply record) {
  const auto& message = *asked.message.message;
  const bool is_poll = asked.type == requests::poll_type;
  const bool conflicts = !is_poll && record.conflicts_with(message);
  // No reply can tell the sender, so the message must not vanish.
  if (conflicts && reply_to_of(message.properties()).value_or("").empty())
    return of(verdict::rejected, std::string{recorded_reply::conflict_reason});
  if (asked.options.key.starts_with(requests::private_key_prefix) && has_come_indirectly(message))
    return without_effect();
  if (!is_poll) figures_.on_request_repeated();
  bool waits = false;
  auto out = only_send(asked, [&](raw_turn& turn) {
    constexpr auto now = raw_turn::reply_way::now;
    auto caller = turn.caller();
    if (conflicts) return turn.reply_status(caller, requests::conflict_type, now);
    if (!record.type.empty()) return turn.reply_raw(caller, message_in(record), now);
    if (is_poll) return turn.reply_status(caller, requests::pending_type, now);
    waits = !caller.to.empty();
    if (waits) record.add_waiting(std::move(caller));
  });
  if (waits && out.what == verdict::done) record_reply(asked, asked.options.key, std::move(record));
  return out;
}

void actor_handler::answer_poll(raw_turn& turn) {
  const auto given = requests::options::of(turn.message().properties());
  received_ += received_in(given, turn.message());
  if (!turn.reply_to()) return;
  if (given.key_ttl == 0) recent_.erase_expired(node_.now());
  const auto key = key_of_record(given, replies_);
  if (key.starts_with(requests::private_key_prefix) && has_come_indirectly(turn.message())) return;
  const auto record = key.size() > requests::key_size_max ? std::nullopt : replies_.find(key);
  if (record && !record->type.empty()) return turn.reply_raw(message_in(*record));
  const bool may_wait = record || port_.ready + port_.held + port_.delayed != 0;
  turn.reply_status(turn.caller(), may_wait ? requests::pending_type : requests::unknown_type,
                    raw_turn::reply_way::now);
}

message_handler::answer actor_handler::take_deferred_reply(request& asked, std::string_view key) {
  auto record = replies_.find(key).value_or(recorded_reply{});
  if (!record.type.empty()) return without_effect();
  const auto waiting = record.waiting;
  record.set_reply(*asked.message.message);
  auto out = only_send(asked, [&](raw_turn& turn) {
    for (const auto& caller : waiting)
      turn.reply_raw(caller, message_in(record), raw_turn::reply_way::deferred);
  });
  if (out.what == verdict::done) record_deferred(asked, key, std::move(record));
  return out;
}

message_handler::answer actor_handler::take_new(request& asked) {
  if (const auto& message = *asked.message.message;
      (requests::is_run_query(asked.type) || asked.type == requests::reset_type) &&
      (has_come_indirectly(message) || message.routing_key().starts_with("routers/")))
    return of(verdict::rejected,
              "the steps of a run must be requested by its name, through the default exchange");
  if (asked.options.only_run != 0 && kind_->is_workflow &&
      facts_of_run(state_.state).started_at != asked.options.only_run) {
    return only_send(asked, [](raw_turn& turn) { turn.reply_error("the run was forgotten or replaced"); });
  }
  const auto* handle = kind_->find_handler(asked.type);
  if (!asked.correlation.empty()) {
    if (!requests::rest_of(asked.correlation, name_, requests::step_prefix).empty())
      handle = kind_->find_handler(requests::step_reply_type);
    // The id may also come back with a message that the actor handles, such as the result of an activity.
    if (const auto rest = requests::rest_of(asked.correlation, name_, requests::key_prefix);
        rest.size() > 1 && rest.size() <= requests::key_size_max + 1 &&
        (asked.options.is_deferred ||
         (handle == nullptr && reply_to_of(asked.message.message->properties()))))
      return take_deferred_reply(asked, rest.substr(1));
    // A reply races with its timeout, and only one of the two is handled.
    if ((kind_->reads_only_json() ? is_answer(asked) : handle != nullptr) &&
        asked.correlation.starts_with(question_prefix(state_.mailbox))) {
      const bool is_timeout = is_ask_timeout(*asked.message.message);
      if (!is_awaited(asked)) {
        if (!is_timeout) figures_.on_reply_dropped();
        return without_effect();
      }
      const auto is_answered = is_timeout ? has_earlier_reply(asked) : result<bool>{false};
      if (!is_answered) return of(verdict::failed, is_answered.error().text);
      if (*is_answered) return without_effect();
    }
  }
  if (remote_ && (handle != nullptr || is_answer(asked))) [[unlikely]]
    return run_remote(asked);
  if (handle == nullptr) return without_handler(asked);
  if (asked.handle != nullptr) return run_turn(asked, *asked.handle);
  return asked.options.begin_by == 0 || kind_->is_workflow ? run_turn(asked, *handle)
                                                           : run_before_deadline(asked, *handle);
}

message_handler::answer actor_handler::run_before_deadline(request& asked,
                                                           const actor_kind::handler& handle) {
  deadlines_.prune(asked.when.box);
  if (is_deadline_over(deadlines_.of(asked.message, asked.options), node_.clock)) return drop(asked);
  auto out = run_turn(asked, handle);
  const auto at = asked.message.at;
  out.what == verdict::stashed ? deadlines_.on_begun(at) : deadlines_.on_ended(at);
  return out;
}

message_handler::answer actor_handler::drop(request& asked) {
  asked.is_dropped = true;
  auto out = only_send(asked, [](raw_turn& turn) {
    turn.reply_status(turn.caller(), requests::dropped_type, raw_turn::reply_way::now);
  });
  if (out.what == verdict::done) figures_.on_call_dropped();
  return out;
}

message_handler::answer actor_handler::without_handler(request& asked) {
  if (asked.options.is_optional) {
    figures_.on_reply_dropped();
    return end_if_unborn(asked.sent, asked.when);
  }
  if (asked.type.empty()) return of(verdict::rejected, "a message without the property `type`");
  // Programs name their messages by numbers. One of an earlier release may have sent this one, and a later one may know it;
  // a name that nobody knows is a slip of some client.
  const bool is_of_program =
      asked.when.timer.empty() && ((asked.type.starts_with("0x") && !kind_->reads_only_json()) ||
                                   (kind_->served && kind_->served->other_types.contains(asked.type)));
  const auto name = readable_type(asked.type);
  return of(is_of_program ? verdict::unknown : verdict::rejected,
            "the kind '" + kind_->name + "' does not handle messages of type '" + name + "'" +
                (name == asked.type ? "" : " (" + std::string{asked.type} + ")"));
}

message_handler::letter_fate actor_handler::mark_letter(dead_letter& dead) const {
  spare_new_letter(dead);
  const auto properties = dead.message->properties();
  const auto run = reply_to_of(properties).value_or("");
  // An actor that cannot start tells no run.
  if (!requests::is_step(run, correlation_id_of(properties).value_or("")) || !recovered_)
    return letter_fate::unhandled;
  if (kind_->drops_handled_failures) return letter_fate::dropped;
  dead.message = with_header(dead.message, handled_header, field_value::of_string(run));
  return letter_fate::handled;
}

message_handler::answer actor_handler::take_death(const dead_letter& dead, outgoing& sent,
                                                  const occasion& when) {
  delivery message;
  message.message = dead.message;
  request asked{message, sent, when};
  // The reply has come in time, so no timeout follows.
  const bool ends_ask = (dead.why == death_reason::rejected || dead.why == death_reason::delivery_limit) &&
                        !state_.questions.empty() && is_reply_to_ask(*dead.message) &&
                        std::erase(state_.questions, asked.correlation) != 0;
  if (ends_ask) {
    sent.writes.timers.push_back(no_deadline(asked.correlation));
    changed_ = to_be_written_ = true;
  }
  const auto caller_waits = [&] {
    // An actor names itself as `reply_to` in each message, and waits only if it has asked.
    const auto caller = reply_to_of(dead.message->properties()).value_or("");
    if (caller.empty() || is_reply_to_ask(*dead.message)) return false;
    return asked.correlation.starts_with(requests::question_start) || !node_.durable->knows(caller);
  };
  if (!asked.options.replies_always && !kind_->activity.reports_failures &&
      (dead.why != death_reason::rejected || !caller_waits()))
    return ends_ask ? answer{} : without_effect();
  entries_.discard_turn();
  auto key = key_of_record(asked.options, replies_);
  if (key.size() > requests::key_size_max || replies_.find(key)) key.clear();
  const auto why =
      dead.text.empty() ? "the message was dead-lettered: " + std::string{to_string(dead.why)} : dead.text;
  asked.options.key = key;
  const auto out = only_send(asked, [&](raw_turn& turn) {
    if (dead.why == death_reason::rejected) return reply_rejected(turn, why);
    const bool has_thrown = !dead.text.empty() && dead.text != recorded_replies::redacted_reason;
    turn.reply_error(turn.caller(), why, raw_turn::reply_way::now,
                     has_thrown ? requests::exception_mark::whole : requests::exception_mark::none);
  });
  if (out.what != verdict::done) {
    cancel_reservations(sent);
    node_.log(node_context::severity::warning,
              port_.described + " cannot tell a sender that its message was dead-lettered: " + out.why);
    return without_effect();
  }
  if (!key.empty()) {
    erase_received(received_in(asked.options, *dead.message), sent);
    recorded_reply record{recorded_reply::hash_of(*dead.message)};
    record.set_reply(*asked.reply);
    record_reply(asked, key, std::move(record));
  }
  return out;
}

void actor_handler::reply_rejected(raw_turn& turn, const std::string& why) {
  turn.reply_refusal(turn.caller(), why, raw_turn::reply_way::now);
}

message_handler::answer actor_handler::only_send(request& asked, const std::function<void(raw_turn&)>& send) {
  const auto vhost = node_.actors_vhost.lock();
  if (!vhost) return of(verdict::failed, "the node is stopping");
  const auto where = vhost->snapshot();
  const auto trace = trace_context::of(asked.message.message->properties());
  auto parts = parts_for(*where, asked.message, asked.sent, asked.when);
  parts.trace = trace ? &*trace : nullptr;
  parts.key = asked.options.key;
  node_turn turn{parts};
  try {
    send(turn);
  } catch (const turn_postponed& e) {
    return {.what = verdict::failed, .why = e.what(), .is_postponed = true};
  } catch (const std::exception& e) {
    return of(verdict::failed, e.what());
  }
  asked.reply = turn.first_reply();
  return end_if_unborn(asked.sent, asked.when);
}

}  // namespace posthorn
