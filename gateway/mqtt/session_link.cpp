#include "gateway/mqtt/session_link.hpp"

#include "broker/queues/vhost.hpp"
#include "gateway/mqtt/addresses.hpp"
#include "gateway/mqtt/hub.hpp"

namespace posthorn::mqtt {

session_link::session_link(hub_thread& thread, gateway::connection& connection, std::uint64_t epoch,
                           std::function<void(state_response&)> on_response, std::uint64_t vhost_identity)
    : thread_{thread},
      connection_{connection.weak_from_this()},
      on_response_{std::move(on_response)},
      next_{.vhost = connection.session().vhost()->name(),
            .client = connection.session().client_id(),
            .epoch = epoch,
            .vhost_identity = vhost_identity} {}

void session_link::add(operation step) {
  waiting_size_ += sizeof step + (step.message.envelope ? step.message.envelope->footprint() : 0);
  next_.operations.push_back(std::move(step));
  when_committed(nullptr);
}

void session_link::when_committed(std::function<void()> then) {
  if (then) callbacks_.push_back(std::move(then));
  is_due_ = true;
  if (!std::exchange(is_busy_, true)) thread_.mailbox->post([self = shared_from_this()] { self->send(); });
}

void session_link::send() {
  is_busy_ = std::exchange(is_due_, false);
  if (!is_busy_) return;
  ++next_.number;
  const auto on_answered = [self = shared_from_this(),
                            callbacks = std::exchange(callbacks_, {})](state_response& response) {
    if (!response.session.outbound.empty())
      self->next_.known_serial = response.session.outbound.back().serial;
    const auto connection = self->connection_.lock();
    if (connection) {
      connection->run([&] {
        self->on_response_(response);
        for (const auto& then : callbacks) {
          if (!response.is_refused && !connection->is_closing()) then();
        }
      });
    }
    if (response.is_refused) return;
    self->send();
    // Input may have been stalled by `waiting_size`.
    if (connection && connection->is_stalled()) connection->run([] {});
  };
  thread_.calls.call(actor_name(actor_role::session, next_.vhost, next_.client), next_, weak_from_this(),
                     on_answered);
  next_.operations = std::vector<operation>{};
  waiting_size_ = 0;
}

}  // namespace posthorn::mqtt
