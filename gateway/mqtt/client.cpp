#include "gateway/mqtt/client.hpp"

#include "base/readable_text.hpp"
#include "gateway/mqtt/addresses.hpp"

namespace posthorn::mqtt {

client::client(hub& shared, gateway::connection& connection) : c_{shared, connection} {}

client::~client() = default;

std::size_t client::on_input(gateway::bytes input) {
  constexpr std::size_t size_max_before_login = 65'536;
  auto& connection = c_.connection;
  if (std::exchange(heard_size_, connection.bytes_received()) != connection.bytes_received())
    heard_at_ = c_.shared.node.now();
  std::size_t used = 0;
  while (!c_.input_deadline) {
    const auto packet =
        next_frame(input.subspan(used),
                   c_.is_accepted ? c_.shared.config.max_packet_size_authenticated : size_max_before_login);
    if (packet.status == frame::state::incomplete || !on_frame(packet)) break;
    used += packet.size;
    if (connection.should_pause()) break;
  }
  receiver_.store_retained();
  if (c_.input_deadline) connection.stall();
  return used;
}

std::size_t client::missing_size(gateway::bytes partial) const noexcept {
  const auto size = next_frame(partial, packet_size_max).size;
  return size - std::min(size, partial.size());
}

bool client::on_frame(const frame& packet) {
  constexpr std::size_t uncommitted_size_max = std::size_t{1} << 20;
  if (!c_.is_accepted) c_.version = version_of_connect(packet);
  if (packet.status == frame::state::invalid) {
    on_packet(packet.error);
    return false;
  }
  if (c_.is_accepted == (packet.type() == packet_type::connect)) {
    c_.fail(reason::protocol_error, "CONNECT must be the first packet, and must not be repeated");
    return false;
  }
  if (c_.link && c_.link->waiting_size() > uncommitted_size_max) {
    c_.connection.stall();
    return false;
  }
  if (packet.type() == packet_type::publish) {
    if (!receiver_.admits()) return false;
  } else if (packet.type() >= packet_type::subscribe) {
    receiver_.store_retained();
    if (c_.input_deadline || (packet.type() < packet_type::pingreq && c_.session().waits_for_lease()))
      return false;
  }
  on_packet(decode(packet, c_.version));
  return true;
}

void client::on_packet(const client_packet& packet) {
  if (const auto* const publish = std::get_if<publish_packet>(&packet)) return receiver_.on_publish(*publish);
  if (const auto* const ack = std::get_if<ack_packet>(&packet))
    return ack->type == packet_type::pubrel ? receiver_.on_release(ack->packet_id) : sender_.on_ack(*ack);
  if (const auto* const wanted = std::get_if<subscribe_packet>(&packet))
    return subscriptions_.on_subscribe(*wanted);
  if (const auto* const left = std::get_if<unsubscribe_packet>(&packet))
    return subscriptions_.on_unsubscribe(*left);
  if (const auto* const first = std::get_if<connect_packet>(&packet)) return on_connect(*first);
  if (const auto* const last = std::get_if<disconnect_packet>(&packet)) return on_disconnect(*last);
  if (const auto* const wrong = std::get_if<violation>(&packet))
    return c_.fail(wrong->code, std::string{wrong->text});
  append_pingresp(c_.connection.out());
}

// The socket is closed after the commit, so a client that waits for that knows that its will is discarded.
void client::on_disconnect(const disconnect_packet& packet) {
  if (packet.session_expiry.value_or(0) != 0 && !may_set_expiry_)
    return c_.fail(reason::protocol_error,
                   "DISCONNECT cannot set a Session Expiry Interval if CONNECT had none");
  if (packet.code == reason::success) discard_will();
  if (c_.link && packet.session_expiry) {
    c_.link->add({operation::verb::set_expiry,
                  std::min(*packet.session_expiry, c_.shared.config.max_session_expiry_interval_seconds)});
  }
  const auto close = [this] { c_.connection.close("the client sent DISCONNECT"); };
  if (!c_.link) return close();
  c_.is_leaving = true;
  sender_.hold();
  c_.hold_input();
  c_.link->add({operation::verb::disconnect});
  c_.link->when_committed([done = c_.after_all(close, peer_wait_max)] {});
}

void client::discard_will() {
  if (!std::exchange(will_topic_, {}).empty() && c_.link) c_.link->add({operation::verb::set_will});
}

void client::on_response(state_response& response) {
  if (!response.is_refused) {
    if (opening_ && opening_->stored.epoch == 0) opening_->stored = response.session;
    return sender_.on_stored(std::move(response.session.outbound), !c_.is_accepted);
  }
  c_.link.reset();
  if (response.is_foreign) return on_foreign_id();
  c_.shared.observe(response.session.epoch);
  // A newer connection would have closed this one. So the stored epoch comes from a clock that was ahead.
  if (opening_ && opening_->stored.epoch == 0 && !std::exchange(opening_->has_retried, true)) return claim();
  on_taken_over();
}

void client::ask_for_news() {
  if (c_.link) c_.link->when_committed(nullptr);
}

void client::on_taken_over() {
  if (!c_.is_leaving) c_.shared.takeovers->inc();
  // CONNACK has no code for this, and a client that is told of a new session would discard its own state.
  if (opening_) {
    opening_->connack.session_present =
        !opening_->is_clean_start && c_.session().snapshot().find_queue(session_queue(c_.id())) != nullptr;
    if (c_.version != protocol_version::v5)
      return c_.connection.close("another connection has taken over its session");
    append_connack(c_.connection.out(), c_.version, opening_->connack, c_.packet_max);
    c_.is_accepted = true;
  }
  c_.fail(reason::session_taken_over, "another connection has taken over its session");
}

void client::on_foreign_id() {
  const auto queue = session_queue(c_.id());
  const auto remedy = c_.session().snapshot().find_queue(queue) != nullptr
                          ? "remove its queue " + in_quotes(queue) + " with `posthorn queues delete`"
                          : std::string{"close that connection"};
  c_.fail(reason::not_authorized, "client id " + in_quotes(c_.id()) + " belongs to a user other than " +
                                      in_quotes(account_label(c_.session().account())) +
                                      ": choose another id, or " + remedy);
}

void client::on_timer() {
  const auto now = c_.shared.node.now();
  // Congested output suspends reading too, and a client that is gone never drains it.
  const bool is_writing = std::exchange(sent_size_, c_.connection.bytes_sent()) != c_.connection.bytes_sent();
  if (c_.connection.is_congested() ? is_writing : c_.connection.is_reading_suspended()) heard_at_ = now;
  const auto left = heard_at_ + std::int64_t{keep_alive_} * 1500 - now;
  if (left <= 0)
    return c_.fail(reason::keep_alive_timeout, "it was silent for one and a half times its Keep Alive");
  c_.connection.set_timer(std::chrono::milliseconds{std::min(left, std::int64_t{keep_alive_} * 500)});
}

void client::on_close_request(gateway::end_cause cause, const std::string& why) {
  if (cause == gateway::end_cause::shutdown) return c_.fail(reason::server_shutting_down, why);
  if (cause == gateway::end_cause::expired) {
    if (!c_.is_leaving) discard_will();
    return c_.fail(c_.is_accepted ? reason::maximum_connect_time : reason::not_authorized, why);
  }
  c_.fail(cause == gateway::end_cause::forced ? reason::administrative_action : reason::unspecified_error,
          why);
}

void client::on_end(gateway::end_cause cause, const std::string&) {
  const bool was_waiting = std::exchange(c_.input_deadline, nullptr) != nullptr;
  subscriptions_.end();
  if (c_.epoch == 0) return;
  if (opening_) discard_will();
  // The id stays claimed until the actor has the last acknowledgements, which a new connection would fence.
  const auto done = c_.shared.clients.release(actor_name(actor_role::session, c_.vhost(), c_.id()), c_.epoch);
  if (const auto link = std::exchange(c_.link, nullptr)) {
    if (!c_.is_leaving) link->add({operation::verb::disconnect});
    link->hold_until_idle(done);
  }
  if (was_waiting && cause != gateway::end_cause::failure) receiver_.end();
}

void client::on_consumer_ended(gateway::session_channel&, const gateway::channel_holder& consumer,
                               gateway::consumer_end why) {
  c_.fail(reason::implementation_specific_error,
          why == gateway::consumer_end::timed_out
              ? "it has not acknowledged a message in time"
              : "its queue '" + consumer.queue->name + "' was deleted or is unreachable");
}

void client::on_permissions_changed() {
  if (const auto no = will_topic_.empty() ? std::nullopt : c_.check_topic(will_topic_)) {
    discard_will();
    c_.fail_if(no);
  }
  subscriptions_.check_permissions();
}

void client::describe(client_report& report) const {
  report.heartbeat = keep_alive_;
  report.frame_max = c_.shared.config.max_packet_size_authenticated;
  subscriptions_.describe(report);
}

}  // namespace posthorn::mqtt
