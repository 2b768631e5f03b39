// What the parts of one MQTT connection share.
//
// Threads   its connection's.
#pragma once

#include "broker/queues/vhost.hpp"
#include "gateway/mqtt/hub.hpp"
#include "gateway/mqtt/session_link.hpp"

namespace posthorn::mqtt {

// A client waits this long for other nodes before it goes on without their answer.
inline constexpr std::chrono::seconds peer_wait_max{2};
// A client whose input has waited this long for the session's state is disconnected.
inline constexpr std::chrono::seconds state_wait_max{15};

struct client_context {
  hub& shared;
  gateway::connection& connection;

  // fixed after CONNECT
  protocol_version version = protocol_version::v311;
  bool is_accepted = false;    // CONNACK has been sent
  bool is_persistent = false;  // The session has a queue, and its actor stores the QoS 2 state.
  std::uint16_t window = 1;    // unacknowledged messages to the client
  std::uint16_t alias_max = 0;
  std::uint32_t packet_max = packet_size_max;
  std::uint64_t epoch = 0;
  std::uint64_t vhost_identity = 0;
  std::shared_ptr<session_link> link{};  // null while nothing of the session is stored

  bool is_leaving = false;  // The client has sent DISCONNECT, and gets no more messages.
  // Input waits while this is set.
  std::unique_ptr<boost::asio::steady_timer> input_deadline{};

  // These are also fixed after CONNECT.
  bool is_bridge = false;
  std::string will_digest{};  // `digest_of_will`; empty without a retained will

  [[nodiscard]] gateway::broker_session& session() const noexcept { return connection.session(); }
  [[nodiscard]] hub_thread& thread() const { return shared.threads[connection.worker().index]; }
  [[nodiscard]] const std::string& vhost() const { return session().vhost()->name(); }
  [[nodiscard]] const std::string& id() const { return session().client_id(); }

  // Sends CONNACK or DISCONNECT with the code, and closes the connection.
  void fail(reason code, const std::string& text) const;
  // Does that if `why` is set, or the reply is a refusal. Returns true if it has failed.
  bool fail_if(const std::optional<refusal>& why) const;
  bool fail_if(const reply& answer) const;

  void count_drop(discard_cause cause, std::string_view topic) const {
    shared.dropped->inc();
    shared.node.discards.note(cause, vhost(), id(), topic);
  }

  void hold_input();
  void release_input() { input_deadline.reset(); }
  // Returns a token after whose last copy `then` runs as an event. With a `limit`, it runs by then at the latest.
  [[nodiscard]] completion after_all(std::function<void()> then,
                                     std::optional<std::chrono::seconds> limit = {}) const;
  // Calls an actor other than the session's. `then` runs as an event.
  void call(std::string_view actor, std::vector<operation> operations, actor_calls::handler then) const;
  // Returns the reason if the client may not publish to the topic.
  [[nodiscard]] std::optional<refusal> check_topic(std::string_view topic) const;
};

}  // namespace posthorn::mqtt
