// The steps of an MQTT connection from CONNECT to CONNACK.
#include "gateway/core/names.hpp"
#include "gateway/mqtt/addresses.hpp"
#include "gateway/mqtt/client.hpp"
#include "mailbox/routing/delayed.hpp"

#include <boost/json.hpp>

namespace posthorn::mqtt {
namespace {

// Looks `key` up in a global parameter whose value is an object of strings.
std::optional<std::string> mapped_vhost(const access_registry& access, std::string_view parameter,
                                        std::string_view key) {
  for (const auto& one : access.global_parameters()) {
    boost::system::error_code missing;
    const auto* const name = one.find_pointer("/name", missing);
    const auto* const table = one.find_pointer("/value", missing);
    if (name == nullptr || *name != boost::json::string{parameter} || table == nullptr || !table->is_object())
      continue;
    if (const auto* const found = table->get_object().if_contains(key);
        found != nullptr && found->is_string())
      return std::string{found->get_string()};
  }
  return std::nullopt;
}

std::string default_vhost(const hub& shared, const gateway::connection& connection) {
  const auto access = shared.owner.access();
  const auto subject = connection.certificate_name(net::tls_login::distinguished_name);
  if (auto found = subject.empty() ? std::nullopt : mapped_vhost(*access, "mqtt_default_vhosts", subject))
    return *found;
  return mapped_vhost(*access, "mqtt_port_to_vhost_mapping", std::to_string(connection.local_port()))
      .value_or(shared.config.vhost);
}

reason reason_for(gateway::open_refusal::kind why) noexcept {
  using kind = gateway::open_refusal::kind;
  switch (why) {
    case kind::no_vhost:
    case kind::access_refused: return reason::not_authorized;
    case kind::use_another_node: return reason::use_another_server;
    case kind::limit_reached: return reason::quota_exceeded;
    case kind::unavailable: break;
  }
  return reason::server_unavailable;
}

}  // namespace

void client::on_connect(const connect_packet& packet) {
  const auto& config = c_.shared.config;
  opening_ = std::make_unique<opening>();
  negotiate(packet);
  if (packet.authentication_method)
    return c_.fail(reason::bad_authentication_method,
                   "extended authentication is not supported: use a password");
  if (packet.version != protocol_version::v5 && opening_->connack.server_keep_alive)
    return c_.fail(reason::client_identifier_not_valid, "its Keep Alive exceeds mqtt.max_keepalive");
  auto& id = opening_->client_id = packet.client_id;
  if (config.ssl_cert_client_id_from &&
      !c_.connection.certificate_name(net::tls_login::distinguished_name).empty() &&
      (id.empty() || id != c_.connection.certificate_name(*config.ssl_cert_client_id_from)))
    return c_.fail(reason::client_identifier_not_valid,
                   "the client id differs from the name in its certificate");
  if (id.find_first_of("\r\n") != std::string::npos)
    return c_.fail(reason::client_identifier_not_valid, "a client id must not contain line breaks");
  if (id.empty()) opening_->connack.assigned_client_id = id = gateway::generated("");
  if (packet.will) {
    will_topic_ = packet.will->topic;
    opening_->will = envelope_of(*packet.will, {config.exchange, id, 0, c_.shared.next_stamp()});
    opening_->will_delay = packet.will_delay;
    if (packet.will->retain) c_.will_digest = digest_of_will(*opening_->will);
  }
  c_.hold_input();
  sender_.hold();
  log_in(packet);
}

void client::negotiate(const connect_packet& packet) {
  constexpr std::uint16_t window_max = 1000;
  const auto& config = c_.shared.config;
  auto& connack = opening_->connack;
  c_.window =
      std::min({packet.receive_maximum, config.prefetch == 0 ? window_max : config.prefetch, window_max});
  c_.alias_max = std::min(packet.topic_alias_maximum, config.topic_alias_maximum);
  c_.packet_max = packet.maximum_packet_size;
  c_.is_bridge = packet.is_bridge;
  opening_->is_clean_start = packet.clean_start;
  const auto wished =
      packet.version == protocol_version::v5 || packet.clean_start ? packet.session_expiry : never_expires;
  may_set_expiry_ = wished != 0;
  expiry_ = std::min(wished, config.max_session_expiry_interval_seconds);
  if (expiry_ != wished) connack.session_expiry = expiry_;
  keep_alive_ = packet.keep_alive;
  if (config.max_keepalive != 0 && (keep_alive_ == 0 || keep_alive_ > config.max_keepalive))
    connack.server_keep_alive = keep_alive_ = config.max_keepalive;
  connack.receive_maximum = config.receive_maximum;
  connack.maximum_packet_size = config.max_packet_size_authenticated;
  connack.topic_alias_maximum = config.topic_alias_maximum;
}

void client::log_in(const connect_packet& packet) {
  const auto& config = c_.shared.config;
  gateway::login_request request{.user = std::string{packet.user.value_or("")},
                                 .password = std::string{packet.password.value_or("")}};
  if (const auto colon = request.user.rfind(':'); colon != std::string::npos) {
    opening_->vhost = request.user.substr(0, colon);
    request.user.erase(0, colon + 1);
  } else {
    opening_->vhost = default_vhost(c_.shared, c_.connection);
  }
  if (request.user.empty() && request.password.empty()) {
    const bool has_certificate = config.ssl_cert_login && !c_.connection.certificate_user().empty();
    request.by = has_certificate          ? gateway::login_by::certificate
                 : config.allow_anonymous ? gateway::login_by::anonymous
                                          : gateway::login_by::malformed;
  }
  c_.session().log_in(std::move(request), [this](broker::login verdict) {
    if (verdict == broker::login::accepted) return open();
    if (verdict == broker::login::overloaded)
      return c_.fail(reason::server_busy, "the login cannot be checked now: try again later");
    c_.fail(reason::bad_user_name_or_password, c_.connection.login_refusal("the login was refused"));
  });
}

void client::open() {
  auto& session = c_.session();
  if (const auto no = session.open(
          {opening_->vhost, "MQTT " + std::string{version_name(c_.version)}, opening_->client_id}))
    return c_.fail(reason_for(no->why), no->text);
  if (const auto& will = opening_->will) {
    if (c_.fail_if(c_.check_topic(will_topic_))) return;
    if (const auto no = session.check_message(will->properties(), will->body().size()))
      return c_.fail(reason::packet_too_large, no->text);
    if (scheduled_delay_of(will->properties()) > 0)
      c_.connection.log(node_context::severity::info,
                        "MQTT connection " + c_.connection.peer() +
                            ": a will ignores x-scheduled-delay: use a Will Delay Interval");
    const auto* const exchange = session.snapshot().find_exchange(will->exchange());
    if (exchange != nullptr && exchange->definition.internal)
      return c_.fail(reason::not_authorized, "mqtt.exchange is an internal exchange");
    if (c_.fail_if(session.permissions().sends(c_.shared.node, session.snapshot()).check_will(*will))) return;
  }
  if (const auto entry = c_.shared.owner.access()->find_vhost(c_.vhost()))
    c_.vhost_identity = entry->identity;
  // Connecting creates, resumes or discards a stored session.
  const auto queue = session_queue(c_.id());
  const bool is_stored = expiry_ != 0 || session.snapshot().find_queue(queue) != nullptr;
  if (!is_stored || !c_.fail_if(session.permissions()->declare_queue(queue))) claim();
}

void client::claim() {
  const auto key = actor_name(actor_role::session, c_.vhost(), c_.id());
  if (c_.epoch != 0) (void)c_.shared.clients.release(key, std::exchange(c_.epoch, 0));
  c_.epoch = c_.shared.clients.claim(key, c_.session().account(), *this, c_.connection.handle(),
                                     c_.after_all([this] { start_session(); }, peer_wait_max));
}

// A stored session has a queue, so most clean connections need no actor.
void client::start_session() {
  auto& session = c_.session();
  if (session.lease() == lease_state::awaited)
    return c_.connection.call_after(lease_poll_interval, [this] { start_session(); });
  const bool has_queue = session.snapshot().find_queue(session_queue(c_.id())) != nullptr;
  c_.is_persistent = expiry_ != 0 || (has_queue && !opening_->is_clean_start);
  if (session.lease() == lease_state::lost && (c_.is_persistent || has_queue))
    return c_.fail(reason::server_unavailable, "a persistent session needs a majority of the cluster");
  if (!c_.is_persistent && !has_queue && !opening_->will) return accept();
  if (has_queue && c_.fail_if(session.permissions()->declare_queue(session_queue(c_.id())))) return;
  if (!open_link(opening_->is_clean_start || !has_queue)) return;
  if (!has_queue) c_.link->add({operation::verb::set_expiry, expiry_});
  if (opening_->will)
    c_.link->add(
        {.what = operation::verb::set_will, .number = opening_->will_delay, .message = {opening_->will}});
  const auto go_on = [this, epoch = c_.epoch] {
    if (!opening_ || epoch != c_.epoch) return;
    c_.hold_input();  // Each stored change has its own deadline.
    prepare_queue();
  };
  c_.link->when_committed(go_on);
  // Without a leader, a clean session starts anyway, and its link stores the will later.
  if (!c_.is_persistent && !has_queue) c_.connection.call_after(2 * peer_wait_max, go_on);
}

bool client::open_link(bool is_clean_start) {
  if (c_.thread().calls.is_full()) {
    c_.fail(reason::server_busy, "too many sessions wait to be stored");
    return false;
  }
  c_.link = std::make_shared<session_link>(
      c_.thread(), c_.connection, c_.epoch, [this](state_response& response) { on_response(response); },
      c_.vhost_identity);
  c_.link->add({.what = is_clean_start ? operation::verb::clean_start : operation::verb::connect,
                .number = c_.shared.run,
                .text = c_.session().account()});
  return true;
}

void client::prepare_queue() {
  auto& session = c_.session();
  const auto queue = session_queue(c_.id());
  const auto resume = [this] {
    c_.hold_input();
    // A new session has no expiry until the queue of its predecessor is gone, so it cannot be resumed with that.
    const auto done = c_.after_all([this] { accept(); });
    if (opening_->stored.expiry != expiry_) {
      c_.link->add({operation::verb::set_expiry, expiry_});
      c_.link->when_committed([done] {});
    }
    receiver_.resume(opening_->stored.inbound);
    subscriptions_.resume(opening_->stored.subscriptions, [done] {});
  };
  if (session.snapshot().find_queue(queue) == nullptr) {
    if (!c_.is_persistent) return accept();
    const auto on_declared = [this, resume](reply& answer) {
      if (!c_.fail_if(answer)) resume();
    };
    c_.fail_if(session.request(declaration_of(queue), on_declared, gateway::checked::no));
  } else if (opening_->stored.was_present) {
    resume();
  } else {
    // The actor may be deleting it too, so the queue can outlast this request by a moment.
    const auto on_deleted = [this](reply& answer) {
      if (c_.fail_if(answer)) return;
      c_.connection.call_after(std::chrono::milliseconds{1}, [this] { opening_ ? prepare_queue() : void(); });
    };
    c_.fail_if(session.delete_queue(queue, on_deleted, gateway::checked::no));
  }
}

void client::accept() {
  const auto asked = std::move(opening_);
  c_.shared.clients.accept(actor_name(actor_role::session, c_.vhost(), c_.id()), c_.epoch);
  asked->connack.session_present = asked->stored.was_present;
  append_connack(c_.connection.out(), c_.version, asked->connack, c_.packet_max);
  c_.is_accepted = true;
  c_.release_input();
  heard_at_ = c_.shared.node.now();
  if (keep_alive_ != 0) on_timer();
  sender_.release();
}

}  // namespace posthorn::mqtt
