// What a protocol implements to run on the shared server: a factory, and a state machine for each connection.
//
// Threads   The connection calls its `protocol` on its I/O thread, within an *event*. After each event it sends what was
//           gathered for queues, writes the output and retries stalled input. An exception closes only that connection.
#pragma once

#include "broker/messages.hpp"
#include "gateway/core/client_report.hpp"
#include "gateway/core/first_octets.hpp"

#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn::gateway {

class connection;
class transaction;
struct channel_holder;
struct io_worker;
struct server_context;
struct session_channel;

using bytes = std::span<const std::byte>;

enum class end_cause : std::uint8_t {
  closed,    // The protocol called `connection::close` of its own accord.
  lost,      // The socket was closed or broke, or the client did not log in within the limits.
  forced,    // An operator closed it, its user or virtual host was deleted, or the node is drained.
  shutdown,  // The node is stopping.
  failure,   // An exception was thrown, so the protocol's state may be inconsistent.
  expired,   // The client's token has expired.
};

// Why a consumer ended without `broker_session::cancel`.
enum class consumer_end : std::uint8_t { queue_gone, timed_out, permission_revoked, browsed_all };

// The state machine of one connection. It is destroyed with the connection, never during one of its own calls.
class protocol {
public:
  protocol() = default;
  virtual ~protocol() = default;
  protocol(const protocol&) = delete;
  protocol& operator=(const protocol&) = delete;

  // --- called by the connection ---

  // Handles the complete frames in `input`, which may be empty, and returns how many bytes it consumed. The rest is offered
  // again, so the protocol must reject a frame that is too large. Between frames it asks `connection::should_pause`.
  virtual std::size_t on_input(bytes input) = 0;
  // Returns how many bytes the incomplete frame lacks, or 0 if that is unknown. This saves copying the next chunk.
  [[nodiscard]] virtual std::size_t missing_size(bytes /*partial*/) const noexcept { return 0; }
  // The time given to `connection::set_timer` has passed.
  virtual void on_timer() {}
  // Output that was congested or had to wait for the socket is now written.
  virtual void on_drained() {}
  // The node ends the connection (`forced`, `shutdown`, `failure` or `expired`). The protocol writes its last words and calls
  // `connection::close`.
  virtual void on_close_request(end_cause cause, const std::string& reason) = 0;
  // Returns how much of the output of an event that threw consists of complete frames. The rest is dropped.
  [[nodiscard]] virtual std::size_t complete_size(bytes /*output*/) const noexcept { return 0; }
  // The last call, made exactly once for every kind of end. An open session can still publish and answer, but no callback
  // follows. At shutdown, this may run on the stopping thread after the I/O threads were joined.
  virtual void on_end(end_cause /*cause*/, const std::string& /*reason*/) {}
  // The session's callbacks have returned, so the protocol may end the session or destroy channels.
  virtual void after_callbacks() {}
  // While this is true, the end of the client's input does not end the connection. It is asked again after each event.
  [[nodiscard]] virtual bool has_unplaced_messages() const noexcept { return false; }
  // Adds what only the protocol knows, such as the heartbeat. The core has filled in the rest.
  virtual void describe(client_report& /*report*/) const {}

  // --- called by the broker session ---

  // The session frees the memory of those that exceed `transactions.timeout`.
  [[nodiscard]] virtual std::vector<transaction*> open_transactions() { return {}; }
  // Encodes a delivery, which is already counted and traced. Unless the consumer has `no_ack`, the protocol passes `tag` to
  // `broker_session::answer`, now or later. It must not add consumers or close the channel here.
  virtual void on_delivery(session_channel& channel, const channel_holder& consumer, const delivery& what,
                           std::uint64_t tag) = 0;
  // All publishes of the channel up to number `last` are settled. `rejected` lists, in order, those since the previous call
  // that a queue rejected. The others are safe.
  virtual void on_settled(session_channel& channel, std::uint64_t last,
                          std::span<const std::uint64_t> rejected) = 0;
  // A publish that was forwarded as `mandatory` reached no queue.
  virtual void on_returned(session_channel& /*channel*/, const envelope& /*message*/) {}
  // The consumer gets no more deliveries. Those that it holds can still be answered.
  virtual void on_consumer_ended(session_channel& channel, const channel_holder& consumer,
                                 consumer_end why) = 0;
  // Responds to the consumer's latest `grant`, if that drains or wants a report. `available` messages wait in the
  // queue. After a drain, the consumer has got all that its credit allowed, and has no credit left.
  virtual void on_credit_report(session_channel& /*channel*/, const channel_holder& /*consumer*/,
                                std::uint64_t /*available*/, bool /*is_drained*/) {}
  // A consumer that uses credit has joined a queue with a single active consumer, or its role there has changed.
  virtual void on_consumer_active(session_channel& /*channel*/, const channel_holder& /*consumer*/,
                                  bool /*is_active*/) {}
  // `broker_session::grantable` has returned 0, and would now return more.
  virtual void on_grantable() {}
  // Deliveries that were not acknowledged in time were requeued. For a consumer, `on_consumer_ended` follows.
  virtual void on_ack_timeout(session_channel& /*channel*/, const channel_holder& /*holder*/) {}
  // `broker_session::permissions` has been read again, and may differ.
  virtual void on_permissions_changed() {}
  // An alarm or a quota blocks the client's publishes, or no longer does.
  virtual void on_blocked(std::string_view /*reason*/) {}
  virtual void on_unblocked() {}
  // A reply to a request that the protocol posted with a token of its own, which must be below 2^61.
  virtual void on_reply(reply& /*message*/) {}
};

struct protocol_traits {
  std::string name;                         // For metrics and the section of the settings: "mqtt".
  std::string title;                        // For people: "MQTT".
  spoken detected_as = spoken::unknown;     // On the shared port.
  std::vector<std::string> subprotocols{};  // Of WebSocket, the preferred one first.
  // Connections keep their buffers between events. Otherwise they borrow the I/O thread's, and an idle one has none.
  bool keeps_buffers = false;
  bool is_binary_only = false;  // A WebSocket text frame closes the connection.
  bool serves_token_http =
      false;  // Its own ports pass other HTTP requests to `server_settings::on_token_http`.
};

// One protocol of a server, and what its connections share.
class protocol_gateway {
public:
  protocol_gateway() = default;
  virtual ~protocol_gateway() = default;
  protocol_gateway(const protocol_gateway&) = delete;
  protocol_gateway& operator=(const protocol_gateway&) = delete;

  [[nodiscard]] virtual protocol_traits traits() const = 0;
  // Called before the I/O threads run, also if the protocol has no listener. The arguments are valid until `stop` returns.
  // An error keeps the server from starting, and `stop` is then not called.
  virtual result<void> start(server_context& /*server*/, std::span<io_worker* const> /*workers*/) {
    return {};
  }
  // Called when the server has started, and when it begins to stop.
  virtual void on_started(server_context& /*server*/) {}
  virtual void begin_stop() {}
  // Called after the I/O threads were joined and all connections have ended, and before the workers are destroyed.
  virtual void stop() {}
  // Called on the connection's I/O thread. The connection owns the result.
  [[nodiscard]] virtual std::unique_ptr<protocol> make_protocol(connection& client) = 0;
};

}  // namespace posthorn::gateway
