// A message comes in here: method, content header, body, routing, and the confirm at the end.
#include "gateway/amqp091/session.hpp"

#include "broker/actor_registry.hpp"
#include "gateway/amqp091/connection.hpp"
#include "mailbox/message/carbon_copies.hpp"
#include "mailbox/message/properties.hpp"

#include <algorithm>

namespace posthorn::amqp091 {

namespace {

constexpr std::uint8_t persistent_mode = 2;

// RabbitMQ does not read a larger body at all, whatever its settings.
constexpr std::uint64_t body_size_most = std::uint64_t{512} << 20;

// A larger body comes in more than one chunk of input.
constexpr std::uint64_t upload_min = 256U << 10U;

constexpr std::size_t least_header = 12;

}  // namespace

bool session::on(channel& c, const method::confirm_select& m) {
  if (c.tx != nullptr) {
    return refuse_channel(c.number, reply_code::precondition_failed, "cannot switch from tx to confirm mode",
                          id_of<method::confirm_select>);
  }
  if (!c.confirming) {
    c.confirming = true;
    c.confirm_base = c.published.last();
  }
  if (!m.no_wait) send(c.number, method::confirm_select_ok{});
  return true;
}

bool session::on_publish(channel& c, const method::basic_publish& m) {
  if (!requests_.empty()) return stall();
  if (alarm_.is_on) [[unlikely]] {
    // This publish, and all input behind it, waits until there is room [amqp 75].
    send_blocked(alarm_.reason);
    alarm_.blocks = true;
    return stall();
  }
  if (waits_for_room(server_.node.context().publishes)) [[unlikely]]
    return false;
  if ((quotas_.is_in_use() || quota_.wait) && waits_for_quota()) [[unlikely]]
    return false;
  if (m.immediate) {
    return connection_.refuse(reply_code::not_implemented, "immediate=true",
                              id_of<method::basic_publish>);  // [amqp 23]
  }
  auto& content = c.content;
  content.exchange = m.exchange;
  content.routing_key = m.routing_key;
  content.mandatory = m.mandatory;
  content.expected = content_in_progress::part::header;
  return true;
}

// Returns true if the client waits for a confirm or a commit, or its socket is not read until publishes are stored.
bool session::waits_for_queues() const {
  const auto lacks_confirm = [](const auto& entry) {
    const channel& c = *entry.second;
    return c.confirming && c.published.answered() < c.published.last();
  };
  const bool commits_publishes =
      committing_ != nullptr && committing_->published.answered() < committing_->published.last();
  return traffic_.is_full() || commits_publishes ||
         std::any_of(channels_.begin(), channels_.end(), lacks_confirm);
}

// A client that waits for a confirm may wait until the alarm is over, so it is notified at once and can start its own timeout.
// Any other client is notified with its next publish, because a consumer may hang up when it is blocked [amqp 75].
void session::on(const alarm_changed& message) {
  alarm_.is_on = message.blocked;
  alarm_.reason = message.reason;
  if (alarm_.is_on) {
    if (waits_for_queues()) send_blocked(alarm_.reason);
    return;
  }
  alarm_.blocks = false;
  send_unblocked();
}

void session::send_unblocked() {
  if (std::exchange(alarm_.is_sent, false)) send(0, method::connection_unblocked{});
}

void session::send_blocked(std::string_view reason) {
  if (!terms_.wants_blocked || std::exchange(alarm_.is_sent, true)) return;
  send(0, method::connection_blocked{reason});
}

bool session::on_content_header(channel& c, bytes payload) {
  using part = content_in_progress::part;
  constexpr auto about = id_of<method::basic_publish>;
  auto& content = c.content;
  if (content.expected == part::none) return refuse_content();
  if (content.expected != part::header) {
    return connection_.refuse(reply_code::unexpected_frame,
                              "expected content body, got non content body frame instead", about);
  }
  content_header header;
  if (payload.size() < least_header) {
    return connection_.refuse(
        reply_code::frame_error,
        "a content header of " + std::to_string(payload.size()) + " bytes; the minimum is 12", {});
  }
  if (!decode_content_header(payload, header)) {  // its weight is not 0
    return connection_.refuse(reply_code::unexpected_frame,
                              "expected content header for class 60, got non content header frame instead",
                              about);
  }
  if (header.class_id != method::basic_publish::class_id) {
    return connection_.refuse(reply_code::unexpected_frame,
                              "expected content header for class 60, got one for class " +
                                  std::to_string(header.class_id) + " instead",
                              about);
  }
  if (const auto valid = check_properties(header.properties); !valid) {
    return connection_.refuse(reply_code::syntax_error, valid.error().text, about);
  }
  // A reader of the message could not find the end of a value of an unknown type [amqp 78].
  if (has_headers(header.properties)) {
    if (const auto valid = check_table(headers_of(header.properties)); !valid)
      return connection_.refuse(reply_code::syntax_error, valid.error().text, about);
  }
  if (header.body_size > body_size_most) [[unlikely]] {  // [amqp 30]
    return connection_.refuse(reply_code::frame_error,
                              "content body size " + std::to_string(header.body_size) +
                                  " exceeds maximum allowed size " + std::to_string(body_size_most),
                              about);
  }
  const auto size_max = std::min<std::uint64_t>(server_.settings.message_size_max, envelope::body_size_max);
  if (header.body_size > size_max) {
    return refuse_channel(c.number, reply_code::precondition_failed,
                          "message size " + std::to_string(header.body_size) +
                              " is larger than configured max size " + std::to_string(size_max),
                          about);
  }
  const auto wrong = permissions_.fault_in(header.properties);
  if (wrong) [[unlikely]] {
    // An error of the exchange is reported before an error of the properties.
    if (exchange_of_content(c) != nullptr)
      refuse_channel(c.number, reply_code::precondition_failed, *wrong, about);
    return is_running();
  }
  std::string rewritten;
  if (const auto reply_to = reply_to_of(header.properties);
      reply_to && *reply_to == reply_queue) {  // [amqp 35]
    if (!c.replies) {
      if (exchange_of_content(c) == nullptr) return is_running();
      return refuse_channel(c.number, reply_code::precondition_failed, "fast reply consumer does not exist",
                            about);
    }
    rewritten = with_reply_to(header.properties, c.replies->address);
    header.properties = std::as_bytes(std::span{rewritten});
  }
  if (header.body_size > upload_min) [[unlikely]] {
    // A body that comes in many chunks reserves its whole memory now, so that every upload that has begun can end.
    auto& uploads = server_.node.context().uploads;
    if (waits_for_room(uploads)) return false;
    content.upload = publish_budget::share{uploads, header.body_size};
  }
  content.builder =
      envelope_builder{content.exchange, content.routing_key, header.properties,
                       delivery_mode_of(header.properties) == persistent_mode, header.body_size};
  content.expected = part::body;
  if (header.body_size == 0) on_message(c);  // [amqp 33]
  return is_running();
}

bool session::on_body(channel& c, bytes payload) {
  constexpr auto about = id_of<method::basic_publish>;
  auto& content = c.content;
  if (content.expected == content_in_progress::part::none) return refuse_content();
  if (content.expected != content_in_progress::part::body) {
    return connection_.refuse(reply_code::unexpected_frame,
                              "expected content header for class 60, got non content header frame instead",
                              about);
  }
  if (payload.size() > content.builder.body_missing()) {
    return connection_.refuse(reply_code::frame_error, "content body frame exceeds remaining content size",
                              about);
  }
  content.builder.append_body(payload);
  if (content.builder.body_missing() == 0) on_message(c);
  return is_running();
}

void session::on_message(channel& c) {
  auto& content = c.content;
  content.expected = content_in_progress::part::none;
  auto message = content.builder.finish();
  const auto counted_until_forwarded = std::move(content.upload);
  constexpr auto about = id_of<method::basic_publish>;
  const auto* queues = known_route(c, *message);
  if (queues == nullptr) {
    const auto* exchange = exchange_of_content(c);
    if (exchange == nullptr) return;
    if (const auto wrong = invalid_copies(message->properties())) {  // [amqp 31]
      refuse_channel(c.number, reply_code::precondition_failed, *wrong, about);
      return;
    }
    if (const auto no = permissions_.publish_topics(*exchange, *message)) {
      refuse(c, about, *no);
      return;
    }
    queues = &find_route(c, *exchange, *message);
  }
  server_.node.context().mark_fan_out(message, queues->size());
  if (c.tx != nullptr) [[unlikely]]
    return hold(c, message, *queues);
  forward(c, message, *queues, c.route.replies, c.route.figures, content.mandatory,
          lease_ == lease_state::held);
}

const exchange_state* session::exchange_of_content(channel& c) {
  constexpr auto about = id_of<method::basic_publish>;
  const auto& name = c.content.exchange;
  if (const auto no = may_publish(c, name)) {  // [amqp 71]
    refuse(c, about, *no);
    return nullptr;
  }
  const auto* exchange = snapshot_->find_exchange(name);
  if (exchange == nullptr) {  // [amqp 21]
    refuse_channel(c.number, reply_code::not_found,
                   "no exchange '" + name + "' in vhost '" + vhost_->name() + "'", about);
    return nullptr;
  }
  if (exchange->definition.internal) {  // [amqp 22]
    refuse_channel(c.number, reply_code::access_refused,
                   "cannot publish to internal exchange '" + name + "' in vhost '" + vhost_->name() + "'",
                   about);
    return nullptr;
  }
  return exchange;
}

// For messages to the same exchange, one after another, this costs a comparison.
std::optional<refusal> session::may_publish(channel& c, const std::string& exchange) const {
  if (c.may_publish_to && *c.may_publish_to == exchange) return std::nullopt;
  if (auto no = permissions_->publish(exchange)) return no;
  c.may_publish_to = exchange;
  return std::nullopt;
}

// Hands the message to its queues, and to consumers of direct replies.
void session::forward(channel& c, const envelope_ptr& message, const std::vector<queue_ptr>& queues,
                      const reply_route& replies, const std::shared_ptr<exchange_stats>& figures,
                      bool mandatory, bool has_lease) {
  if (tracer_.is_watching()) [[unlikely]]
    tracer_.on_published(vhost_->name(), *message, queues, peer_, replies.known);
  if (flows_.is_on()) [[unlikely]]
    flow().on_published(message->exchange(), queues);
  traffic_.publish(c, message, queues);
  if (c.confirming && c.timed.number == 0) c.timed = {c.published.last(), actor_status::now()};
  if (uncounted_.exchange != figures) {
    count_for_exchange();
    uncounted_.exchange = figures;
  }
  ++uncounted_.exchange_in;
  uncounted_.exchange_out += queues.size();
  c.count(node_total::publish);
  ++uncounted_.received;
  uncounted_.with_confirm += c.confirming ? 1 : 0;
  uncounted_.copies += queues.size();
  uncounted_.size_sum += message->body().size();
  ++uncounted_.sizes[size_class_of(message->body().size())];
  if (is_traced()) [[unlikely]]
    trace_publish(c, *message, queues);
  if (c.published.last() == 1) [[unlikely]]
    server_.node.context().figures.publishers.fetch_add(1, std::memory_order_relaxed);
  if (replies.known) [[unlikely]] {
    for (const auto& consumer : replies.consumers) {
      if (!consumer->deliver_reply(message)) server_.node.context().counters.unroutable->inc();
    }
  }
  if (queues.empty()) {
    if (!replies.known) {
      ++uncounted_.exchange_unwanted;
      server_.node.context().counters.unroutable->inc();
      server_.node.context().figures.add(mandatory ? node_event::returned : node_event::dropped);
      c.count(mandatory ? node_total::return_unroutable : node_total::drop_unroutable);
      if (mandatory) return_message(c, *message);  // before the confirm [amqp 24]
      if (!has_lease) c.published.reject_last();   // its queue may exist on the other nodes
    }
    confirm(c);
    return;
  }
  worker_.turn.spend(queues.size());
}

const std::vector<queue_ptr>* session::known_route(const channel& c, const envelope& message) const {
  const auto& known = c.route;
  const bool same = known.version == snapshot_->version() && known.routing_key == message.routing_key() &&
                    known.exchange == message.exchange() && !may_name_copies(message.properties());
  return same ? &known.queues : nullptr;
}

const std::vector<queue_ptr>& session::find_route(channel& c, const exchange_state& exchange,
                                                  const envelope& message) {
  auto& found = c.route;
  found.queues.clear();
  // Each message of each connection has another number.
  const auto chance = (id_.value << 32) + ++routed_;
  std::vector<std::string_view> histories;
  snapshot_->route(exchange, message.routing_key(), message.properties(), found.queues,
                   {.chance = chance, .histories = &histories});
  for (const auto name : histories) passed_.push_back({std::string{name}, envelope_ptr{&message}});
  std::erase_if(found.queues, [](const queue_ptr& queue) { return queue->port == nullptr; });
  found.replies.known = false;
  found.replies.consumers.clear();
  if (exchange.definition.name.empty()) {
    // The default exchange leads to durable actors, too, and to those who wait for replies.
    server_.replies->route(message.routing_key(), message.properties(), found.replies);
    if (found.queues.empty()) {
      if (auto actor = actor_named(message.routing_key())) found.queues.push_back(std::move(actor));
    }
  }
  // The route holds for the next message of these names, if nothing but the names has decided.
  const bool names_decide = exchange.key_decides() && !exchange.leads_to_exchanges &&
                            exchange.alternate.empty() && !found.queues.empty() && !found.replies.known &&
                            !may_name_copies(message.properties());
  // A lookup takes about a microsecond; a comparison with each binding of a headers exchange may take any time.
  const bool compares = exchange.routes_as == exchange_type::headers ||
                        exchange.routes_as == exchange_type::consistent_hash || exchange.delays ||
                        exchange.remembers || exchange.leads_to_exchanges ||
                        may_name_copies(message.properties());
  worker_.turn.spend(compares ? time_slice::look_every : 16);
  found.version = names_decide ? snapshot_->version() : 0;
  found.figures = exchange.figures;
  found.exchange = message.exchange();
  found.routing_key = message.routing_key();
  return found.queues;
}

// True: the input waits until the node has room for more publishes.
bool session::waits_for_room(publish_budget& of) {
  if (!of.is_contended() || has_room_in_ == &of) [[likely]]
    return false;
  // An eighth of the room is kept for connections that have little on their way, in equal shares, so that they need not
  // stand behind those who publish as fast as they can.
  const auto connections = 1 + server_.connections.load(std::memory_order_relaxed);
  if (&of == &server_.node.context().publishes && traffic_.in_flight() < of.max() / 8 / connections)
    return false;
  if (!in_line_) in_line_ = connection_.wait_for_room(of);
  if (in_line_) connection_.stall();
  return in_line_;
}

void session::begin_room(const publish_budget& of) noexcept {
  in_line_ = false;
  has_room_in_ = &of;
}

void session::return_message(channel& c, const envelope& message) {
  const auto visible = without_blind_copies(message.properties());  // [amqp 31]
  const auto properties = visible ? std::as_bytes(std::span{*visible}) : message.properties();
  encode_with_content(
      c.number,
      method::basic_return{reply_code::no_route, "NO_ROUTE", message.exchange(), message.routing_key()},
      properties, message.body(), terms_.frame_max, out_);
}

void session::on(const settled& message) {
  traffic_.settle(message, [this](channel_traffic& c, std::uint64_t count) {
    worker_.turn.spend(1 + count / 4);
    confirm(static_cast<channel&>(c));
  });
  if (committing_ != nullptr) [[unlikely]]
    go_on_with_commit();
}

void session::count_for_exchange() {
  if (uncounted_.exchange_in == 0) return;
  uncounted_.exchange->add(server_.node.context().now(), std::exchange(uncounted_.exchange_in, 0),
                           std::exchange(uncounted_.exchange_out, 0),
                           std::exchange(uncounted_.exchange_unwanted, 0));
}

void session::count_publishes() {
  count_for_exchange();
  if (flow_) [[unlikely]]
    flow_->commit();
  if (quotas_.is_in_use()) [[unlikely]]
    quotas_.count(*vhost_->account, uncounted_.copies, uncounted_.size_sum);
  auto& figures = server_.node.context().figures;
  figures.add(node_event::received, uncounted_.received);
  figures.add(node_event::received_with_confirm, uncounted_.with_confirm);
  figures.add(node_event::routed, uncounted_.copies);
  figures.size_sum.fetch_add(static_cast<std::int64_t>(uncounted_.size_sum), std::memory_order_relaxed);
  for (std::size_t i = 0; i < uncounted_.sizes.size(); ++i) {
    if (const auto more = uncounted_.sizes[i]; more != 0)
      figures.sizes[i].fetch_add(static_cast<std::int64_t>(more), std::memory_order_relaxed);
  }
  uncounted_ = {};
}

// One confirm covers all publishes that can be confirmed, in their order, and never one that is not safe [amqp 25].
void session::confirm(channel& c) {
  if (!c.confirming || c.closing) {
    if (c.tx == nullptr) c.published.drop_rejected();  // a transaction asks at its end
    return;
  }
  const auto answered = c.published.answered();
  if (answered <= c.confirm_base) return;
  const auto confirm_up_to = [&](std::uint64_t tag) {
    if (tag <= c.confirmed) return;
    server_.node.context().counters.confirmed->inc(static_cast<std::int64_t>(tag - c.confirmed));
    c.count(node_total::confirm, tag - c.confirmed);
    send(c.number, method::basic_ack{tag, tag - c.confirmed > 1});
    c.confirmed = tag;
  };
  for (const auto number : c.published.take_rejected()) {
    if (number <= c.confirm_base) continue;
    const auto tag = number - c.confirm_base;
    confirm_up_to(tag - 1);
    send(c.number, method::basic_nack{tag, false, true});  // the last bit says nothing here: as RabbitMQ
    c.confirmed = tag;
  }
  confirm_up_to(answered - c.confirm_base);
  if (c.timed.number != 0 && c.timed.number <= answered) {
    server_.node.context().figures.until_confirmed.note(actor_status::now() - c.timed.since);
    c.timed = {};
  }
}

}  // namespace posthorn::amqp091
