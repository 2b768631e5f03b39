// A connection's requests to its session's actor. Operations that arrive while a request is open share the next one.
//
// Ownership   it keeps itself alive until its last request is answered, so a will survives its connection.
// Threads     its connection's.
#pragma once

#include "gateway/core/connection.hpp"
#include "gateway/mqtt/completion.hpp"
#include "gateway/mqtt/session_state.hpp"

namespace posthorn::mqtt {

struct hub_thread;

class session_link : public std::enable_shared_from_this<session_link> {
public:
  // `on_response` and the callbacks of operations run as events of the connection, in this order, unless it is closing.
  session_link(hub_thread& thread, gateway::connection& connection, std::uint64_t epoch,
               std::function<void(state_response&)> on_response, std::uint64_t vhost_identity = 0);

  void add(operation step);
  // Calls `then` when all operations so far are committed, and the news have arrived. It may be null.
  void when_committed(std::function<void()> then);
  // The connection has ended. The link keeps the token until its last request is answered.
  void hold_until_idle(completion done) { held_ = std::move(done); }
  // The bytes of messages that wait for the next request.
  [[nodiscard]] std::size_t waiting_size() const noexcept { return waiting_size_; }

private:
  void send();

  hub_thread& thread_;
  const std::weak_ptr<gateway::connection> connection_;
  const std::function<void(state_response&)> on_response_;
  state_request next_;
  completion held_;
  std::vector<std::function<void()>> callbacks_;
  std::size_t waiting_size_ = 0;
  bool is_due_ = false, is_busy_ = false;
};

}  // namespace posthorn::mqtt
