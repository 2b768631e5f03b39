#include "gateway/links/link_runner.hpp"

#include "access/directory_admin.hpp"
#include "actors/supervisor.hpp"
#include "base/exception_text.hpp"
#include "broker/queues/vhost.hpp"
#include "broker/queues/working_port.hpp"
#include "gateway/links/link_socket.hpp"

#include <caf/event_based_actor.hpp>

namespace posthorn::gateway {
namespace {

// A deleted link may use its destination for the first time span, and its source for the second.
constexpr std::int64_t finish_time_max = 5000, clean_up_time_max = 60'000;

std::string hexadecimal_id(std::uint64_t id) {
  std::string out(16, '0');
  for (auto digit = out.rbegin(); id != 0; id >>= 4U) *digit++ = "0123456789abcdef"[id & 15U];
  return out;
}

link_end_report report_of_end(const shovel_end& end, const link_uri& uri) {
  return {uri.shown(), end.protocol, uri.vhost,        uri.is_local(),
          end.queue,   end.exchange, end.exchange_key, end.address};
}

// The broker's text is RabbitMQ's, which names no setting.
std::string with_size_advice(const std::string& reason) {
  if (reason.find("larger than configured max size") == std::string::npos) return reason;
  return reason + "; raise the destination's amqp.message_size_max (max_message_size in RabbitMQ)";
}

}  // namespace

link_runner::link_runner(link_context& shared, link_spec spec)
    : shared_{shared},
      node_{shared.server.node.context()},
      spec_{std::move(spec)},
      vhost_{shared.server.node.find_vhost(spec_.vhost)},
      actor_name_{path_part(spec_.route.options.name) + '-' + hexadecimal_id(spec_.id)},
      report_{.kind = spec_.kind,
              .vhost = spec_.vhost,
              .name = spec_.route.options.name,
              .id = hexadecimal_id(spec_.id),
              .path = "/links/" + actor_name_,
              .since = node_.clock.date()},
      quick_retries_{uri_count() - 1} {
  report_.source = report_of_end(spec_.route.source, spec_.route.source.uris.front());
  report_.destination = report_of_end(spec_.route.destination, spec_.route.destination.uris.front());
  join_tree();
}

link_runner::~link_runner() {
  disconnect();
  node_.problems.end(problem_kind::link, report_.path);
  shared_.tree->remove(actor_name_);
}

void link_runner::join_tree() {
  child_definition child;
  child.spec.name = actor_name_;
  child.spec.budget = node_context::restart_limit;
  child.kind = "link";
  child.start = [&system = node_.system, starts = actor_starts_] {
    ++*starts;
    return system.spawn([]() -> caf::behavior { return {[](caf::tick_atom) {}}; });
  };
  shared_.tree->add(std::move(child));
}

void link_runner::tick() {
  if (has_ended_) return;
  const auto now = node_.now();
  if (const auto starts = actor_starts_->load(); starts > known_starts_) {
    known_starts_ = starts;
    disconnect();
    set_state(link_state::starting);
    connect_at_ = 0;
  }
  const auto& lifetime = spec_.route.delete_after_duration;
  const bool is_expired =
      lifetime && (node_.clock.date() - spec_.route.options.created_at) / 1000 >= lifetime->count();
  if ((is_complete_ || is_expired) && !is_retiring()) delete_parameter();
  if (is_retiring() && now - retired_at_ > (goal_ == link_goal::finish ? finish_time_max : clean_up_time_max))
    on_failure(report_.last_error.empty() ? "it timed out" : report_.last_error);
  run([&] {
    const bool is_connected = session_ && !session_->needs_destination();
    if (!is_connected && !is_complete_ && !has_ended_ && now >= connect_at_) connect();
  });
  update_report();
}

void link_runner::retire(bool is_replaced) {
  if (is_retiring()) return;
  if (is_replaced && spec_.deletes_upstream_queue()) {
    spec_.upstream.keeps_resources = true;
    node_.log(node_context::severity::warning,
              spec_.title() + " uses another upstream queue now: move the messages of '" +
                  spec_.source_queue(spec_.route.source.uris.front()) +
                  "' with a shovel, and delete that queue");
  }
  goal_ = link_goal::finish;
  retired_at_ = node_.now();
  connect_at_ = 0;
  has_ended_ = is_complete_;
  node_.problems.end(problem_kind::link, report_.path);
  if (session_) session_->finish();
}

void link_runner::run(const std::function<void()>& work) {
  try {
    work();
    if (session_) step();
  } catch (const destination_failure& failure) {
    on_failure(with_size_advice(failure.what()), /*is_at_destination=*/true);
  } catch (const link_failure& failure) {
    on_failure(failure.what());
  } catch (...) {
    on_failure("an internal error: " + current_exception_text());
  }
}

void link_runner::connect() {
  const auto& route = spec_.route;
  const auto& from = route.source.uris[source_index_ % route.source.uris.size()];
  const auto& to = route.destination.uris[destination_index_ % route.destination.uris.size()];
  report_.source = report_of_end(route.source, from);
  report_.destination = report_of_end(route.destination, to);
  if (!vhost_) throw link_failure{"its virtual host was deleted"};
  connected_at_ = node_.now();
  forwarded_at_connect_ = session_ ? session_->counts().forwarded : 0;
  if (session_)
    return session_->replace_destination(open_end(to, "destination", route.destination.address.has_value()));
  link_session::ends clients{open_end(from, "source", route.source.address.has_value()), nullptr, nullptr};
  if (goal_ != link_goal::clean_up) {
    clients.destination = &open_end(to, "destination", route.destination.address.has_value());
    if (route.delete_after_count || route.deletes_after_queue_length)
      clients.counter = &dynamic_cast<link_client&>(open_end({.vhost = spec_.vhost}, "counter", false));
  }
  session_.emplace(spec_, clients, goal_, position_);
}

namespace {

// Without a user, a link logs in to a host as guest or anonymously. Both are trusted only on loopback.
bool is_guest_login(const link_uri& uri) {
  // A zero byte could hide the name in SASL PLAIN, but `parse_link_uri` accepts none.
  const bool names_guest = uri.user == "guest";
  if (uri.is_local()) return names_guest;
  return uri.skips_sasl || (!uri.is_external && (uri.is_anonymous || !uri.user || names_guest));
}

// A link without an owner belongs to the node.
bool is_administrator(const access_registry& access, const std::string& owner) {
  const auto who = access.users().find(owner);
  return owner.empty() || (who && who->may_administer());
}

}  // namespace

link_end& link_runner::open_end(const link_uri& uri, const char* role, bool is_amqp10) {
  auto used = uri;
  if (uri.is_local()) used.heartbeat = {};
  std::unique_ptr<link_end> client;
  if (is_amqp10) {
    client = std::make_unique<amqp10_end>(std::move(used), role, spec_);
  } else {
    auto made = std::make_unique<link_client>(std::move(used), role, spec_.connection_name());
    if (!spec_.route.destination.queue) {
      made->on_returned = [this](std::string_view exchange, std::string_view key) {
        node_.discards.note(discard_cause::link_unroutable, spec_.vhost, spec_.connection_name(),
                            route_detail(exchange, key));
      };
    }
    client = std::move(made);
  }
  auto& socket = *sockets_.emplace_back(
      std::make_shared<link_socket>(shared_.io, std::move(client), std::bind_front(&link_runner::run, this)));
  if (is_guest_login(uri) && !is_administrator(*shared_.server.node.access(), spec_.route.options.owner))
    socket.forbid_loopback();
  if (uri.is_local()) {
    const auto& owner = spec_.route.options.owner;
    std::optional<link_login> login;
    if (!uri.user)
      login = {owner.empty() ? std::string{directory_admin_name} : owner, spec_.fixed_queue(uri)};
    socket.connect_in_process([&](int other) {
      if (!shared_.server.serve_in_process(other, login, is_amqp10 ? "amqp10" : ""))
        socket.client().fail("this node does not serve its protocol");
    });
  } else {
    socket.connect();
  }
  return socket.client();
}

void link_runner::step() {
  constexpr std::size_t buffered_size_max = std::size_t{32} << 20;
  const auto now = node_.now();
  const auto local = vhost_->snapshot();
  session_->step({now, node_.clock.date(), *local, wants_messages(*local)});
  if (session_->is_done()) {
    disconnect();
    (is_retiring() ? has_ended_ : is_complete_) = true;
    return;
  }
  for (const auto& socket : sockets_)
    socket->step(now, socket != sockets_.front() || session_->counts().buffered_size < buffered_size_max);
}

bool link_runner::wants_messages(const topology& local) const {
  if (spec_.kind != link_kind::federated_queue) return true;
  const auto* const queue = local.find_queue(spec_.local_name());
  if (queue == nullptr || !(*queue)->port) return false;
  const working_port port{**queue};
  if (port->is_proxy()) return false;
  if (!port->is_federated.exchange(true)) port->post(answer_held{});
  return port->is_starved;
}

void link_runner::disconnect() {
  if (session_) {
    report_.returned += session_->held_count();
    session_->close();
    position_ = session_->position();
    earlier_forwarded_ += session_->counts().forwarded;
  }
  for (const auto& socket : sockets_) socket->close();
  session_.reset();
  sockets_.clear();
  failed_destination_.reset();
}

// Returns false, and changes nothing, if the source has to be disconnected too.
bool link_runner::disconnect_destination() {
  if (!session_ || spec_.route.options.reconnect_delay.count() == 0) return false;
  const bool was_holding = session_->is_holding();
  if (!session_->hold()) return false;
  const auto failed = std::find_if(sockets_.begin(), sockets_.end(),
                                   [this](const auto& each) { return !session_->uses(each->client()); });
  if (failed == sockets_.end()) return true;
  (*failed)->close();
  if (!was_holding) failed_destination_ = *failed;
  sockets_.erase(failed);
  return true;
}

// A link that was working tries all of its URIs at once, because a node at either end may have failed over.
void link_runner::on_failure(const std::string& reason, bool is_at_destination) {
  constexpr std::int64_t working_time_min = 1000, clean_up_delay = 2000;
  const auto now = node_.now();
  if (session_ && (session_->counts().forwarded != forwarded_at_connect_ ||
                   (session_->has_started() && now - connected_at_ >= working_time_min)))
    quick_retries_ = uri_count();
  ++(is_at_destination ? destination_index_ : source_index_);
  if (!is_at_destination || !disconnect_destination()) disconnect();
  ++report_.failures;
  set_state(link_state::down, reason);
  const auto delay = std::chrono::milliseconds{spec_.route.options.reconnect_delay}.count();
  if (is_retiring()) {
    connect_at_ = std::exchange(goal_, link_goal::clean_up) == link_goal::finish ? 0 : now + clean_up_delay;
    has_ended_ = now - retired_at_ > clean_up_time_max;
    if (has_ended_)
      node_.log(node_context::severity::warning,
                spec_.title() + " was deleted, and could not clean up at its source: " + reason);
  } else if (delay == 0) {
    connect_at_ = INT64_MAX;
  } else if (quick_retries_ != 0) {
    --quick_retries_;
  } else {
    connect_at_ = now + delay;
  }
}

// The request is repeated until the service sees the deletion.
void link_runner::delete_parameter() {
  constexpr std::int64_t retry_delay = 5000;
  if (node_.now() < delete_at_) return;
  delete_at_ = node_.now() + retry_delay;
  node_.log(node_context::severity::info, spec_.title() + " has reached src-delete-after, and is deleted");
  shared_.server.node.administrate(
      put_parameter{spec_.vhost, std::string{shovel_component}, spec_.route.options.name, std::nullopt});
}

// A source queue on this node shows its backlog also while the link is down.
std::optional<std::uint64_t> link_runner::local_backlog() const {
  const auto& from = report_.source;
  if (!from.is_local || !from.queue || !vhost_ || from.vhost != spec_.vhost) return std::nullopt;
  const auto where = vhost_->snapshot();
  const auto* const queue = where->find_queue(*from.queue);
  if (queue == nullptr || !(*queue)->port) return std::nullopt;
  const working_port port{**queue};
  return port->is_proxy() || port->stream ? std::nullopt : std::optional{port->ready + port->held};
}

void link_runner::update_report() {
  // A full queue whose consumers are working is no problem. Neither is a link up that fails at its first message.
  constexpr std::int64_t settling_time = 500, sample_interval = 1000;
  const auto now = node_.now();
  const auto counts = session_ ? session_->counts() : link_transfer::counters{};
  const auto obstacle = session_ ? session_->obstacle() : "";
  const auto forwarded = earlier_forwarded_ + counts.forwarded;
  if (std::exchange(report_.forwarded, forwarded) != forwarded || obstacle.empty()) unblocked_at_ = now;
  report_.pending = counts.pending;
  if (now - sampled_at_ >= sample_interval) {
    const auto count = forwarded - std::exchange(sampled_count_, forwarded);
    report_.rate =
        static_cast<double>(count) * 1000 / static_cast<double>(now - std::exchange(sampled_at_, now));
  }
  const bool has_started = session_ && session_->has_started();
  const auto ready = has_started ? session_->ready_at_source() : local_backlog();
  report_.lag = ready ? std::optional{*ready + (has_started ? counts.pending : 0)} : std::nullopt;
  if (!session_) return;
  if (now - unblocked_at_ >= settling_time) return set_state(link_state::blocked, obstacle);
  if (!session_->has_started()) return;
  report_.is_exactly_once = session_->is_exactly_once();
  report_.remaining = session_->remaining();
  if (report_.state != link_state::down || counts.forwarded != forwarded_at_connect_ ||
      now - connected_at_ >= settling_time)
    set_state(link_state::running);
}

// A repeated reason is logged once.
void link_runner::set_state(link_state state, const std::string& reason) {
  const auto date = node_.clock.date();
  const bool is_new = std::exchange(report_.state, state) != state;
  if (is_new) report_.since = date;
  if (reason.empty()) {
    if (!is_new || is_retiring()) return;
    node_.problems.end(problem_kind::link, report_.path);
    if (state == link_state::running) node_.log(node_context::severity::info, spec_.title() + " is running");
    return;
  }
  report_.last_error_at = date;
  if (!is_new && report_.last_error == reason) return;
  report_.last_error = reason;
  if (is_retiring()) return;
  const auto text = spec_.title() + (state == link_state::down ? " is down: " : " is blocked: ") + reason;
  node_.problems.begin(problem_kind::link, report_.path, text, date);  // [link 9]
  node_.log(node_context::severity::warning, text);
}

}  // namespace posthorn::gateway
