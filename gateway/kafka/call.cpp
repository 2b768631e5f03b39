#include "gateway/kafka/call.hpp"

#include "broker/telemetry/connection_failures.hpp"
#include "gateway/kafka/hub.hpp"

namespace posthorn::kafka {

void call_handle::post(std::function<void()> work) const {
  mailbox->post([weak = target, work = std::move(work)] {
    if (const auto alive = weak.lock()) alive->run(work);
  });
}

call::call(hub& shared, gateway::io_worker& worker, call_owner& owner, gateway::connection* client,
           request_header header, call_origin origin)
    : hub_{shared},
      worker_{worker},
      owner_{owner},
      client_{client},
      header_{std::move(header)},
      origin_{std::move(origin)} {}

call::~call() = default;

broker& call::node() const noexcept { return hub_.server.node; }

const settings& call::config() const noexcept { return hub_.config; }

const topology& call::snapshot() {
  if (!snapshot_) {
    is_current_ = lease_of(hub_.node.schema) == lease_state::held;
    snapshot_ = vhost().snapshot();
  }
  return *snapshot_;
}

bool call::is_current() {
  (void)snapshot();
  return is_current_;
}

bool call::may(permission which, std::string_view topic) {
  if (origin_.granted) return origin_.granted->allows(which, topic);
  if (!permissions_) permissions_ = node().access()->users().permissions(user(), vhost().name());
  return permissions_->allows(which, topic);
}

bool call::may_describe(std::string_view topic) {
  return may(permission::read, topic) || may(permission::write, topic) || may(permission::configure, topic);
}

bool call::may_use_group(std::string_view group) {
  return may(permission::read, "group:" + std::string{group});
}

void call::run(const std::function<void()>& work) {
  if (is_finished_) return;
  if (client_ != nullptr) {
    client_->shared_from_this()->run(work);
  } else {
    try {
      work();
    } catch (...) {
      report_connection_failure(hub_.node, "a forwarded Kafka request", current_exception_text());
      finish();
    }
  }
  snapshot_.reset();
  permissions_.reset();
}

void call::after(std::chrono::milliseconds delay, std::function<void()> work) {
  if (is_finished_) return;
  const auto timer = timers_.emplace(timers_.end(), worker_.io, delay);
  timer->async_wait([timer, weak = weak_from_this(), work = std::move(work)](const auto&) {
    const auto alive = weak.lock();
    if (!alive) return;
    alive->timers_.erase(timer);
    alive->run(work);
  });
}

void call::change_topology(gateway::topology_command command, std::function<void(const refusal*)> then) {
  expects(client_ != nullptr, "only the node of the client changes the topology");
  const auto on_reply = [weak = weak_from_this(), then = std::move(then)](reply& response) {
    if (const auto alive = weak.lock()) alive->run([&] { then(std::get_if<refusal>(&response.what)); });
  };
  const auto no = client_->session().request(std::move(command), on_reply, gateway::checked::no);
  expects(!no, "an unchecked command is always sent");
}

void call::write_response(const std::function<void(wire&)>& body) {
  if (is_finished_ || (client_ != nullptr && client_->is_closing())) return;
  auto& buffer = owner_.buffer_for(*this);
  const auto start = begin_frame(buffer);
  auto out = wire::writer(buffer);
  transfer_response_header(out, header_);
  body(out);
  end_frame(buffer, start);
  if (client_ != nullptr)
    hub_.metrics.count_response(*header_.api, frame_prefix_size + buffer.size() - start, out.codes());
  finish();
}

void call::finish() {
  if (!std::exchange(is_finished_, true)) owner_.on_response(*this);
}

}  // namespace posthorn::kafka
