// Sends the requests of one I/O thread to the actors of `amq.mqtt`, and repeats each until it has a response.
//
// A response is sent after the actor's commit, and is not stored, so a failover may lose it.
//
// Limits    each connection has a few calls. While `is_full`, no connection gets a session's actor.
// Threads   its I/O thread.
#pragma once

#include "durable/requests/call_table.hpp"
#include "gateway/core/server_context.hpp"
#include "gateway/mqtt/session_state.hpp"

#include <boost/asio/steady_timer.hpp>

namespace posthorn::mqtt {

class hub;

class actor_calls {
public:
  using handler = std::function<void(state_response&)>;

  actor_calls(hub& shared, std::shared_ptr<gateway::reply_addresses> addresses, gateway::io_worker& worker);

  // The call is dropped when `owner` expires. `then` runs outside of any connection's event.
  void call(std::string_view actor, const state_request& request, std::weak_ptr<void> owner, handler then);
  [[nodiscard]] bool is_full() const noexcept { return calls_.size() >= calls_max; }
  void stop();

private:
  static constexpr std::size_t calls_max = 100'000;

  struct open_call {
    envelope_ptr message;
    std::weak_ptr<void> owner;
    handler then;
  };

  void open_address();
  void send(std::uint64_t number, const open_call& one);
  void on_settled(const settled& message);
  void on_response(const envelope_ptr& message);
  void arm_timer();

  hub& hub_;
  const std::shared_ptr<gateway::reply_addresses> addresses_;
  const std::shared_ptr<gateway::io_mailbox> mailbox_;
  std::optional<boost::asio::steady_timer> timer_;
  bool is_armed_ = false;
  connection_id id_{};
  gateway::reply_consumer_ptr address_;  // null until the first call
  call_table<open_call> calls_;
  std::uint64_t last_call_ = 0, last_publish_ = 0;
};

}  // namespace posthorn::mqtt
