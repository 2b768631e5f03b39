// Deliveries to the client, within its link credit and its session window [amqp10 5] [amqp10 6].
#include "gateway/amqp10/session.hpp"

#include "gateway/amqp10/connection.hpp"
#include "gateway/amqp10/message.hpp"

#include <algorithm>
#include <array>
#include <bit>

namespace posthorn::amqp10 {

namespace {

// The header and the performative of a transfer frame take less than this.
constexpr std::size_t transfer_overhead_max = 64;
constexpr std::size_t kept_buffer_size_max = std::size_t{16} << 10;

bool is_too_large(const link_endpoint& link, const outgoing_message& message) noexcept {
  return link.message_size_max != 0 && message.rest.size() > link.message_size_max;
}

bool is_presettled(const link_endpoint& link, const outgoing_message& message) noexcept {
  return link.settle_mode == sender_settle_mode::settled ||
         (link.settle_mode == sender_settle_mode::mixed && message.tag == 0);
}

}  // namespace

link_endpoint* session::find_link(consumer_id consumer) {
  const auto found = consumers_.find(consumer);
  return found == consumers_.end() ? nullptr : found->second;
}

// --- transfers ----------------------------------------------------------------------------------------------------

void session::on_delivery(const gateway::channel_holder& consumer, const delivery& what, std::uint64_t tag) {
  auto* const link = find_link(consumer.id);
  if (link == nullptr) {
    if (!consumer.no_ack) answer(tag, outcome::unsent);
    return;
  }
  link->out().reads_quorum_queue = consumer.counts;
  std::optional<std::string> changed;
  const auto properties = gateway::properties_for(consumer, what, changed);
  const auto encode = [&](outgoing_message& into, std::string& buffer) {
    into.tag = consumer.no_ack ? 0 : tag;
    into.rest = encode_message(buffer, *what.message, properties,
                               {!what.redelivered && what.attempts == 0, what.attempts});
  };
  if (const auto& out = link->out(); ready_.empty() && out.waiting.empty() && out.credit.credit() != 0) {
    outgoing_message direct;
    encode(direct, buffer_);
    const auto capacity =
        std::uint64_t{outgoing_.remaining()} * (connection_.send_size_max() - transfer_overhead_max);
    const bool is_sent =
        direct.rest.size() < capacity && !is_too_large(*link, direct) && transmit(*link, direct);
    if (buffer_.capacity() > kept_buffer_size_max) std::string{}.swap(buffer_);
    if (is_sent) return;
  }
  auto message = std::make_unique<outgoing_message>();
  message->source = what.message;
  encode(*message, message->buffer);
  enqueue(*link, std::move(message));
}

void session::enqueue(link_endpoint& link, std::unique_ptr<outgoing_message> message) {
  const auto& added = *link.out().waiting.push_back(std::move(message));
  if (is_too_large(link, added))
    return fail_link(
        link, {condition::message_size_exceeded, "a message of " + std::to_string(added.rest.size()) +
                                                     " bytes exceeds the receiver's max-message-size " +
                                                     std::to_string(link.message_size_max)});
  if (link.out().waiting.size() == 1) schedule(link);
  send_waiting();
}

void session::schedule(link_endpoint& link) {
  if (!link.out().can_send()) {
    ready_.remove(&link);
  } else if (std::ranges::find(ready_, &link) == ready_.end()) {
    ready_.push_back(&link);
  }
}

void session::send_waiting() {
  while (!ready_.empty() && transmit(*ready_.front(), *ready_.front()->out().waiting.front())) {
    auto& link = *ready_.front();
    auto& out = link.out();
    out.waiting.pop_front();
    if (out.can_send()) {
      ready_.splice(ready_.end(), ready_, ready_.begin());
      continue;
    }
    ready_.pop_front();
    if (out.waiting.empty() && std::exchange(out.has_surplus, false)) pass_credit(link);
    answer_flow(link);
  }
  const bool waits = !ready_.empty();
  if (std::exchange(is_paused_, waits) != waits) broker_.pause_deliveries(channel_, waits);
}

bool session::transmit(link_endpoint& link, outgoing_message& message) {
  if (outgoing_.remaining() == 0 || connection_.transport().is_closing()) return false;
  const bool is_settled = is_presettled(link, message);
  if (!message.id) {
    link.out().credit.use();
    message.id = unsettled_.add(is_settled ? 0 : message.tag, link.handle);
  }
  const auto tag = std::bit_cast<std::array<char, sizeof(std::uint32_t)>>(*message.id);
  const transfer_frame transfer{link.handle, message.id, std::string_view{tag.data(), tag.size()}, 0U,
                                is_settled};
  do {
    outgoing_.use();
    append_transfer(connection_.transport().out(), number_, transfer, message.rest,
                    connection_.send_size_max());
    connection_.end_frame_message();
  } while (!message.rest.empty() && outgoing_.remaining() != 0);
  if (!message.rest.empty()) return false;
  if (is_settled && message.tag != 0) answer(message.tag, outcome::acknowledged);
  return true;
}

void session::drop_waiting(link_endpoint& link, std::size_t kept_count) {
  auto& waiting = link.out().waiting;
  for (auto index = kept_count; index < waiting.size(); ++index) {
    const auto& message = *waiting[index];
    const bool is_in_unsettled = message.id && !is_presettled(link, message);
    if (message.tag != 0 && !is_in_unsettled) answer(message.tag, outcome::unsent);
  }
  while (waiting.size() > kept_count) waiting.pop_back();
}

// --- credit -------------------------------------------------------------------------------------------------------

void session::on_receiver_flow(link_endpoint& link, const flow_frame& flow) {
  if (!flow.properties.find("txn-id").is_null())
    return fail_link(link, {condition::not_implemented, "transactional acquisition is not supported"});
  auto& out = link.out();
  out.credit.on_flow(flow.delivery_count, flow.link_credit, flow.drain, flow.echo);
  if (flow.link_credit > 1U) out.prefetches = true;
  if (const auto credit = out.credit.credit(); out.unstarted_count() > credit) {
    out.has_surplus = out.waiting.back()->tag == 0 || link.end.is_stream;
    if (!out.has_surplus) drop_waiting(link, out.waiting.size() - (out.unstarted_count() - credit));
  }
  schedule(link);
  pass_credit(link);
  answer_flow(link);
}

void session::pass_credit(link_endpoint& link) {
  auto& out = link.out();
  auto& credit = out.credit;
  credit.set_confirmed(!out.consumer);
  if (!out.consumer) return;
  const auto count = out.has_surplus ? 0 : credit.credit() - out.unstarted_count();
  broker_.grant(*out.consumer, static_cast<std::uint32_t>(count), credit.drains(), credit.owes_flow());
}

void session::on_credit_report(consumer_id consumer, std::uint64_t available) {
  auto* const link = find_link(consumer);
  if (link == nullptr) return;
  link->out().available = static_cast<std::uint32_t>(std::min<std::uint64_t>(available, INT32_MAX));
  link->out().credit.set_confirmed(true);
  answer_flow(*link);
}

void session::answer_flow(link_endpoint& link) {
  auto& out = link.out();
  // A receiver takes the reply to mean that no earlier transfer is still to come.
  if (!out.is_mid_message() && out.credit.take_flow(!out.waiting.empty())) send_link_state(link);
}

void session::send_link_state(const link_endpoint& link) {
  const auto& out = link.out();
  std::string properties;
  if (out.is_active)
    writer{properties}.map([&](writer& w) { w.symbol("rabbitmq:active").boolean(*out.is_active); });
  send_flow({.handle = link.handle,
             .delivery_count = out.credit.delivery_count(),
             .link_credit = out.credit.credit(),
             .available = out.available + static_cast<std::uint32_t>(out.unstarted_count()),
             .drain = out.credit.drains() && !out.credit.owes_flow(),
             .properties = value::of(properties)});
}

// --- events of the queue ------------------------------------------------------------------------------------------

void session::on_consumer_active(consumer_id consumer, bool is_active) {
  auto* const link = find_link(consumer);
  if (link == nullptr) return;
  link->out().is_active = is_active;
  if (link->is_attached()) send_link_state(*link);
}

void session::on_consumer_ended(consumer_id consumer, gateway::consumer_end why) {
  auto* const link = find_link(consumer);
  if (link == nullptr) return;
  consumers_.erase(consumer);
  link->out().consumer.reset();
  if (!link->is_attached()) return;  // `start_consumer` refuses it.
  const auto queue = "queue " + quoted_name(link->end.queue);
  if (why == gateway::consumer_end::timed_out)
    return fail_link(*link, {condition::detach_forced,
                             "a message of " + queue + " was not settled within the consumer timeout"});
  if (why == gateway::consumer_end::permission_revoked)
    return fail_link(*link, {condition::unauthorized_access, "the user may no longer read " + queue});
  fail_link(*link, {condition::resource_deleted, queue + " was deleted or is unavailable"});
}

}  // namespace posthorn::amqp10
