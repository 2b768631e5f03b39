// A session's consumers, the deliveries to them, and the client's answers.
#include "base/fault_injection.hpp"
#include "broker/publishing/hidden_failures.hpp"
#include "broker/queues/clients/consumer_selection.hpp"
#include "broker/queues/reservations/link_parcels.hpp"
#include "gateway/core/session_activity.hpp"
#include "mailbox/message/delivered_properties.hpp"
#include "mailbox/message/link_parcel.hpp"
#include "mailbox/message/properties.hpp"
#include "mailbox/routing/consumer_arguments.hpp"
#include "mailbox/routing/stream_arguments.hpp"

#include <algorithm>
#include <utility>

namespace posthorn::gateway {

namespace {

// The prefetch of a consumer that uses message credit and sets none.
constexpr std::uint32_t unsettled_max = 1U << 20U;

std::shared_ptr<const stream_reading> reading_of(const field_table& arguments, const node_clock& clock) {
  auto start = stream_start_of(arguments, clock.date());
  if (start.where == stream_start::from::time) {
    const auto time = clock.time_of(static_cast<std::int64_t>(start.value));
    start.value = static_cast<std::uint64_t>(std::max<std::int64_t>(0, time));
  }
  return std::make_shared<const stream_reading>(stream_reading{start, stream_filter_of(arguments)});
}

void use_message_credit(channel_holder& holder) {
  const auto arguments = decode_table(std::as_bytes(std::span{holder.arguments})).value();
  const auto* const value = arguments.find(browse_argument);
  const bool browses = value != nullptr && as_bool(*value).value_or(false);
  holder.flow = std::make_shared<credit_flow>();
  holder.flow->is_acked_by_session = holder.no_ack && !browses;
  holder.flow->gets_copies = browses || holder.tells_offsets;
  holder.no_ack = holder.no_ack || browses;
}

// Asks the holder's queue for deliveries. Its arguments have passed `check_consumer`.
void post_consume(connection& client, const session_channel& c, const channel_holder& holder, bool is_new,
                  request_token token) {
  const auto& node = client.server().node.context();
  auto& port = port_of(*holder.queue);
  const auto arguments = decode_table(std::as_bytes(std::span{holder.arguments})).value();
  posthorn::consume wanted{client.self(), client.id(), token, {}, holder.exclusive};
  auto& spec = wanted.consumer;
  spec.id = holder.id;
  spec.prefetch = holder.no_ack ? 0 : holder.prefetch;
  spec.acknowledges = !holder.no_ack;
  spec.credit = holder.window;
  if (holder.flow) {
    spec.sent_max = 0;
    spec.acknowledges = !holder.no_ack || holder.flow->is_acked_by_session;
    if (spec.prefetch == 0) spec.prefetch = unsettled_max;
  }
  const auto wishes = wishes_of(arguments);
  spec.priority = wishes.priority;
  spec.weight = wishes.weight;
  spec.timeout = wishes.timeout;
  if (auto no = apply_selection(port, arguments, spec))
    return caf::anon_send(client.self(), reply{token, std::move(*no)});
  if (holder.shares_limit) wanted.limit = c.limit;
  if (port.stream && is_new) wanted.reading = reading_of(arguments, node.clock);
  if (auto no = apply_link_request(port, arguments, wanted))
    return caf::anon_send(client.self(), reply{token, std::move(*no)});
  // A stream reserves no parcel, so there is none to drain or release.
  if (port.stream && wanted.link && wanted.link->what != link_request::mode::take) {
    caf::anon_send(client.self(), reply{token, done{}});
    return caf::anon_send(client.self(), consumer_cancelled{.consumer = holder.id, .is_browse_end = true});
  }
  port.post(std::move(wanted));
}

}  // namespace

// [amqp 31] [amqp 48]
bytes rewritten_properties(const channel_holder& consumer, const delivery& what,
                           std::optional<std::string>& changed) {
  const auto properties = what.message->properties();
  changed = consumer.tells_offsets
                ? with_stream_offset(properties, offset_of(what.at))
                : delivered_properties(properties, consumer.counts ? what.returns : std::uint16_t{0},
                                       what.attempts);
  return changed ? std::as_bytes(std::span{*changed}) : properties;
}

// --- consumers ----------------------------------------------------------------------------------------------------

std::variant<consumer_id, refusal> broker_session::consume(session_channel& c, std::string_view queue,
                                                           consumer_request wanted, reply_handler then) {
  if (auto no = wanted.check == checked::yes ? permissions()->read_queue(queue) : std::nullopt)
    return std::move(*no);
  auto found = find_queue(queue);
  if (auto* no = std::get_if<refusal>(&found)) return std::move(*no);
  if (auto no = check_consumer(std::get<queue_ptr>(found), wanted)) return std::move(*no);
  return start_consumer(c, std::get<queue_ptr>(found), std::move(wanted), std::move(then));
}

std::optional<refusal> broker_session::check_consumer(const queue_ptr& queue,
                                                      const consumer_request& wanted) const {
  constexpr auto invalid = refusal::kind::precondition_failed;
  const auto arguments = decode_table(std::as_bytes(std::span{wanted.arguments}));
  if (!arguments) return refusal{invalid, arguments.error().text};
  const auto& port = port_of(*queue);
  const auto* type = port.stream ? "stream" : port.is_quorum ? "quorum" : "classic";
  if (const auto wrong = check_consumer_of_type(*arguments, type, port.described))
    return refusal{invalid, *wrong};
  if (const auto wrong = check_consumer_arguments(*arguments, port.described))
    return refusal{invalid, *wrong};
  if (!port.stream) return std::nullopt;
  if (wanted.uses_credit) return check_stream_reader(*arguments, unsettled_max, true, port.described);
  return check_stream_reader(*arguments, wanted.prefetch, !wanted.no_ack, port.described);
}

consumer_id broker_session::start_consumer(session_channel& c, const queue_ptr& queue,
                                           consumer_request wanted, reply_handler then) {
  channel_holder made;
  const auto id = made.id = node_context::next_id<consumer_id>(node_.last_consumer);
  made.tag = std::move(wanted.tag);
  made.queue = queue;
  made.no_ack = wanted.no_ack;
  made.exclusive = wanted.exclusive;
  made.is_unchecked = wanted.check == checked::no;
  made.prefetch = wanted.prefetch;
  made.arguments = std::move(wanted.arguments);
  made.counts = port_of(*queue).is_quorum;
  made.tells_offsets = port_of(*queue).stream != nullptr;
  made.consuming = true;
  if (wanted.uses_credit) use_message_credit(made);
  made.shares_limit = c.limit != nullptr && session_channel::may_share_limit(made);
  made.window = traffic().next_window();
  const auto index = traffic().add(c, std::move(made));
  const auto token = expect_reply([this, id, then = std::move(then)](reply& told) {
    if (std::holds_alternative<refusal>(told.what)) stop_consuming(id);
    on_consumer_started(id);
    if (then) then(told);
  });
  post_consume(connection_, c, c.holders[index], /*is_new=*/true, token);
  announce_consumer("consumer.created", c, c.holders[index]);
  return id;
}

consumer_id broker_session::consume_replies(session_channel& c, std::string tag, bool uses_credit) {
  expects(!c.replies, "a channel has one consumer of direct replies");
  auto pseudo = std::make_shared<queue_definition>();
  pseudo->name = reply_queue;
  channel_holder made;
  const auto id = made.id = node_context::next_id<consumer_id>(node_.last_consumer);
  made.tag = std::move(tag);
  made.queue = std::move(pseudo);
  made.no_ack = made.consuming = true;
  made.window = reply_consumer::under_way_max;
  if (uses_credit) {
    made.flow = std::make_shared<credit_flow>();
    made.flow->is_started = made.flow->gets_copies = true;
  }
  traffic().add(c, std::move(made));
  c.replies = connection_.server().replies->add(connection_.self(), id);
  return id;
}

void broker_session::stop_replies(session_channel& c) {
  traffic().remove(c, traffic().find(c.replies->id)->index);
  connection_.server().replies->remove(*c.replies);
  c.replies.reset();
}

void broker_session::cancel(consumer_id consumer, reply_handler then) {
  const auto holder = find_holder(traffic(), consumer);
  if (holder && holder->takes_replies()) stop_replies(*holder.channel);
  if (!holder || !holder->consuming) return reply_later(std::move(then));
  const auto token = expect_reply([this, consumer, then = std::move(then)](reply& told) {
    stop_consuming(consumer);
    if (then) then(told);
  });
  if (!std::exchange(holder->cancels, true)) announce_departure(*holder.channel, *holder, "it cancelled");
  port_of(*holder->queue).post(cancel_consumer{connection_.self(), token, consumer});
}

// Withheld deliveries go back to the queue. Those that the client has received can still be answered [amqp 40].
void broker_session::stop_consuming(consumer_id consumer) {
  auto& a = *active_;
  const auto holder = find_holder(a.traffic, consumer);
  if (!holder) return;
  for (const auto& d : a.withheld.take_if([consumer](const delivery& one) { return one.to == consumer; }))
    a.traffic.return_unsent(d);
  // The proxy of a stream remembers a reader until all its deliveries are answered.
  if (holder->flow && holder->tells_offsets) {
    for (auto& waiting = holder->flow->waiting; !waiting.empty(); waiting.pop_front())
      a.traffic.return_unsent(waiting.front());
  }
  holder->consuming = false;
  a.traffic.remove_if_idle(*holder.channel, holder.index);
}

void broker_session::end_consumer(consumer_id consumer, consumer_end why) {
  const auto holder = find_holder(active_->traffic, consumer);
  if (!holder || !holder->consuming) return;
  const channel_holder ended = *holder;
  stop_consuming(consumer);
  if (ended.cancels) return;
  if (why != consumer_end::browsed_all) excuse_deliveries();
  announce_departure(*holder.channel, ended,
                     why == consumer_end::browsed_all ? "it finished browsing"
                                                      : "it acknowledged too late, or lost its permission");
  connection_.state_machine().on_consumer_ended(*holder.channel, ended, why);
}

void broker_session::on(const consumer_cancelled& message) {
  if (!is_open_ || !active_) return;
  const auto holder = find_holder(active_->traffic, message.consumer);
  if (!holder || (message.may_return && enter_again(*holder.channel, *holder))) return;
  if (message.is_lost) holder->is_lost = true;
  if (message.took_too_long) {
    excuse_deliveries();
    connection_.state_machine().on_ack_timeout(*holder.channel, *holder);
  }
  end_consumer(message.consumer, message.took_too_long   ? consumer_end::timed_out
                                 : message.is_browse_end ? consumer_end::browsed_all
                                                         : consumer_end::queue_gone);
}

// The consumer's queue has a new port, and has requeued what it held. Its answers count there as long as nobody else has got
// those messages. Returns false if the consumer does not continue.
bool broker_session::enter_again(session_channel& c, channel_holder& holder) {
  if (c.committing != nullptr && c.committing->at() == transaction::step::writing) c.committing->refuse();
  const auto* queue = snapshot().find_queue(holder.queue->name);
  if (queue == nullptr || (*queue)->id != holder.queue->id || !(*queue)->port) return false;
  send_gathered();
  holder.queue = *queue;
  if (!holder.consuming || holder.cancels || holder.is_revoked) return false;
  holder.credit_owed = 0;
  if (holder.flow) {
    holder.flow->is_started = false;
    holder.flow->credit.on_restarted();
  }
  const auto token = expect_reply([this, id = holder.id](const reply& told) {
    if (std::holds_alternative<refusal>(told.what)) end_consumer(id, consumer_end::queue_gone);
    on_consumer_started(id);
  });
  post_consume(connection_, c, holder, /*is_new=*/false, token);
  return true;
}

// Cancels the consumers of queues that the user may no longer read [amqp 71].
void broker_session::revoke_consumers() {
  for (auto* c : active_->channels) {
    for (auto& h : c->holders) {
      if (!h.in_use || !h.consuming || h.cancels || h.is_revoked || h.is_unchecked || h.takes_replies())
        continue;
      const auto denied = permissions()->read_queue(h.queue->name);
      if (!denied) continue;
      h.is_revoked = true;
      connection_.log(node_context::severity::info, "connection " + connection_.peer() + ", channel " +
                                                        std::to_string(c->number) +
                                                        ": a consumer is cancelled: " + denied->text);
      const auto token = expect_reply(
          [this, id = h.id](const reply&) { end_consumer(id, consumer_end::permission_revoked); });
      port_of(*h.queue).post(cancel_consumer{connection_.self(), token, h.id});
    }
  }
}

// --- answers ------------------------------------------------------------------------------------------------------

bool broker_session::answer(session_channel& c, std::uint64_t tag, bool multiple, outcome how) {
  const auto count = active_->traffic.answer(c, tag, multiple, how);
  if (count) count_answers(c, *count, how);
  return count.has_value();
}

bool broker_session::answer(session_channel& c, std::uint64_t tag, outcome how,
                            const modification_ptr& change) {
  expects(!change || change->annotations.size() <= modification::annotations_size_max,
          "the protocol limits annotations");
  return c.delivered.answer(tag, /*multiple=*/false, [&](const delivery_ledger::entry& e) {
    active_->traffic.answer(c, e, how, change);
    count_answers(c, 1, how);
  });
}

void broker_session::count_answers(session_channel& c, std::size_t count, outcome how) {
  connection_.worker().turn.spend(count / 4);
  if (comes_back(how)) return;
  node_.counters.acknowledged->inc(static_cast<std::int64_t>(count));
  c.count(node_total::ack, count);
}

// --- deliveries ---------------------------------------------------------------------------------------------------

void broker_session::on(deliver& message) {
  if (!is_open_ || !active_) return;
  follow_permissions();
  if (message.permit && (!active_->withheld.empty() ||
                         message.permit->at(node_.now()) != delivery_lease::state::valid)) [[unlikely]]
    return withhold(message);
  send_deliveries(message.deliveries);
  for (const auto& report : message.reports) on_credit_report(report);
}

void broker_session::withhold(deliver& message) {
  auto& a = *active_;
  a.withheld.add(std::move(message));
  // A message that wants no answer has left its queue already, and the readers of a stream take nothing from each other.
  send_deliveries(a.withheld.take_if([&a](const delivery& d) {
    const auto holder = find_holder(a.traffic, d.to);
    return !holder || (holder->flow ? holder->flow->gets_copies : holder->no_ack || holder->tells_offsets);
  }));
  const auto decided = a.withheld.take_decided(node_.now(), connection_.self());
  for (const auto& d : decided.revoked) return_unsent(d);
  send_deliveries(decided.valid);
  for (const auto& report : decided.reports) on_credit_report(report);
}

void broker_session::send_deliveries(const std::vector<delivery>& all) {
  auto& a = *active_;
  auto& encoder = connection_.state_machine();
  connection_.worker().turn.spend(all.size());
  const bool is_watched = vhost_->is_traced.load(std::memory_order_relaxed) || node_.flows.is_on();
  found_holder to;
  channel_holder* holder = nullptr;
  std::int64_t count = 0;
  for (const auto& d : all) {
    if (connection_.is_closing()) break;
    if (holder == nullptr || holder->id != d.to) {
      to = find_holder(a.traffic, d.to);
      holder = to ? &*to : nullptr;
      // Its channel was closed: the queue puts the message back when it hears of that.
      if (holder == nullptr) continue;
    }
    if (holder->flow && !spend_credit(*to.channel, to.index, d)) continue;
    // A message that needs no acknowledgement has left its queue, so it would be lost if it were not delivered.
    if (holder->is_revoked && !holder->no_ack) [[unlikely]] {
      if (!holder->tells_offsets) a.traffic.return_unsent(d);
      continue;
    }
    auto& c = *to.channel;
    const auto tag = queue_traffic::enter_delivery(c, to.index, d);
    c.count(holder->no_ack ? node_total::deliver_no_ack : node_total::deliver);
    if (d.redelivered) [[unlikely]]
      c.count(node_total::redeliver);
    if (is_watched || d.message->trace_mark() != 0) [[unlikely]]
      trace_delivery(c, *holder, d);
    a.traffic.owe_credit(*holder, d.message->footprint());
    if (has_hidden_failure(*d.message)) [[unlikely]] {
      encoder.on_delivery(c, *holder, shown_to_user(d), tag);
    } else {
      encoder.on_delivery(c, *holder, d, tag);
    }
    ++count;
  }
  connection_.served().deliveries->inc(count);
  if (node_.flows.is_on()) [[unlikely]]
    a.path.flow().commit();
  fault_site("amqp.delivered", connection_.peer());
}

void broker_session::trace_delivery(const session_channel& c, const channel_holder& holder,
                                    const delivery& what) {
  if (const auto client = identity(); client.is_traced())
    copy_delivery_to_firehose(client, c.number, what, holder.queue->name);
  if (node_.flows.is_on()) active_->path.flow().on_delivered(holder.queue);
  node_.tracer.on_delivered(what, holder.queue->name, connection_.peer(), !holder.no_ack);
}

delivery broker_session::shown_to_user(delivery what) const {
  what.message =
      show_failure(node_, std::move(what.message), permissions().who(), permissions()->permissions());
  return what;
}

std::uint64_t broker_session::enter_fetched(session_channel& c, std::uint32_t index, const delivery& what) {
  const auto& holder = c.holders[index];
  c.count(holder.no_ack ? node_total::get_no_ack : node_total::get);
  if (what.redelivered) c.count(node_total::redeliver);
  connection_.served().deliveries->inc();
  trace_delivery(c, holder, what);
  if (node_.flows.is_on()) active_->path.flow().commit();
  return queue_traffic::enter_delivery(c, index, what);
}

void broker_session::count_delivery(const envelope_ptr& message, std::string_view source) {
  if (node_.flows.is_on() && queueless_source_ != source) [[unlikely]] {
    if (queueless_deliveries_ != 0) flush_queueless_deliveries();
    queueless_source_ = source;
  }
  ++queueless_deliveries_;
  const bool is_traced = vhost_->is_traced.load(std::memory_order_relaxed);
  if (!is_traced && message->trace_mark() == 0) [[likely]]
    return;
  delivery what{};
  what.message = message;
  if (is_traced) copy_delivery_to_firehose(identity(), 1, what, source);
  node_.tracer.on_delivered(what, source, connection_.peer(), false);
}

void broker_session::flush_queueless_deliveries() {
  const auto count = std::exchange(queueless_deliveries_, 0);
  queueless_total_ += count;
  connection_.served().deliveries->inc(count);
  node_.counters.delivered->inc(count);
  // The node's totals count these as deliveries of a classic queue.
  node_.figures.queues[static_cast<std::size_t>(queue_type::classic)]
      .events[static_cast<std::size_t>(queue_event::delivered_no_ack)]
      .fetch_add(count, std::memory_order_relaxed);
  if (!node_.flows.is_on() || queueless_source_.empty()) return;
  flow_batch batch;
  batch.add(node_.flows,
            {vhost_->name(), {flow_role::queue, queueless_source_}, {flow_role::consumer, flow_name_}},
            count);
  batch.commit();
}

void broker_session::grant_credit() {
  if (!is_open_ || !active_ || !active_->traffic.owes_credit()) return;
  active_->traffic.grant_credit([](channel_traffic& c, std::int64_t size) {
    static_cast<session_channel&>(c).replies->grant(static_cast<std::size_t>(size));
  });
  send_gathered();
}

}  // namespace posthorn::gateway
