// The client's transfers, their outcomes, and its credit [amqp10 2] [amqp10 7] [amqp10 8].
#include "gateway/amqp10/session.hpp"

#include "base/readable_text.hpp"
#include "gateway/amqp10/connection.hpp"
#include "gateway/amqp10/management.hpp"
#include "gateway/amqp10/message.hpp"

#include <algorithm>

namespace posthorn::amqp10 {

namespace {

// Credit is renewed when half of it is used, without waiting for the outcomes.
constexpr std::uint32_t publisher_credit = 2048, request_credit = 64;
// Unroutable publishes take no share of the publish budget, so a count limits them.
constexpr std::size_t unconfirmed_count_max = 65536;
constexpr std::size_t waiting_responses_size_max = std::size_t{1} << 20;

// Applies a frame to the link's current delivery, or starts one. Returns an error if the frame breaks the link's rules.
std::optional<terminus_error> continue_delivery(link_endpoint& link, const transfer_frame& transfer) {
  auto& in = link.in();
  if (transfer.resume) return terminus_error{condition::not_implemented, "link resumption is not supported"};
  if (!in.partial) {
    if (!transfer.delivery_id)
      return terminus_error{condition::invalid_field, "the first transfer of a message needs a delivery-id"};
    if (!in.credit.use()) return terminus_error{condition::transfer_limit_exceeded, "the link has no credit"};
    in.partial = incoming_delivery{*transfer.delivery_id, transfer.message_format.value_or(0)};
  }
  auto& which = *in.partial;
  if (transfer.delivery_id.value_or(which.id) != which.id)
    return terminus_error{condition::invalid_field, "another delivery begins before delivery " +
                                                        std::to_string(which.id) + " is complete"};
  which.is_settled =
      which.is_settled || transfer.settled.value_or(link.settle_mode == sender_settle_mode::settled);
  if (transfer.state.txn_id) which.transaction = coordinator::number_of(*transfer.state.txn_id);
  if (!transfer.aborted && in.payload.size() + transfer.payload.size() > link.message_size_max)
    return terminus_error{condition::message_size_exceeded,
                          "the message exceeds max-message-size " + std::to_string(link.message_size_max)};
  return std::nullopt;
}

}  // namespace

// --- frames -------------------------------------------------------------------------------------------------------

bool session::on_transfer(const transfer_frame& transfer) {
  auto* const link = find_link(transfer.handle);
  if (link == nullptr) return true;
  if (!link->is_incoming()) fail_link(*link, {condition::illegal_state, "a receiver cannot send a transfer"});
  if (link->is_attached() && !admit(*link, transfer)) return false;
  expects(incoming_.use(), "the incoming window is renewed before it closes");
  if (link->is_attached()) receive(*link, transfer);
  if (link->is_attached()) {
    renew_credit(*link);
  } else if (const auto& id = transfer.state.txn_id) {
    connection_.transactions().set_rollback_only(coordinator::number_of(*id),
                                                 "a message was sent on a failed link");
  }
  if (incoming_.remaining() <= incoming_window_size / 2) send_flow();
  return true;
}

bool session::admit(link_endpoint& link, const transfer_frame& transfer) {
  if (transfer.aborted) return true;
  if (transfer.more) return connection_.admit_partial(transfer.payload.size());
  if (!link.publishes()) return !broker_.waits_for_lease();
  return connection_.admit(link.in().payload.size() + transfer.payload.size());
}

void session::receive(link_endpoint& link, const transfer_frame& transfer) {
  if (auto why = continue_delivery(link, transfer)) return fail_link(link, std::move(*why));
  auto& in = link.in();
  const auto which = *in.partial;
  if (transfer.aborted) return (void)take_partial(in);
  if (transfer.more) {
    if (!connection_.add_partial(transfer.payload.size()))
      return fail_link(link, {condition::resource_limit_exceeded,
                              "the connection has too many large incomplete messages: send fewer at a time"});
    in.payload += transfer.payload;
    if (which.transaction) (void)connection_.transactions().enlist(*which.transaction, *this);
  } else if (in.payload.empty()) {
    in.partial.reset();
    on_message(link, which, transfer.payload);
  } else {
    on_message(link, which, take_partial(in).append(transfer.payload));
  }
}

bool session::has_partial_message(std::uint64_t transaction) const {
  return std::ranges::any_of(links_, [transaction](const auto& one) {
    const auto& link = one.second;
    return link.is_incoming() && link.in().partial && link.in().partial->transaction == transaction;
  });
}

std::uint64_t session::discharged_by(const transfer_frame& transfer) const {
  const auto found = links_.find(transfer.handle);
  if (found == links_.end() || transfer.more) return 0;
  const auto& link = found->second;
  if (!link.is_incoming() || !link.in().is_coordinator) return 0;
  const auto payload = std::string{link.in().payload}.append(transfer.payload);
  const auto message = parse_message(payload);
  if (!message) return 0;
  const auto request = decode_txn_request(message->body_value());
  const auto* const wanted = request ? std::get_if<txn_discharge>(&*request) : nullptr;
  return wanted != nullptr ? coordinator::number_of(wanted->txn_id) : 0;
}

std::string session::take_partial(incoming_link& in) {
  in.partial.reset();
  connection_.remove_partial(in.payload.size());
  return std::exchange(in.payload, {});
}

// --- messages -----------------------------------------------------------------------------------------------------

void session::on_message(link_endpoint& link, const incoming_delivery& which, std::string_view payload) {
  if (which.format != 0)
    return reject(
        link, which,
        {condition::not_implemented, "message-format " + std::to_string(which.format) + " is not supported"});
  const auto message = parse_message(payload);
  if (!message) return reject(link, which, {condition::decode_error, message.error().text});
  if (!link.publishes()) {
    if (which.transaction)
      return reject(link, which, {condition::not_allowed, "this request cannot be part of a transaction"});
    return link.is_management() ? manage(link, which, *message)
                                : control_transaction(link, which, message->body_value());
  }
  if (link.end.what != terminus::kind::anonymous) return publish(link, which, *message, link.end.node);

  auto& termini = connection_.termini();
  auto found = termini.address_of(*message);
  if (auto* why = std::get_if<terminus_error>(&found)) return reject(link, which, std::move(*why));
  const auto& to = *std::get<const node_address*>(found);
  if (!termini.lacks_queue(to)) return publish(link, which, *message, to);
  auto on_created = [this, &link, which, to, kept = std::string{payload}](std::optional<terminus_error> why) {
    if (why) return reject(link, which, std::move(*why));
    publish(link, which, parse_message(kept).value(), to);
  };
  termini.create_queue(to, connection_.awaited(std::move(on_created)));
}

void session::publish(link_endpoint& link, const incoming_delivery& which, const message_sections& message,
                      const node_address& to) {
  auto built =
      envelope_of(message, {to.exchange, to.key, connection_.date(), connection_.termini().publisher()});
  if (!built) return reject(link, which, {condition::invalid_field, built.error().text});
  auto& made = *built;
  // The size and the expiration are valid by now, which leaves the user-id.
  if (auto why = broker_.check_message(made->properties(), made->body().size()))
    return reject(link, which, {condition::unauthorized_access, std::move(why->text)}, /*ends_link=*/true);
  const bool has_target = link.end.what != terminus::kind::anonymous;
  if (const auto why = broker_.route(channel_, made))
    return reject(
        link, which, terminus_error_of(*why),
        has_target && (why->why == refusal::kind::not_found || why->why == refusal::kind::access_refused));
  // Without the lease, the queue may exist on other nodes, and the broker session rejects the publish.
  const bool is_released = channel_.route.queues.empty() && !channel_.route.replies.known &&
                           !to.accepts_unroutable && broker_.lease() == lease_state::held;

  if (which.transaction) {
    auto* const work = connection_.transactions().enlist(*which.transaction, *this);
    if (work == nullptr)
      return reject(link, {which.id, which.format, which.is_settled}, coordinator::unknown_id());
    if (auto why = broker_.hold(work->held, channel_, std::move(made), is_released && !which.is_settled))
      return reject(link, which, {condition::resource_limit_exceeded, std::move(why->text)});
    if (!is_released) settle(which, {state_kind::accepted});
  } else {
    if (!which.is_settled && !std::exchange(channel_.confirming, true))
      channel_.confirm_base = channel_.published.last();
    const auto number =
        broker_.forward(channel_, std::move(made), channel_.route.queues, is_released && !which.is_settled);
    if (!which.is_settled && !is_released) unconfirmed_.push_back({number, which.id, link.handle});
  }
  if (!is_released) return;
  settle(which, {state_kind::released});
  if (has_target && to.is_queue())
    fail_link(link, {condition::resource_deleted, "queue " + quoted_name(to.key) + " was deleted"});
}

void session::control_transaction(link_endpoint& link, const incoming_delivery& which, const value& body) {
  if (which.is_settled)
    return fail_link(link, {condition::illegal_state, "declare and discharge must be sent unsettled"});
  const auto request = decode_txn_request(body);
  if (!request) return reject(link, which, {condition::decode_error, request.error().text});
  auto& transactions = connection_.transactions();
  if (const auto* wanted = std::get_if<txn_declare>(&*request)) {
    auto declared = transactions.declare(link, *wanted);
    if (auto* why = std::get_if<terminus_error>(&declared)) return reject(link, which, std::move(*why));
    return settle(which, {state_kind::declared, std::get<std::string>(declared)});
  }
  const auto on_discharged = [this, &link, which](std::optional<terminus_error> why) {
    connection_.parked().wake();
    if (why) return reject(link, which, std::move(*why));
    settle(which, {state_kind::accepted});
  };
  transactions.discharge(std::get<txn_discharge>(*request), on_discharged, this);
}

void session::manage(link_endpoint& link, const incoming_delivery& which, const message_sections& request) {
  link_endpoint* partner = nullptr;
  std::size_t waiting_size = 0;
  for (auto& [handle, other] : links_) {
    if (other.is_incoming() || !other.is_management() || !other.is_attached()) continue;
    if (other.name == link.name) partner = &other;
    const auto& waiting = other.out().waiting;
    for (std::size_t index = 0; index < waiting.size(); ++index)
      waiting_size += sizeof(outgoing_message) + waiting[index]->buffer.size();
  }
  if (partner == nullptr)
    return reject(
        link, which,
        {condition::precondition_failed, "attach a receiver with the same link name to /management first"},
        /*ends_link=*/true);
  if (waiting_size > waiting_responses_size_max)
    return reject(link, which, {condition::resource_limit_exceeded, "too many responses wait for credit"});
  const auto on_served = [this, partner, which](management_response response) {
    if (response.fatal) return connection_.fail(std::move(*response.fatal));
    settle(which, {state_kind::accepted});
    auto message = std::make_unique<outgoing_message>();
    message->buffer = std::move(response.payload);
    message->rest.body = message->buffer;
    enqueue(*partner, std::move(message));
  };
  serve_management(connection_.transport(), request, connection_.awaited(on_served));
}

// --- outcomes -----------------------------------------------------------------------------------------------------

void session::settle(const incoming_delivery& which, delivery_state state) {
  if (which.is_settled) return;
  const auto txn_id = std::to_string(which.transaction.value_or(0));
  if (which.transaction) state.txn_id = txn_id;
  connection_.send(number_, disposition_frame{link_role::receiver, which.id, std::nullopt, true, state});
}

void session::reject(link_endpoint& link, const incoming_delivery& which, terminus_error why,
                     bool ends_link) {
  if (link.publishes()) report_rejection(why);
  settle(which, {.kind = state_kind::rejected, .error = connection_.fitted(why)});
  if (which.transaction) connection_.transactions().set_rollback_only(*which.transaction, why.description);
  if (ends_link || which.is_settled) fail_link(link, std::move(why));
}

// Some senders ignore their outcomes.
void session::report_rejection(const terminus_error& why) {
  auto& node = connection_.transport().server().node.context();
  node.discards.note(discard_cause::amqp10_rejected, broker_.vhost()->name(), broker_.user(),
                     why.description);
}

void session::on_settled(std::uint64_t last, std::span<const std::uint64_t> rejected) {
  const bool was_full = unconfirmed_.size() >= unconfirmed_count_max;
  disposition_frame range{.role = link_role::receiver, .settled = true, .state = {state_kind::accepted}};
  const auto send_range = [&] {
    if (range.last) connection_.send(number_, range);
    range.last.reset();
  };
  for (; !unconfirmed_.empty() && unconfirmed_.front().number <= last; unconfirmed_.pop_front()) {
    const auto& one = unconfirmed_.front();
    if (std::binary_search(rejected.begin(), rejected.end(), one.number)) {
      send_range();
      send_rejection(one);
      continue;
    }
    // A range ends at the wrap-around, because some clients compare its ends as plain numbers.
    if (!range.last || std::uint64_t{*range.last} + 1 != one.delivery_id) {
      send_range();
      range.first = one.delivery_id;
    }
    range.last = one.delivery_id;
  }
  send_range();
  if (was_full) renew_credit();
}

void session::send_rejection(const unconfirmed_publish& which) {
  auto cause = channel_.rejection_of(which.number);
  if (const auto found = links_.find(which.handle);
      cause.queue.empty() && found != links_.end() && found->second.end.node.is_queue())
    cause.queue = found->second.end.node.key;
  const auto subject = cause.queue.empty() ? std::string{"a queue"} : "queue " + quoted_name(cause.queue);
  auto why = cause.is_full
                 ? terminus_error{condition::resource_limit_exceeded, subject + " exceeded maximum length"}
                 : terminus_error{condition::internal_error, subject + " is unavailable"};
  report_rejection(why);
  std::string info;
  writer{info}.map([&](writer& w) {
    if (!cause.queue.empty()) w.symbol("queue").string(utf8_text(cause.queue));
    w.symbol("reason").symbol(cause.is_full ? "maxlen" : "unavailable");
  });
  auto explained = connection_.fitted(why);
  explained.info = value::of(info);
  settle({which.delivery_id}, {.kind = state_kind::rejected, .error = explained});
}

// --- credit -------------------------------------------------------------------------------------------------------

void session::on_sender_flow(link_endpoint& link, const flow_frame& flow) {
  if (flow.delivery_count) link.in().credit.on_flow(*flow.delivery_count);
  renew_credit(link);
  if (flow.echo) send_credit(link);
}

void session::renew_credit(link_endpoint& link) {
  auto& in = link.in();
  if (in.credit.remaining() > in.granted / 2 || in.partial) return;
  auto size = request_credit;
  if (link.publishes())
    size = unconfirmed_.size() < unconfirmed_count_max ? broker_.grantable(publisher_credit) : 0;
  if (size <= in.credit.remaining()) return;
  in.granted = size;
  in.credit.grant(size);
  send_credit(link);
}

void session::renew_credit() {
  for (auto& [handle, link] : links_) {
    if (link.is_attached() && link.publishes()) renew_credit(link);
  }
}

void session::revoke_credit() {
  for (auto& [handle, link] : links_) {
    if (!link.is_attached() || !link.publishes() || link.in().credit.remaining() == 0) continue;
    link.in().credit.grant(0);
    send_credit(link);
  }
  // This asks the broker session to report when credit can be granted again.
  renew_credit();
}

void session::send_credit(const link_endpoint& link) {
  const auto& credit = link.in().credit;
  send_flow({.handle = link.handle, .delivery_count = credit.next(), .link_credit = credit.remaining()});
}

}  // namespace posthorn::amqp10
