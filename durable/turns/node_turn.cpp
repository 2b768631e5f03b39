#include "durable/turns/node_turn.hpp"

#include "actors/supervisor.hpp"
#include "broker/interfaces/actor_directory.hpp"
#include "broker/interfaces/internal_actors.hpp"
#include "broker/interfaces/requests.hpp"
#include "broker/node_context.hpp"
#include "broker/publishing/publish_path.hpp"
#include "broker/queues/dead_letters/kept_queue.hpp"
#include "broker/queues/queue_port.hpp"
#include "broker/queues/topology/scheduled_delivery.hpp"
#include "broker/queues/vhost.hpp"
#include "broker/queues/writing/outgoing.hpp"
#include "broker/queues/writing/subscribed_actor.hpp"
#include "durable/kinds/actor_command.hpp"
#include "durable/kinds/actor_owners.hpp"
#include "durable/kinds/kind_table.hpp"
#include "durable/kinds/workflow_kinds.hpp"
#include "durable/state/reminder_marks.hpp"
#include "durable/turns/key_epochs.hpp"
#include "durable/turns/local_calls.hpp"
#include "durable/turns/message_handler.hpp"
#include "durable/turns/translation.hpp"
#include "mailbox/message/field_table.hpp"
#include "mailbox/message/properties.hpp"
#include "mailbox/message/sender_stamp.hpp"
#include "mailbox/queue/mailbox.hpp"

#include <algorithm>

namespace posthorn {

namespace {

constexpr std::string_view capnp_content = "application/x-capnp", json_content = "application/json";
constexpr std::size_t usual_properties_size = 240;
constexpr std::size_t questions_max = 1000;

typed_message due_message() {
  static constexpr std::string_view body = "{}";
  return {std::string{requests::due_type}, std::as_bytes(std::span{body}), body_format::json};
}

// An actor's messages that wait for a retry, or behind one, count toward its length. A sender whose own mailbox is full
// ignores them: two full actors that send to each other would otherwise both wait until their messages are dead-lettered.
bool is_full_with_delayed(const raw_turn::parts& sender, const queue_port& to) {
  if (to.is_full()) return true;
  const std::uint64_t delayed = to.path.empty() ? 0 : to.delayed.load(std::memory_order_relaxed);
  if (delayed == 0) [[likely]]
    return false;
  const auto rules = to.rules();
  if (rules->on_overflow == mailbox_rules::overflow::drop_head || !rules->length_max ||
      to.ready.load(std::memory_order_relaxed) + delayed < *rules->length_max)
    return false;
  const auto& own_max = sender.kind.rules.length_max;
  return !own_max || sender.when.box == nullptr || sender.when.box->whole_count() < *own_max;
}

// A replicated mailbox is known to be full only within its group. An outbox waits for room in all others.
bool is_full_for(const raw_turn::parts& sender, const queue_port& to) {
  const auto& from = sender.writes;
  if (from.group() == group_id{} || to.is_forwarding_port()) return is_full_with_delayed(sender, to);
  if (to.group != from.group()) return false;
  const auto led = to.path.empty() ? to.led.load() : to.origin->node.durable->find_led(to.origin->name);
  return led && is_full_with_delayed(sender, *led);
}

// The messages of an activity and of the node's own actors are independent of each other.
bool is_ordered_sender(const actor_kind& kind) {
  return !kind.is_activity() && !is_internal_actor(kind.name);
}

// Returns true if the message lacks a stamp, and the receiver is an actor that keeps the order of this sender. The replies
// to steps and the node's commands are independent.
bool needs_stamp(const raw_turn::parts& from, const queue_port& to, const envelope& message) {
  if (may_have_stamp(message.properties()) || !is_ordered_sender(from.kind)) return false;
  if (to.is_forwarding_port()) return to.subscriber != nullptr;
  return !to.path.empty() && !is_name_of_client(to.origin->name) &&
         !requests::is_step(to.origin->name, correlation_id_of(message.properties()).value_or("")) &&
         !order_text::in(message);
}

envelope_ptr stamped_by(const raw_turn::parts& turn, const envelope_ptr& message) {
  auto copy = with_stamp(message, {.sender = sender_named(turn.name)});
  // The tracer marks the original only when the turn is durable.
  if (turn.node.tracer.is_watching())
    turn.sent.traces.emplace_back([message, copy] {
      if (message->trace_mark() != 0) copy->set_trace_mark(message->trace_mark());
    });
  return copy;
}

// An actor that cannot be read counts as one that is there.
bool is_stored_actor(const node_context& node, std::string_view name) {
  if (name.find('/') == std::string_view::npos || is_internal_actor(name)) return false;
  const auto stored = node.store.read_stored_state(actor_directory::path_of(name));
  return stored ? stored->has_value() : stored.error().code != errc::refused;
}

bool is_polled_reply(const envelope& message, std::span<const std::shared_ptr<queue_port>> targets) {
  return is_name_of_client(message.routing_key()) && message.exchange().empty() && targets.size() == 1 &&
         !targets.front()->path.empty() &&
         correlation_id_of(message.properties()).value_or("").starts_with(requests::polled_prefix);
}

// Clients choose where a reply goes, so other kinds reach only the handler for replies to steps.
bool may_reach_builtin(const actor_kind& from, const envelope& message) {
  if (!message.exchange().empty()) return false;
  return is_builtin_actor(from.name) ||
         requests::is_step(message.routing_key(), correlation_id_of(message.properties()).value_or(""));
}

// Another program of the cluster may have a kind that this one lacks.
bool may_be_run(const raw_turn& turn, std::string_view name) {
  if (name.find('/') == std::string_view::npos || is_name_of_client(name)) return false;
  const auto is_run = is_workflow_kind(turn.context().node, kind_in_name(name));
  return is_run ? *is_run : turn.is_actor(name);
}

// Runs and the node's own kinds recognize their outdated reminders themselves.
bool marks_reminders(const raw_turn::parts& turn) {
  return turn.entries != nullptr && !turn.kind.is_workflow && !turn.kind.is_activity() &&
         !is_internal_actor(turn.kind.name);
}

// A missing kind or queue may still come, but an invalid id stays invalid.
[[noreturn]] void throw_no_receiver(const node_context& node, std::string_view to) {
  const auto why = kinds_of(node).why_nowhere(to).text;
  const auto slash = to.find('/');
  if (slash != std::string_view::npos && kinds_of(node).find_kind(to.substr(0, slash))) {
    if (const auto id = to.substr(slash + 1); id.empty() || path_part(id) != id) throw invalid_value{why};
  }
  throw turn_error{why};
}

// The first delayed message of a virtual host declares its scheduler.
std::shared_ptr<queue_port> scheduler_for_turn(const node_context& node) {
  const auto vhost = node.actors_vhost.lock();
  if (!vhost) throw turn_error{"the node is stopping"};
  std::vector<queue_ptr> unused;
  if (const auto no = route_scheduled(*vhost, unused)) throw turn_error{no->text};
  if (const auto scheduler = find_scheduler(*vhost)) return node.durable->port_for(*scheduler);
  vhost->post(import_topology{{scheduler_declaration()}, [](const auto&) {}});
  throw turn_postponed{"the exchange '" + std::string{scheduler_exchange} + "' is being declared"};
}

void keep_in_turn(const raw_turn::parts& turn, const envelope& message) {
  const auto vhost = turn.node.actors_vhost.lock();
  if (!vhost) throw turn_error{"the node is stopping"};
  const auto text = "actor '" + turn.name + "' has sent it, and no queue or actor had this name";
  switch (keep(turn.node, *vhost, turn.writes, turn.sent, message,
               {keep_reason::no_queue, message.routing_key(), text}, turn.when.now)) {
    case keep_outcome::kept: return;
    case keep_outcome::not_yet:
      throw turn_postponed{"the queue '" + std::string{kept_queue} + "' is being declared"};
    case keep_outcome::no_room: break;
  }
  throw turn_error{"there is no queue '" + std::string{message.routing_key()} + "', and '" +
                   std::string{kept_queue} + "' has no room for its message: declare the queue"};
}

// The message matches a subscription, but its key names no actor.
[[noreturn]] void throw_not_kept(const node_context& node, const envelope& message) {
  const auto vhost = node.actors_vhost.lock();
  const queue_ptr kept = vhost ? find_kept_queue(*vhost) : nullptr;
  if (!kept) throw turn_postponed{"the queue '" + std::string{kept_queue} + "' is being declared"};
  throw turn_error{"the key '" + std::string{message.routing_key()} +
                   "' cannot be the id of a subscribed actor, and '" + std::string{kept_queue} +
                   "' has no room for its message: correct the key"};
}

}  // namespace

bool is_ask_timeout(const envelope& message) {
  const auto properties = message.properties();
  return correlation_id_of(properties).value_or("").starts_with(requests::question_start) &&
         (text_property(properties, property::type) == requests::due_type ||
          has_field(headers_of(properties),
                    [](std::string_view name) { return name == reminder_marks::ask_timeout_header; }));
}

std::string raw_turn::address_of_activity(std::string_view activity) const {
  const auto& in = context();
  return kinds_of(in.node).address_of_activity(activity, shard_position(in.kind.shards.key, id()));
}

bool raw_turn::is_actor(std::string_view name) const {
  const auto& in = context();
  return in.where.find_queue(name) == nullptr && in.node.durable->knows(name);
}

void raw_turn::send_to(std::span<const std::shared_ptr<queue_port>> targets, const envelope_ptr& message,
                       bool must_exist, std::string_view to) {
  const auto& in = context();
  envelope_ptr stamped;
  for (auto port : targets) {
    if (must_exist && is_full_for(in, *port)) {
      throw turn_error{"the mailbox of '" + std::string{to} +
                       "' is full and rejects messages: slow down, or raise its maximum length"};
    }
    // By way of an outbox, the message would be overtaken by those that are sent when the kind is there.
    if (port->is_replicated() && port->group == in.writes.group() && !port->path.empty() &&
        !in.node.durable->find_led(port->origin->name)) {
      throw turn_error{port->described +
                       " has to run on this node, whose program lacks its kind: add kinds that send to each "
                       "other to the same program"};
    }
    const bool is_ordered = needs_stamp(in, *port, *message);
    if (is_ordered && !stamped) stamped = stamped_by(in, message);
    while (port && !in.sent.add(in.writes, *port, is_ordered ? stamped : message, in.when.now)) {
      if (port->subscriber && !port->subscriber->mailbox->of_actor) throw_not_kept(in.node, *message);
      if (port->is_forwarding_port()) {
        throw turn_error{"an exchange routes to " + port->described +
                         ", whose kind this program does not have: add the kind, or unbind the actor"};
      }
      if (in.writes.is_over()) throw turn_error{"another node leads actor '" + in.name + "' now"};
      // An actor fell asleep after it was found. A queue that was removed meanwhile counts as never bound.
      port = port->path.empty() ? nullptr : in.node.durable->find(actor_directory::name_of(port->path));
    }
    if (!port && must_exist) throw turn_error{kinds_of(in.node).why_nowhere(to).text};
  }
}

std::int64_t node_turn::now() const noexcept { return p_.node.clock.date_of(p_.when.now); }

std::string node_turn::idempotency_key() const {
  if (!own_key_.empty()) return own_key_;
  if (!p_.when.timer.empty()) return own_key_ = p_.when.timers->attempts_of_next().idempotency_key;
  // A query is in no mailbox, and has only one attempt.
  if (p_.message.at == sequence{}) return own_key_ = random_key(p_.node);
  return own_key_ = p_.epochs != nullptr ? p_.epochs->key_of(p_.path, p_.mailbox, p_.message)
                                         : idempotency_key_of(p_.path, p_.mailbox, p_.message.at);
}

envelope_ptr node_turn::make(std::string_view exchange, std::string_view key, const typed_message& m,
                             const extras& with, bool is_stamped) const {
  // A tombstone has no body.
  if (!with.is_change || !m.body.empty()) check_message(exchange, key, m);
  const auto expiration =
      with.expiration.count() != 0 ? std::to_string(with.expiration.count()) : std::string{};
  property_views properties{.content_type = m.format == body_format::json ? json_content : capnp_content,
                            .correlation_id = with.correlation,
                            .expiration = expiration,
                            .message_id = with.message_id};
  // A worker may publish without a type.
  if (!m.type.empty() || !p_.kind.reads_only_json()) properties.type = m.type;
  if (m.format == body_format::json && p_.kind.reads_only_json() && !m.type.starts_with("posthorn."))
    properties.app_id = requests::turn_app_id;
  if (with.with_reply_to) properties.reply_to = p_.name;
  if (with.is_urgent) properties.priority = requests::urgent_priority;
  field_table headers;
  if (with.headers != nullptr && !with.headers->empty()) {
    properties.headers = with.headers;
    if (p_.trace != nullptr || !with.schedule.empty() || with.is_change || with.delay.count() != 0)
      headers = *with.headers;
  }
  if (with.delay.count() != 0)
    headers.add(std::string{scheduled_delay_header}, field_value::of_long(with.delay.count()));
  if (p_.trace != nullptr) p_.trace->add_to(headers);
  if (!with.schedule.empty())
    headers.add(std::string{schedule_header}, field_value::of_string(with.schedule));
  if (with.is_change) headers.add(std::string{sending_actor_header}, field_value::of_string(p_.name));
  if (with.is_change && forgets()) headers.add("x-forgotten", field_value::of_bool(true));
  if (!headers.empty()) properties.headers = &headers;
  std::string encoded;
  encoded.reserve(usual_properties_size);
  encode_property_views(properties, encoded);
  if (is_stamped) append_stamp(encoded, {.sender = sender_named(p_.name)});
  return make_envelope(exchange, key, std::as_bytes(std::span{encoded}), true, m.body);
}

envelope_ptr node_turn::make_for(std::string_view to, const typed_message& m, const extras& with) const {
  const bool is_stamped = !is_name_of_client(to) && !to.starts_with("amq.") &&
                          to.find('/') != std::string_view::npos && with.delay.count() == 0 &&
                          is_ordered_sender(p_.kind) && !requests::is_step(to, with.correlation);
  return make("", to, m, with, is_stamped);
}

bool node_turn::deliver(envelope_ptr message, bool must_exist, std::string_view to) {
  // The node's own actors reply with the data of any virtual host. An actor that reads the firehose must not feed it.
  const auto& cause = p_.message.message;
  const bool is_hidden = is_internal_actor(p_.kind.name) || (cause && cause->exchange() == firehose_exchange);
  auto targets = publish_path::route_in_turn({p_.node, p_.node.actors_vhost.lock(), p_.where, p_.sent,
                                              is_hidden ? std::string_view{} : p_.name, p_.kind.name},
                                             message);
  if (is_builtin_actor(to) && may_reach_builtin(p_.kind, *message)) [[unlikely]] {
    const auto port = p_.node.durable->find(to);
    targets.assign(port ? 1 : 0, port);
  }
  if (p_.is_unstored || (p_.node.others != nullptr && is_polled_reply(*message, targets))) {
    for (const auto& port : targets) p_.sent.pass(*port, message);
    return true;
  }
  if (targets.empty() && must_exist) throw_no_receiver(p_.node, to);
  // After a start, those who answer may run before the program has added the kind of those who asked.
  if (targets.empty() && message->exchange().empty() && is_stored_actor(p_.node, to)) {
    throw turn_error{"a message is for actor '" + std::string{to} +
                     "', whose kind this program does not have yet: add the kind"};
  }
  if (is_scheduled(message->properties())) [[unlikely]] {
    if (is_name_of_router(to))
      throw invalid_value{"a message to the router '" + std::string{to} + "' cannot be delayed"};
    targets.assign(1, scheduler_for_turn(p_.node));
  }
  send_to(targets, message, must_exist, to);
  return !targets.empty();
}

void node_turn::deliver_or_keep(const envelope_ptr& message) {
  if (!deliver(message, false, message->routing_key()) && is_kept_without_queue(*message))
    keep_in_turn(p_, *message);
}

void node_turn::post_raw(std::string_view to, const typed_message& m, const extras& with, bool must_exist) {
  check_send_delay(with.delay);
  // The SDKs name an activity by its kind.
  if (must_exist && to.find('/') == std::string_view::npos && p_.where.find_queue(to) == nullptr) {
    const auto kind = kinds_of(p_.node).find_kind(to);
    if (const auto queue = kind && kind->is_activity() ? address_of_activity(to) : "";
        queue.find('/') != queue.npos)
      return post_raw(queue, m, with, must_exist);
  }
  auto named = with;
  field_table sender;
  if (must_exist && !with.with_reply_to && with.headers == nullptr && may_be_run(*this, to)) {
    sender.add(std::string{sending_actor_header}, field_value::of_string(p_.name));
    named.headers = &sender;
  }
  const auto message = make_for(to, m, named);
  const auto known = must_exist ? kinds_of(p_.node).check_type(to, m.type) : result<void>{};
  if (known) return (void)deliver(message, must_exist, to);
  const auto receiver = kinds_of(p_.node).find_kind(kind_in_name(to));
  const bool is_reply = with.correlation.starts_with(requests::question_start) &&
                        !with.correlation.starts_with(question_prefix(p_.mailbox));
  auto other = translate(p_.kind, receiver.get(), m, message_role::by_name);
  if (!other && is_reply) other = translate(p_.kind, receiver.get(), m, message_role::reply);
  if (!other) throw turn_error{known.error().text};
  deliver(make_for(to, other->view(), named), must_exist, to);
}

void node_turn::start_raw(std::string_view activity, const typed_message& m, std::string_view correlation,
                          const call_options& options) {
  if (const auto why = options.problem(); !why.empty()) throw invalid_value{why};
  field_table headers;
  options.add_headers(headers);
  headers.add(std::string{requests::call_id_header},
              field_value::of_string(p_.name + '#' + std::to_string(random_id(p_.node))));
  const auto other = translate(p_.kind, kinds_of(p_.node).find_kind(activity).get(), m, message_role::input);
  post_raw(address_of_activity(activity), other ? other->view() : m,
           {.correlation = correlation, .with_reply_to = true, .headers = &headers});
}

void node_turn::publish_raw(std::string_view exchange, std::string_view key, const typed_message& m) {
  if (p_.where.find_exchange(exchange) == nullptr) {
    throw turn_error{"there is no exchange '" + std::string{exchange} + "' to publish to: declare it first"};
  }
  deliver_or_keep(make(exchange, key, m, {}));
}

void node_turn::publish_change_raw(const typed_message& state, const field_table& headers) {
  const extras with{.is_change = true, .headers = &headers};
  const auto& feed = p_.kind.changes.name;
  if (p_.where.find_exchange(feed) != nullptr)
    return (void)deliver(make(feed, p_.name, state, with), false, p_.name);
  if (p_.where.find_queue(feed) == nullptr) {
    throw turn_error{"the kind '" + p_.kind.name + "' sends its changes to '" + feed +
                     "', which is neither an exchange nor a queue: declare it"};
  }
  deliver(make("", feed, state, with), true, feed);
}

void node_turn::remind_step(std::string_view reminder, std::chrono::milliseconds after,
                            std::string_view correlation) {
  after = std::clamp(after, std::chrono::milliseconds{0}, delay_max);
  write_reminder(reminder, p_.when.now + after.count(), make("", p_.name, due_message(), {correlation}), {});
}

void node_turn::post_step(std::string_view correlation) {
  expects(p_.functions != nullptr, "the turn of a run knows its mailbox");
  auto message = make("", p_.name, due_message(), {correlation});
  // The mailbox has closed, as when another node leads it. The registry knows what has become of it.
  if (!p_.sent.add(p_.writes, p_.functions->port, message, p_.when.now))
    deliver(std::move(message), /*must_exist=*/false, p_.name);
}

void node_turn::remind_step_at(std::string_view reminder, std::int64_t date, std::string_view correlation) {
  remind_step(reminder, {}, correlation);
  p_.sent.writes.timers.back().timer.due = by_date + std::max(date, now());
}

void node_turn::write_reminder(std::string_view reminder, std::int64_t due, envelope_ptr message,
                               std::chrono::milliseconds period) {
  timer_write w;
  w.timer.path = p_.path;
  w.timer.name = reminder;
  w.timer.due = due;
  w.timer.period = period.count();
  w.timer.message = std::move(message);
  p_.sent.writes.timers.push_back(std::move(w));
}

void node_turn::set_reminder(std::string_view name, const reminder_time& when, const typed_message& m) {
  after_forget_.on_write();
  field_table headers;
  if (marks_reminders(p_)) {
    const bool repeats = when.period.count() != 0 || !when.schedule.empty();
    headers.add(
        std::string{requests::reminder_header},
        field_value::of_string(reminder_marks::set(*p_.entries, name, random_id_in_turn(p_.node), repeats)));
  }
  write_reminder(name, when.date ? by_date + *when.date : p_.when.now + when.after.count(),
                 make("", p_.name, m, {.schedule = when.schedule, .headers = &headers}), when.period);
}

void node_turn::erase_reminder(std::string_view name) {
  if (marks_reminders(p_)) reminder_marks::cancel(*p_.entries, name);
  timer_write w;
  w.timer.path = p_.path;
  w.timer.name = name;
  w.cancel = true;
  p_.sent.writes.timers.push_back(std::move(w));
}

std::string node_turn::ask_prefix() const {
  return question_prefix(p_.mailbox) + std::to_string(p_.number) + "-";
}

void node_turn::send_question(const std::string& id, std::string_view to, const typed_message& question,
                              std::chrono::milliseconds within, const typed_message* late) {
  if (p_.questions + asked().size() >= questions_max) {
    throw turn_error{"actor '" + p_.name + "' waits for " + std::to_string(questions_max) +
                     std::string{full_asks_text}};
  }
  if (late != nullptr) {
    write_reminder(id, p_.when.now + within.count(), make("", p_.name, *late, {.correlation = id}), {});
    return send_raw(to, question, id);
  }
  remind_step(id, within, id);
  const field_table headers{{std::string{requests::reply_always_header}, field_value::of_bool(true)}};
  post_raw(to, question, {.correlation = id, .with_reply_to = true, .headers = &headers});
}

void node_turn::set_timer(std::string_view name, std::chrono::milliseconds delay, bool repeats,
                          const typed_message& m) {
  after_forget_.on_write();
  auto message = make("", p_.name, m, {});
  if (!p_.when.timers->fits(name, timers_.size())) {
    throw turn_error{"actor '" + p_.name + "' has " + std::to_string(volatile_timers::count_max) +
                     " timers: cancel some, reuse existing ones, or use turn.remind"};
  }
  timers_.push_back(
      {std::string{name}, std::move(message), p_.when.now + delay.count(), repeats ? delay.count() : 0});
}

void node_turn::erase_timer(std::string_view name) { timers_.push_back({std::string{name}, nullptr, 0, 0}); }

void node_turn::on_stash() {
  if (!p_.when.timer.empty()) {
    throw invalid_value{"the message of the timer '" + std::string{p_.when.timer} +
                        "' is not in the mailbox and cannot be stashed: set the timer again"};
  }
  if (p_.when.stashed < p_.kind.stash_max) return;
  const std::string limit = p_.kind.reads_only_json() ? "stashMax" : "stash_max";
  throw turn_error{"actor '" + p_.name + std::string{full_stash_text} + std::to_string(p_.when.stashed) +
                   " messages, and its kind's " + limit + " is " + std::to_string(p_.kind.stash_max) +
                   (p_.kind.reads_only_json() ? ": unstash them" : ": call turn.unstash_all()") +
                   ", reject messages instead, or raise " + limit};
}

void node_turn::on_forget() { after_forget_.on_forget(*this); }

}  // namespace posthorn
