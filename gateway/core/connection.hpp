// One client's connection, whatever its protocol: the socket, the events, and the actor by which queues reach it.
//
// Owns      the socket, the protocol's state machine, the broker session, and a `caf::actor_companion` once one is needed.
// Threads   its I/O thread. Other threads use a `connection_handle`.
// Turns     A connection gives the thread to others when its time is over (time_slice.hpp), and continues after them.
// Failure   An exception in an event closes this connection alone.
// Limits    The socket is not read while input is stalled, output is congested or too many publishes are unsettled. Until
//           the session is open, a client has `handshake_timeout` and 64 KiB, and is not read while output waits.
#pragma once

#include "base/exception_text.hpp"
#include "gateway/core/broker_session.hpp"
#include "gateway/core/client_socket.hpp"
#include "gateway/core/protocol.hpp"
#include "gateway/core/server_context.hpp"
#include "net/http/authorization.hpp"

#include <chrono>
#include <functional>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

namespace posthorn::gateway {

// The most input that is buffered for a client without a login.
inline constexpr std::size_t size_before_login_max = std::size_t{64} << 10;

// A client whose protocol is known.
struct accepted_client {
  net::transport line;
  client_address from;
  served_protocol* speaks = nullptr;
  std::string first;                               // Input that was already read.
  std::chrono::steady_clock::time_point deadline;  // The session has to be open by then.
  std::string upgrade_response{};                  // Empty unless it is a WebSocket.
  std::optional<http::credentials> credentials{};  // Those of the upgrade request.
  std::optional<link_login> link{};
  std::uint16_t endpoint_index = 0;
};

// Reaches a connection from any thread, also after the connection or the server has ended.
struct connection_handle {
  std::weak_ptr<connection> target;
  std::shared_ptr<io_mailbox> mailbox;

  // Runs `work` later as an event of the connection, unless that has ended. So `work` may capture the protocol's `this`.
  void post(std::function<void()> work) const;
};

class connection : public std::enable_shared_from_this<connection> {
public:
  // `on_gone` is called once, on the I/O thread, when the connection has ended.
  connection(server_context& server, io_worker& worker, accepted_client& client,
             std::function<void(connection&)> on_gone);
  ~connection();

  // --- facts ---

  [[nodiscard]] connection_id id() const noexcept { return id_; }
  [[nodiscard]] server_context& server() const noexcept { return server_; }
  [[nodiscard]] io_worker& worker() const noexcept { return worker_; }
  [[nodiscard]] served_protocol& served() const noexcept { return served_; }
  [[nodiscard]] broker_session& session() noexcept { return session_; }
  [[nodiscard]] protocol& state_machine() const noexcept { return *protocol_; }
  [[nodiscard]] client_socket& socket() noexcept { return socket_; }
  [[nodiscard]] const std::string& peer() const noexcept { return peer_; }  // address and port
  // False for a WebSocket that a page of another machine has opened, or that a proxy has forwarded.
  [[nodiscard]] bool is_from_loopback() const noexcept { return from_loopback_; }
  // Returns why every login on this connection is refused, or `otherwise` if the credentials decide.
  [[nodiscard]] std::string login_refusal(std::string_view otherwise = {}) const;
  [[nodiscard]] bool is_websocket() const noexcept { return socket_.is_websocket(); }
  [[nodiscard]] std::uint16_t local_port() const { return socket_.line().local_endpoint().port(); }
  // The index in `protocol_entry::endpoints` of the listener that accepted the client; 0 for other listeners.
  [[nodiscard]] std::size_t endpoint_index() const noexcept { return endpoint_index_; }
  // The user that the client's verified certificate names, or a chosen part of it. Empty without a certificate.
  [[nodiscard]] std::string certificate_user() const { return socket_.line().user(); }
  [[nodiscard]] std::string certificate_name(net::tls_login part) const {
    return socket_.line().certificate_name(part);
  }
  // The basic credentials of the WebSocket upgrade. Null if there were none, and once the session is open.
  [[nodiscard]] const http::credentials* http_credentials() const noexcept { return credentials_.get(); }
  // Null unless this is the local end of a link.
  [[nodiscard]] const link_login* link() const noexcept { return link_.get(); }
  // The address for messages from queues. The first call creates the actor, which takes about 3 KB.
  [[nodiscard]] const connection_actor& self();
  void log(node_context::severity level, const std::string& text) const;

  // --- input ---

  // Call this after each frame of `on_input`, and return if it is true: the input is stalled, the connection is closing, or
  // its turn is over.
  [[nodiscard]] bool should_pause() {
    if (stalled_ || is_closing()) return true;
    worker_.turn.spend(1);
    return yielded_ = worker_.turn.is_over();
  }
  // Call this in `on_input` to stop reading. The unconsumed input is offered again after every later event, such as a
  // callback, a settlement or `run`. A protocol that still has to wait then stalls again.
  void stall() noexcept { stalled_ = true; }
  [[nodiscard]] bool is_stalled() const noexcept { return stalled_; }
  // The node does not read the socket now, so the client's silence means nothing.
  [[nodiscard]] bool is_reading_suspended() const noexcept;
  // A protocol compares these between two timer calls to detect silence.
  [[nodiscard]] std::uint64_t bytes_received() const noexcept { return socket_.counted().bytes_received; }
  [[nodiscard]] std::uint64_t bytes_sent() const noexcept { return socket_.counted().bytes_sent; }

  // --- output ---

  // The protocol appends to this during an event. It may still hold earlier output.
  [[nodiscard]] std::string& out() noexcept { return socket_.out(); }
  // Makes one WebSocket message of what was appended since the last call; does nothing on plain TCP. Without this call, the
  // output of an event becomes one binary message.
  void end_message(bool is_text) { socket_.end_message(is_text); }
  // At least 1 MiB of output waits. `protocol::on_drained` follows when it is written.
  [[nodiscard]] bool is_congested() const noexcept { return socket_.is_congested(); }
  // The socket's buffer is full. `protocol::on_drained` follows, too.
  [[nodiscard]] bool is_write_blocked() const noexcept { return socket_.is_writing(); }
  // Writes now, instead of after the event. The connection ends at once if the socket is broken.
  void flush();

  // --- events ---

  // Runs `work` now as an event, unless the connection is closing. The caller is on the I/O thread and holds a shared_ptr.
  // It may be inside an event of this or another connection. `protocol::on_end` may be called before this returns.
  template <class Work>
  void run(Work&& work) {
    if (is_closing()) return;
    if (is_in_event_) return std::forward<Work>(work)();
    guarded([&] {
      std::forward<Work>(work)();
      resume();
    });
  }
  [[nodiscard]] connection_handle handle() { return {weak_from_this(), worker_.mailbox}; }
  // Runs `work` as an event after `delay`, unless the connection has ended.
  void call_after(std::chrono::nanoseconds delay, std::function<void()> work);
  // Calls `protocol::on_timer` once. It replaces the previous timer, and the deadline for the login.
  void set_timer(std::chrono::milliseconds delay);
  void cancel_timer();

  // --- the end ---

  // Ends the connection when the current event returns. The client can still read all output. `reason` is for the log.
  void close(std::string reason);
  // The same for a client that broke the protocol: it also logs a warning and counts the error.
  void close_for_error(const std::string& reason);
  // Ends the connection before it returns. Do not call it from a callback of the session.
  void end(end_cause cause, const std::string& reason, bool with_last_words);
  // Runs a step of cleaning up after an exception, and only logs a further one.
  void attempt(const std::function<void()>& step) const;
  // `close` was called, or the connection has ended.
  [[nodiscard]] bool is_closing() const noexcept { return phase_ != phase::open; }
  [[nodiscard]] bool is_gone() const noexcept { return phase_ == phase::gone; }
  // The actor was killed, so no reply arrives any more.
  [[nodiscard]] bool is_killed() const noexcept { return killed_; }

  // --- for the server and the session ---

  void start(accepted_client& client);
  void on_session_opened();
  void request_close(end_cause cause, const std::string& reason);
  // The node stops. A connection that has an actor is told by its supervisor instead.
  void shut_down();
  // The I/O thread has ended: ends at once, on the thread that calls.
  void abandon();
  // Returns nothing unless the session is open.
  [[nodiscard]] std::optional<client_report> describe();

private:
  enum class phase : std::uint8_t { open, closing, ending, gone };
  struct actor_state;

  template <class Work>
  void guarded(Work&& work) {
    begin_event();
    try {
      std::forward<Work>(work)();
    } catch (...) {
      fail(current_exception_text());
    }
    end_event();
  }
  void begin_event() noexcept;
  void end_event() noexcept;
  // Completes an event: retries stalled input, then calls `send_and_read`.
  void resume();
  void send_and_read();
  // Closes the connection without relying on the state that the exception left behind.
  void fail(const std::string& what);
  // The socket is of no use any more: the connection ends in its turn among those of which that is true.
  void on_broken(std::string why);
  static void end_broken(io_worker& worker);

  void arm_read();
  void on_readable(const boost::system::error_code& failed);
  void on_chunk(std::span<std::byte> chunk);
  void consume_input(bytes chunk);
  void continue_input_later();
  void arm_timer(std::chrono::milliseconds delay);

  void start_actor();
  void enter_inbox(caf::mailbox_element_ptr element);
  void drain_inbox_soon();
  void drain_inbox();

  // fixed after start
  server_context& server_;
  io_worker& worker_;
  served_protocol& served_;
  const connection_id id_;
  const std::string peer_, via_;
  const std::int64_t connected_at_;  // milliseconds since 1970
  std::function<void(connection&)> on_gone_;
  const std::uint16_t endpoint_index_;
  const bool from_loopback_ : 1, needs_tls_ : 1;  // A further byte would exceed 1 KiB.

  phase phase_ = phase::open;
  end_cause cause_ = end_cause::closed;
  bool is_in_event_ = false;
  bool is_admitted_ = false;  // it has opened a virtual host
  bool stalled_ = false;      // input waits for an answer
  bool yielded_ = false;      // input waits for the other connections
  bool killed_ = false;       // the companion ended, and we did not end it
  bool awaits_login_ = true;  // the timer is the deadline for the login
  bool owes_drained_ = false;
  std::uint32_t timer_number_ = 0;  // A timer that has already expired cannot be cancelled, so it is ignored.
  std::string close_reason_;

  client_socket socket_;
  std::unique_ptr<http::credentials> credentials_;
  std::unique_ptr<const link_login> link_;
  std::unique_ptr<actor_state> actor_;  // null until `self` is called
  broker_session session_;
  std::unique_ptr<protocol> protocol_;

  // Bytes per second, between the last two reports that were a second apart; at first, since the start.
  struct {
    std::int64_t at = 0;  // milliseconds of the steady clock
    std::uint64_t bytes_received = 0, bytes_sent = 0;
    double received = 0, sent = 0;
  } looked_;
};

}  // namespace posthorn::gateway
