// A session's login, its channels and its end.
#include "gateway/core/broker_session.hpp"

#include "broker/queues/topology/broker_events.hpp"
#include "broker/telemetry/node_events.hpp"
#include "gateway/core/session_activity.hpp"
#include "mailbox/message/sender_stamp.hpp"

#include <memory>
#include <utility>

namespace posthorn::gateway {

namespace {

const char* default_mechanism(login_by by) noexcept {
  if (by == login_by::certificate) return "EXTERNAL";
  return by == login_by::anonymous ? "ANONYMOUS" : "PLAIN";
}

std::string login_remark(const broker::login_result& login) {
  if (login.verdict == broker::login::loopback_only) return ", who may log in only from localhost";
  return login.reason.empty() ? "" : ": " + login.reason;
}

std::string without_port(const std::string& peer) { return peer.substr(0, peer.rfind(':')); }

// Only MQTT ties a client id to its user. In any other protocol, a client could name another user's device.
std::string_view mqtt_id_of(std::string_view protocol, std::string_view client_id) {
  return protocol.starts_with("MQTT") ? client_id : std::string_view{};
}

}  // namespace

broker_session::broker_session(connection& of) : connection_{of}, node_{of.server().node.context()} {}

broker_session::~broker_session() = default;

void broker_session::log_in(login_request request, std::function<void(broker::login)> then) {
  expects(!is_logged_in_, "a client logs in once");
  // A node that is catching up may not know yet that the password has changed.
  if (request.by == login_by::password && connection_.link() == nullptr &&
      lease_of(node_.schema) == lease_state::awaited) {
    return connection_.call_after(lease_poll_interval, [this, request = std::move(request),
                                                        then = std::move(then)] { log_in(request, then); });
  }
  const auto& server = connection_.server();
  const bool is_local = connection_.is_from_loopback();
  user_ = std::move(request.user);
  mechanism_ = request.mechanism.empty() ? default_mechanism(request.by) : request.mechanism;
  const auto decide = [this, to = connection_.handle(),
                       then = std::move(then)](const broker::login_result& login) {
    to.post([this, then, login] {
      on_verdict(login);
      then(login.verdict);
    });
  };
  if (const auto* const link = connection_.link()) {
    user_ = link->owner;
    return decide({broker::login::accepted});
  }
  if (auto why = connection_.login_refusal(); !why.empty()) return decide({.reason = std::move(why)});
  switch (request.by) {
    case login_by::malformed: return decide({broker::login::refused});
    case login_by::certificate:
      user_ = connection_.certificate_user();
      if (user_.empty()) return decide({broker::login::refused});
      return server.node.log_in(user_, std::nullopt, is_local, decide, origin());
    case login_by::verified: return server.node.log_in_verified(user_, is_local, decide, origin());
    case login_by::anonymous:
      user_ = server.settings.anonymous_login_user;
      if (user_.empty()) return decide({broker::login::refused});
      if (!is_local) return decide({broker::login::loopback_only});
      request.password = server.settings.anonymous_login_pass.reveal();
      break;
    case login_by::password: break;
  }
  server.node.log_in(user_, secret{std::move(request.password)}, is_local, decide, origin());
}

login_origin broker_session::origin() const {
  return {without_port(connection_.peer()), [weak = connection_.weak_from_this()] { return weak.expired(); }};
}

void broker_session::on_verdict(const broker::login_result& login) {
  is_logged_in_ = login.verdict == broker::login::accepted;
  external_ = login.external;
  if (external_) user_ = external_->name();
  const auto& peer = connection_.peer();
  connection_.served().logins->add(is_logged_in_);
  announce(node_, is_logged_in_ ? "user.authentication.success" : "user.authentication.failure", [&] {
    field_table about;
    about.add("name", field_value::of_string(user_));
    about.add("connection_name", field_value::of_string(peer));
    about.add("auth_mechanism", field_value::of_string(mechanism_));
    if (external_) about.add("auth_backend", field_value::of_string(external_->spec().backend));
    return about;
  });
  if (is_logged_in_) return;
  keep_refused_login(node_, connection_.served().traits.title, user_, without_port(peer));
  connection_.log(node_context::severity::warning, "connection " + peer + ": login refused for user '" +
                                                       user_.substr(0, 64) + "'" + login_remark(login));
}

std::optional<open_refusal> broker_session::open(open_request request) {
  using kind = open_refusal::kind;
  expects(is_logged_in_, "a session opens after an accepted login");
  expects(!vhost_, "a session opens once");
  auto& server = connection_.server();
  if (const auto& why = server.settings.closed_because; !why.empty())
    return open_refusal{kind::unavailable, why};
  const auto& name = request.vhost;
  const auto access = server.node.access();
  const auto entry = access->find_vhost(name);
  auto found = server.node.find_vhost(name);
  if (!found || !entry || entry->closing) return open_refusal{kind::no_vhost, no_vhost(name).text};
  if (time_left() == std::chrono::milliseconds{0})
    return open_refusal{kind::access_refused, "the token has expired"};
  permissions_.emplace(*access, user_, external_.get(), name,
                       mqtt_id_of(request.protocol, request.client_id));
  if (!permissions_->may_open()) return open_refusal{kind::access_refused, vhost_refused(name, user_).text};
  if (auto no = enter_limits(request, entry->what.limits)) return no;
  is_open_ = true;
  vhost_ = std::move(found);
  protocol_ = std::move(request.protocol);
  client_id_ = std::move(request.client_id);
  properties_ = std::move(request.properties);
  flow_name_ = flow_name_of(properties_, user_);
  announce_connection("connection.created");
  connection_.on_session_opened();
  watch_expiry();
  return std::nullopt;
}

std::optional<open_refusal> broker_session::enter_limits(const open_request& request,
                                                         const vhost_limits& limits) {
  using kind = open_refusal::kind;
  auto& counts = connection_.server().counts;
  if (auto why = counts.reason_to_turn_away(request.needs_this_node); !why.empty())
    return open_refusal{kind::use_another_node, std::move(why)};
  if (auto full = counts.enter(request.vhost, limits, *permissions_->who(), account()))
    return open_refusal{kind::limit_reached, std::move(full->text)};
  auto& served = connection_.served();
  const auto limit = served.entry.connection_max;
  if (++served.session_count <= limit || limit == 0) return std::nullopt;
  --served.session_count;
  counts.leave(request.vhost, account());
  return open_refusal{kind::limit_reached,
                      served.traits.name + ".max_connections (" + std::to_string(limit) + ") is reached"};
}

void broker_session::start_activity() {
  expects(vhost_ != nullptr, "the session was opened");
  active_ = std::make_unique<activity>(connection_, identity());
  active_->alarm = connection_.server().node.alarms().reason();
}

queue_traffic& broker_session::traffic() { return active().traffic; }

void broker_session::take_snapshot() {
  lease_ = lease_of(node_.schema);
  snapshot_ = vhost_->snapshot();
}

void broker_session::follow_permissions() {
  if (!is_open_ || node_.access->version() == permissions_->version()) [[likely]]
    return;
  reload_permissions();
}

void broker_session::reload_permissions() {
  const auto access = node_.access->snapshot();
  permissions_ =
      client_permissions{*access, user_, external_.get(), vhost_->name(), mqtt_id_of(protocol_, client_id_)};
  if (active_) {
    for (auto* c : active_->channels) {
      c->may_publish_to.reset();
      c->route.version = 0;
    }
  }
  // The connections of a deleted user or virtual host are closed as a whole.
  const auto entry = access->find_vhost(vhost_->name());
  if (permissions_->who() == nullptr || !entry || entry->closing) return;
  if (active_) revoke_consumers();
  connection_.state_machine().on_permissions_changed();
}

bool broker_session::is_evicted_by(const broker::eviction& who) const {
  if (who.spares_external && !involves_local_user(external_.get())) return false;
  return is_open_ && (!who.vhost || *who.vhost == vhost_->name()) && (!who.user || *who.user == user_);
}

// --- channels -----------------------------------------------------------------------------------------------------

session_channel& broker_session::channel() {
  auto& own = active().own_channel;
  if (!own) [[unlikely]] {
    own = std::make_unique<session_channel>();
    open_channel(*own);
  }
  return *own;
}

void broker_session::open_channel(session_channel& c) {
  active().traffic.open(c);
  // The ids of connections begin again after a restart, while messages with their stamps may still wait.
  c.sender = sender_named(std::to_string(connection_.id().value << 16U | c.incarnation),
                          std::to_string(node_.now()));
  active_->channels.push_back(&c);
}

void broker_session::close_channel(session_channel& c, std::string_view why) {
  auto& a = active();
  if (std::ranges::find(a.channels, &c) == a.channels.end()) return;
  send_gathered();
  for (const auto& h : c.holders) {
    if (h.in_use && h.consuming && !h.takes_replies()) announce_departure(c, h, why);
  }
  if (a.is_told_blocked || a.awaits_grantable) excuse_deliveries();
  abandon_commits(c);
  if (c.published.last() != 0) node_.figures.publishers.fetch_sub(1, std::memory_order_relaxed);
  if (c.replies) stop_replies(c);
  a.traffic.close(c);
  // Another commit may wait for the capacity that this channel has used.
  for (const auto& other : a.commits) schedule_commit(*other);
  c.rejections.clear();
  c.reported = c.confirm_base = 0;
  std::erase(a.channels, &c);
}

void broker_session::excuse_deliveries() {
  if (!active_) return;
  for (auto* c : active_->channels) c->delivered.excuse();
}

void broker_session::note_refusal(const refusal& why) {
  if (why.is_unavailable || why.why == refusal::kind::resource_error ||
      why.why == refusal::kind::internal_error)
    excuse_deliveries();
}

void broker_session::blame_prefetched() {
  if (!active_) return;
  for (auto* c : active_->channels) c->blames_prefetched = true;
}

// --- events -------------------------------------------------------------------------------------------------------

bool broker_session::may_read() const noexcept {
  return !is_open_ || !active_ || (!active_->traffic.is_full() && !active_->alarm_blocks);
}

bool broker_session::finish_event(bool yielded) {
  if (queueless_deliveries_ != 0) flush_queueless_deliveries();
  if (!is_open_ || !active_) return false;
  auto& a = *active_;
  bool reports = a.has_unreported;
  while (std::exchange(a.has_unreported, false)) {
    for (std::size_t i = 0; i < a.channels.size(); ++i) report_settled(*a.channels[i]);
  }
  a.traffic.count_in_flight();
  if (a.awaits_grantable || !a.scheduled_grants.empty()) reports = finish_credit() || reports;
  if (!yielded || a.traffic.is_worth_sending()) send_gathered();
  return reports;
}

void broker_session::send_gathered() {
  if (!active_) return;
  auto& a = *active_;
  if (const auto count = a.path.flush())
    connection_.served().publishes->inc(static_cast<std::int64_t>(count));
  if (a.traffic.needs_actor()) [[unlikely]]
    a.traffic.set_actor(connection_.self());
  a.traffic.send();
}

// --- the end ------------------------------------------------------------------------------------------------------

void broker_session::end(std::string_view why) {
  if (!is_open_) return;
  if (queueless_deliveries_ != 0) flush_queueless_deliveries();
  if (active_) {
    while (!active_->channels.empty()) close_channel(*active_->channels.back(), why);
    count_held(-static_cast<std::int64_t>(active_->transactions_size));
    active_->handlers.clear();
    active_->withheld = {};
  }
  is_open_ = false;
  connection_.server().counts.leave(vhost_->name(), account());
  --connection_.served().session_count;
  delete_exclusive_queues(0);
  announce_connection("connection.closed");
}

void broker_session::drop_gathered() noexcept {
  if (!active_) return;
  active_->traffic.drop_gathered();
  active_->path.discard();
}

void broker_session::abandon(std::string_view why) {
  // Each step runs even if an earlier one fails in the same way as the connection did.
  const auto attempt = [this](const std::function<void()>& step) {
    drop_gathered();
    connection_.attempt(step);
  };
  if (active_) {
    for (auto* c : std::vector{active_->channels}) attempt([&] { close_channel(*c, why); });
    active_->channels.clear();
    active_->commits.clear();
    has_commits_ = false;
    active_->traffic.leave_budget();
  }
  attempt([&] { end(why); });
}

}  // namespace posthorn::gateway
