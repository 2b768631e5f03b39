#include "durable/turns/turn.hpp"

#include "base/cron_schedule.hpp"
#include "broker/interfaces/internal_actors.hpp"
#include "broker/interfaces/requests.hpp"
#include "broker/node_context.hpp"
#include "broker/publishing/publish_path.hpp"
#include "broker/queues/outgoing.hpp"
#include "broker/queues/vhost.hpp"
#include "durable/actor_registry.hpp"
#include "durable/encoding/known_types.hpp"
#include "durable/encoding/message_tree.hpp"
#include "durable/timers/forget_timer.hpp"
#include "durable/turns/key_epochs.hpp"
#include "durable/turns/message_handler.hpp"
#include "durable/turns/recorded_replies.hpp"
#include "mailbox/message/field_table.hpp"
#include "mailbox/message/properties.hpp"

#include <algorithm>
#include <cctype>

namespace posthorn {

namespace {

constexpr std::string_view capnp_content = "application/x-capnp", json_content = "application/json";
constexpr std::uint8_t persistent_mode = 2;
constexpr std::size_t questions_max = 1000;
// Nobody means it, and a sum with it stays a time.
constexpr std::chrono::milliseconds delay_max = std::chrono::hours{24 * 36525};

void check_name(std::string_view name, const char* what) {
  if (name.empty()) {
    throw turn_error{std::string{what} +
                     " needs a name, which is used to reset and cancel it: it must not be empty"};
  }
  if (name == forget_timer::name || name == recorded_replies::timer_name)
    throw turn_error{"the name '" + std::string{name} + "' is reserved: choose another"};
  if (name.size() > timer_name_size_max) {
    throw turn_error{std::string{what} + " has a name of " + std::to_string(name.size()) +
                     " bytes: use at most " + std::to_string(timer_name_size_max)};
  }
}

void check_delay(std::chrono::milliseconds delay, std::string_view name, const char* what) {
  if (delay.count() < 0) {
    throw turn_error{std::string{what} + " '" + std::string{name} +
                     "' is in the past: use 0 to fire immediately"};
  }
  if (delay > delay_max) {
    throw turn_error{std::string{what} + " '" + std::string{name} +
                     "' is more than 100 years in the future: do not set it"};
  }
}

// As HTTP writes it: in any case, and with parameters behind a semicolon.
bool is_json(std::string_view content_type) {
  content_type = content_type.substr(0, content_type.find(';'));
  const auto last = content_type.find_last_not_of(" \t");
  content_type = content_type.substr(0, last == std::string_view::npos ? 0 : last + 1);
  return std::equal(content_type.begin(), content_type.end(), json_content.begin(), json_content.end(),
                    [](unsigned char a, unsigned char b) { return std::tolower(a) == b; });
}

// Whoever gets it must be able to read it.
void check_body(const typed_message& m, const std::string& what) {
  const auto checked = m.format == body_format::json
                           ? check_json_depth({reinterpret_cast<const char*>(m.body.data()), m.body.size()})
                           : check_tree(m.body);
  if (!checked) throw turn_error{what + " of type '" + readable_type(m.type) + "' " + checked.error().text};
}

// A replicated mailbox is known to be full only within its group. An outbox waits for room in all others.
bool is_full_for(const journal& from, const queue_port& to) {
  if (from.group() == group_id{} || to.is_forwarding_port()) return to.is_full();
  if (to.group != from.group()) return false;
  const auto led = to.path.empty() ? to.led.load() : to.origin->node.actors->find_awake(to.origin->name);
  return led && led->is_full();
}

// An actor that cannot be read counts as one that is there.
bool is_stored_actor(const node_context& node, std::string_view name) {
  if (name.find('/') == std::string_view::npos || is_internal_actor(name)) return false;
  const auto stored = node.store.read_stored_state(actor_registry::path_of(name));
  return stored ? stored->has_value() : stored.error().code != errc::refused;
}

}  // namespace

std::int64_t raw_turn::now() const noexcept { return p_.node.clock.date_of(p_.when.now); }

std::string raw_turn::idempotency_key() const {
  if (!own_key_.empty()) return own_key_;
  // Queries and the messages of volatile timers are in no mailbox, and have only one attempt.
  if (p_.message.at == sequence{}) return own_key_ = random_key(p_.node);
  return own_key_ = p_.epochs != nullptr ? p_.epochs->key_of(p_.path, p_.mailbox, p_.message)
                                         : idempotency_key_of(p_.path, p_.mailbox, p_.message.at);
}

bool raw_turn::supports_sagas() const { return p_.node.members_support_sagas(); }

std::string idempotency_key_of(const std::string& path, mailbox_id mailbox, sequence at) {
  return path + "#" + std::to_string(mailbox.value) + "." + std::to_string(at.value);
}

std::string raw_turn::address_of_activity(std::string_view activity) const {
  return p_.node.actors->address_of_activity(activity, shard_position(p_.kind.shards.key, id()));
}

std::optional<std::string_view> raw_turn::reply_to() const { return reply_to_of(message().properties()); }
std::optional<std::string_view> raw_turn::correlation_id() const {
  return correlation_id_of(message().properties());
}

body_format raw_turn::format() const { return body_format_of(message()); }

body_format body_format_of(const envelope& message) {
  const auto content = text_property(message.properties(), property::content_type);
  return is_json(content.value_or("")) ? body_format::json : body_format::capnp;
}

envelope_ptr raw_turn::make(std::string_view exchange, std::string_view key, const typed_message& m,
                            const extras& with) const {
  if (exchange.size() > envelope::name_size_max || key.size() > envelope::name_size_max) {
    throw turn_error{"the name of an exchange or actor exceeds 255 bytes"};
  }
  if (m.body.size() > envelope::body_size_max) {
    throw turn_error{"a message of " + std::to_string(m.body.size()) +
                     " bytes exceeds the maximum message size of " + std::to_string(envelope::body_size_max)};
  }
  check_body(m, "a message");
  basic_properties properties;
  properties.content_type = std::string{m.format == body_format::json ? json_content : capnp_content};
  properties.delivery_mode = persistent_mode;
  properties.type = m.type;
  if (!with.correlation.empty()) properties.correlation_id = std::string{with.correlation};
  if (with.with_reply_to) properties.reply_to = p_.name;
  if (with.is_urgent) properties.priority = requests::urgent_priority;
  if (!with.message_id.empty()) properties.message_id = std::string{with.message_id};
  if (with.expiration.count() != 0) properties.expiration = std::to_string(with.expiration.count());
  auto headers = with.headers != nullptr ? *with.headers : field_table{};
  if (p_.trace != nullptr) p_.trace->add_to(headers);
  if (!with.schedule.empty())
    headers.add(std::string{schedule_header}, field_value::of_string(with.schedule));
  if (with.is_change) headers.add("x-actor", field_value::of_string(p_.name));
  if (with.is_change && forgets_) headers.add("x-forgotten", field_value::of_bool(true));
  if (!headers.empty()) properties.headers = std::move(headers);
  std::string encoded;
  encode_properties(properties, encoded);
  return make_envelope(exchange, key, std::as_bytes(std::span{encoded}), true, m.body);
}

void raw_turn::deliver(envelope_ptr message, bool must_exist, std::string_view to) {
  // The node's own actors reply with the data of any virtual host. An actor that reads the firehose must not feed it.
  const auto& cause = p_.message.message;
  const bool is_hidden = is_internal_actor(p_.kind.name) || (cause && cause->exchange() == firehose_exchange);
  const auto targets = publish_path::route_in_turn({p_.node, p_.node.actors_vhost.lock(), p_.where, p_.sent,
                                                    is_hidden ? std::string_view{} : p_.name, p_.kind.name},
                                                   message);
  if (p_.is_unstored) {
    for (const auto& port : targets) p_.sent.pass(*port, message);
    return;
  }
  if (targets.empty() && must_exist) throw turn_error{p_.node.actors->why_nowhere(to).text};
  // After a start, those who answer may run before the program has added the kind of those who asked.
  if (targets.empty() && message->exchange().empty() && is_stored_actor(p_.node, to)) {
    throw turn_error{"a message is for actor '" + std::string{to} +
                     "', whose kind this program does not have yet: add the kind"};
  }
  send_to(targets, message, must_exist, to);
}

void raw_turn::send_to(std::span<const std::shared_ptr<queue_port>> targets, const envelope_ptr& message,
                       bool must_exist, std::string_view to) {
  for (auto port : targets) {
    if (must_exist && is_full_for(p_.writes, *port)) {
      throw turn_error{"the mailbox of '" + std::string{to} +
                       "' is full and rejects messages: slow down, or raise its maximum length"};
    }
    // By way of an outbox, the message would be overtaken by those that are sent when the kind is there.
    if (port->is_replicated() && port->group == p_.writes.group() && !port->path.empty() &&
        !p_.node.actors->find_led(port->origin->name)) {
      throw turn_error{port->described +
                       " has to run on this node, whose program lacks its kind: add kinds that send to each "
                       "other to the same program"};
    }
    while (port && !p_.sent.add(p_.writes, *port, message, p_.when.now)) {
      if (port->is_forwarding_port()) {
        throw turn_error{"an exchange routes to " + port->described +
                         ", whose kind this program does not have: add the kind, or unbind the actor"};
      }
      if (p_.writes.is_over()) throw turn_error{"another node leads actor '" + p_.name + "' now"};
      // An actor fell asleep after it was found. A queue that was removed meanwhile counts as never bound.
      port = port->path.empty() ? nullptr : p_.node.actors->find(actor_registry::name_of(port->path));
    }
    if (!port && must_exist) throw turn_error{p_.node.actors->why_nowhere(to).text};
  }
}

void raw_turn::send_raw(std::string_view to, const typed_message& m, std::string_view correlation) {
  post_raw(to, m, {correlation, true});
}

void raw_turn::post_raw(std::string_view to, const typed_message& m, const extras& with, bool must_exist) {
  const auto message = make("", to, m, with);
  if (const auto known = must_exist ? p_.node.actors->check_type(to, m.type) : result<void>{}; !known)
    throw turn_error{known.error().text};
  deliver(message, must_exist, to);
}

void raw_turn::post_status(std::string_view to, std::string_view type, const extras& with) {
  constexpr std::string_view body = "{}";
  post_raw(to, {std::string{type}, std::as_bytes(std::span{body}), body_format::json}, with,
           /*must_exist=*/false);
}

void raw_turn::start_raw(std::string_view activity, const typed_message& m, std::string_view correlation) {
  field_table headers;
  if (supports_sagas())
    headers.add(std::string{requests::call_id_header},
                field_value::of_string(p_.name + '#' + std::to_string(random_id(p_.node))));
  post_raw(address_of_activity(activity), m,
           {.correlation = correlation, .with_reply_to = true, .headers = &headers});
}

bool raw_turn::is_actor(std::string_view name) const {
  return p_.where.find_queue(name) == nullptr && p_.node.actors->knows(name);
}

void raw_turn::publish_raw(std::string_view exchange, std::string_view key, const typed_message& m) {
  if (p_.where.find_exchange(exchange) == nullptr) {
    throw turn_error{"there is no exchange '" + std::string{exchange} + "' to publish to: declare it first"};
  }
  deliver(make(exchange, key, m, {}), false, key);
}

void raw_turn::publish_change_raw(const typed_message& state) {
  const auto& feed = p_.kind.changes.name;
  if (p_.where.find_exchange(feed) != nullptr)
    return deliver(make(feed, p_.name, state, {.is_change = true}), false, p_.name);
  if (p_.where.find_queue(feed) == nullptr) {
    throw turn_error{"the kind '" + p_.kind.name + "' sends its changes to '" + feed +
                     "', which is neither an exchange nor a queue: declare it"};
  }
  deliver(make("", feed, state, {.is_change = true}), true, feed);
}

// The message has to be of a type that the actor's kind handles.
envelope_ptr raw_turn::to_itself(const typed_message& m, const std::string& what, const extras& with) const {
  if (p_.kind.find_handler(m.type) == nullptr) {
    throw turn_error{what + " would send a message of type '" + readable_type(m.type) +
                     "', which the kind '" + p_.kind.name + "' does not handle: add it with on<Message>(…)"};
  }
  return make("", p_.name, m, with);
}

void raw_turn::remind_raw(std::string_view reminder, std::chrono::milliseconds after, const typed_message& m,
                          std::chrono::milliseconds period) {
  check_name(reminder, "a reminder");
  check_delay(after, reminder, "the reminder");
  set_reminder(reminder, p_.when.now + after.count(),
               to_itself(m, "the reminder '" + std::string{reminder} + "'", {}), period);
}

void raw_turn::remind_step(std::string_view reminder, std::chrono::milliseconds after,
                           std::string_view correlation) {
  constexpr std::string_view body = "{}";
  const typed_message due{std::string{requests::due_type}, std::as_bytes(std::span{body}), body_format::json};
  after = std::clamp(after, std::chrono::milliseconds{0}, delay_max);
  set_reminder(reminder, p_.when.now + after.count(), make("", p_.name, due, {correlation}), {});
}

void raw_turn::remind_at_raw(std::string_view reminder, std::int64_t date, const typed_message& m,
                             std::chrono::milliseconds period) {
  check_name(reminder, "a reminder");
  date = std::max<std::int64_t>(date, 0);
  check_delay(std::chrono::milliseconds{std::max<std::int64_t>(0, date - now())}, reminder, "the reminder");
  set_reminder(reminder, by_date + date, to_itself(m, "the reminder '" + std::string{reminder} + "'", {}),
               period);
}

void raw_turn::schedule_raw(std::string_view reminder, std::string_view when, const typed_message& m) {
  check_name(reminder, "a schedule");
  const auto schedule = cron_schedule::parse(when);
  if (!schedule) throw turn_error{schedule.error().text};
  const auto first = schedule->next(now());
  if (!first) throw turn_error{"the schedule '" + std::string{when} + "' specifies a date that never occurs"};
  set_reminder(reminder, by_date + *first,
               to_itself(m, "the schedule '" + std::string{reminder} + "'", {.schedule = when}), {});
}

void raw_turn::set_reminder(std::string_view reminder, std::int64_t due, envelope_ptr message,
                            std::chrono::milliseconds period) {
  check_delay(period, reminder, "the period of the reminder");
  timer_write w;
  w.timer.path = p_.path;
  w.timer.name = reminder;
  w.timer.due = due;
  w.timer.period = period.count();
  w.timer.message = std::move(message);
  p_.sent.writes.timers.push_back(std::move(w));
}

std::string raw_turn::ask_raw(std::string_view to, const typed_message& question,
                              std::chrono::milliseconds within, const typed_message& late) {
  if (p_.questions + asked_.size() >= questions_max) {
    throw turn_error{"actor '" + p_.name + "' waits for " + std::to_string(questions_max) +
                     " replies: wait until some have arrived"};
  }
  auto id = question_prefix(p_.mailbox) + std::to_string(p_.number) + "-" + std::to_string(asked_.size());
  check_delay(within, id, "the deadline of the request");
  set_reminder(id, p_.when.now + within.count(), to_itself(late, "a question without an answer", {id}), {});
  send_raw(to, question, id);
  asked_.push_back(id);
  return id;
}

std::string question_prefix(mailbox_id asker) {
  return std::string{requests::question_start} + std::to_string(asker.value) + "-";
}

void raw_turn::cancel_reminder(std::string_view reminder) {
  check_name(reminder, "a reminder");
  timer_write w;
  w.timer.path = p_.path;
  w.timer.name = reminder;
  w.cancel = true;
  p_.sent.writes.timers.push_back(std::move(w));
}

void raw_turn::set_timer(std::string_view timer, std::int64_t due, std::int64_t period,
                         const typed_message& m) {
  auto message = to_itself(m, "the timer '" + std::string{timer} + "'", {});
  if (!p_.when.timers->fits(timer, timers_.size())) {
    throw turn_error{"actor '" + p_.name + "' has " + std::to_string(volatile_timers::count_max) +
                     " timers: cancel some, reuse existing ones, or use turn.remind"};
  }
  timers_.push_back({std::string{timer}, std::move(message), due, period});
}

void raw_turn::after_raw(std::string_view timer, std::chrono::milliseconds delay, const typed_message& m) {
  check_name(timer, "a timer");
  check_delay(delay, timer, "the timer");
  set_timer(timer, p_.when.now + delay.count(), 0, m);
}

void raw_turn::every_raw(std::string_view timer, std::chrono::milliseconds period, const typed_message& m) {
  check_name(timer, "a timer");
  check_delay(period, timer, "the period of the timer");
  if (period.count() == 0) {
    throw turn_error{"the timer '" + std::string{timer} +
                     "' has a period of 0 ms: use at least 1 ms, or turn.after for a one-shot timer"};
  }
  set_timer(timer, p_.when.now + period.count(), period.count(), m);
}

void raw_turn::cancel_timer(std::string_view timer) {
  check_name(timer, "a timer");
  timers_.push_back({std::string{timer}, nullptr, 0, 0});
}

void raw_turn::stash() {
  if (rejected_) throw turn_error{"a message cannot be both rejected and stashed: choose one"};
  if (forgets_) throw turn_error{"an actor cannot both stash a message and forget itself: choose one"};
  if (!p_.when.timer.empty()) {
    throw turn_error{"the message of the timer '" + std::string{p_.when.timer} +
                     "' is not in the mailbox and cannot be stashed: set the timer again"};
  }
  if (!stashed_ && p_.when.stashed >= p_.kind.stash_max) {
    throw turn_error{"actor '" + p_.name + "' has stashed " + std::to_string(p_.when.stashed) +
                     " messages, and its kind's stash_max is " + std::to_string(p_.kind.stash_max) +
                     ": call turn.unstash_all(), reject messages instead, or raise stash_max"};
  }
  stashed_ = true;
}

void raw_turn::unstash_all() { unstashes_ = true; }

void raw_turn::reject(std::string why) {
  if (stashed_) throw turn_error{"a message cannot be both stashed and rejected: choose one"};
  rejected_ = std::move(why);
}

void raw_turn::forget() {
  if (stashed_) throw turn_error{"an actor cannot both stash a message and forget itself: choose one"};
  if (!supports_orders(p_.node)) throw turn_error{"forgetting an actor" + std::string{orders_need_upgrade}};
  forgets_ = true;
}

const event_journal::applier& raw_turn::applier_of(std::string_view type, std::string_view name) const {
  const auto& appliers = p_.kind.journal.appliers;
  const auto found = appliers.find(type);
  if (found == appliers.end()) {
    throw turn_error{"the kind '" + p_.kind.name + "' does not define what the event " + std::string{name} +
                     " (" + std::string{type} + ") does to its state: add on_event<" + std::string{name} +
                     ">(…)"};
  }
  return found->second;
}

void raw_turn::set_state_bytes(std::vector<std::byte> state, bool handed_out) {
  if (!std::ranges::equal(state, p_.state)) {
    if (const auto checked = check_tree(state); !checked) {
      throw turn_error{"the new state of actor '" + p_.name + "' " + checked.error().text};
    }
  }
  new_state_ = std::move(state);
  handed_out_ = handed_out;
}

void raw_turn::record_raw(const typed_message& e, const std::function<void()>& apply) {
  check_body(e, "an event");
  const bool was_spoilt = std::exchange(spoilt_, true);
  apply();
  spoilt_ = was_spoilt;
  events_.push_back({e.type, {e.body.begin(), e.body.end()}});
}

}  // namespace posthorn
