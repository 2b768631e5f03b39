// One client's connection, from its protocol header to the end of its socket.
//
//                .----------------a refusal, or a close by either side---------------.
//                |                                                                   v
//            handshake --admit--> session --refuse, on_client_close, shutdown--> closing --> gone
//
//   Each phase is a type, and what it owns exists as long as the phase lasts. A phase is entered in one function: session in
//   `enter_session`, closing in `enter_closing`, gone in `end`. From everywhere, a lost socket, a missed heartbeat or a
//   handshake that takes too long leads to gone.
//   A phase that is over says how (`refuse`, `admit`, `on_client_close`, `on_failed_login`). The connection leaves it when
//   the phase's function has returned (`change_phase`), so that nothing is destroyed that is still at work.
//
// Owns      the socket (client_socket.hpp), the phase, and a `caf::actor_companion`, by which queues reach the connection, and
//           whose messages are handled on the I/O thread.
// Receives  deliver, settled, reply, consumer_cancelled from queues and the vhost; close_connection, alarm_changed from
//           the server
// Turns     A connection gives the thread to others when its time is over (time_slice.hpp), in the midst of its input or
//           of the messages of its actor; it sends what it has, and goes on after them. It reads no more meanwhile.
// Failure   An exception closes this connection alone, with 541 INTERNAL_ERROR. Every event of the I/O thread enters through
//           `guarded`.
// Limits    The socket is not read while a phase or the output says so: client_socket.hpp, session.hpp. Until a
//           virtual host is open, it is read 8 KiB at a time, and not at all while output waits.
#pragma once

#include "base/exception_text.hpp"
#include "gateway/amqp091/client_socket.hpp"
#include "gateway/amqp091/handshake.hpp"
#include "gateway/amqp091/server_context.hpp"
#include "gateway/amqp091/session.hpp"

#include <caf/actor_companion.hpp>

#include <chrono>
#include <exception>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

namespace posthorn::amqp091 {

// One side has closed the connection. Of the input, only the answer to a close matters.
struct closing {
  bool by_client = false;  // it has its answer, and closes the socket itself
  buffer withheld{};       // our close, which waits until the connection's exclusive queues are gone [amqp 6]
  request_token removal = 0;  // the vhost says so with this token
};

struct gone {};

class connection : public std::enable_shared_from_this<connection> {
public:
  // `on_gone` is called once, on the I/O thread, with the last that happens.
  connection(server_context& server, io_worker& worker, net::transport bytes, client_address from,
             std::function<void(connection&)> on_gone);
  ~connection();

  // `first` is what was read of it before. A virtual host has to be open at the deadline.
  void start(std::string_view first, std::chrono::steady_clock::time_point deadline);
  // The I/O thread has ended: ends at once, on the thread that calls.
  void abandon();
  // Publishers have to wait for this reason, or, if it is empty, no longer.
  void alarm(const std::string& reason);
  // Users or permissions may have changed. On the I/O thread.
  void follow_permissions();
  // Ends if it is among those who have to go. On the I/O thread.
  void evict(const broker::eviction& who);
  // Nothing, as long as no virtual host is open. On the I/O thread.
  [[nodiscard]] std::optional<client_report> describe();

  // --- what its phases may use ---

  [[nodiscard]] connection_id id() const noexcept { return id_; }
  [[nodiscard]] server_context& server() noexcept { return server_; }
  [[nodiscard]] io_worker& worker() noexcept { return worker_; }
  [[nodiscard]] client_socket& socket() noexcept { return socket_; }
  [[nodiscard]] const connection_actor& self() const noexcept { return self_; }
  [[nodiscard]] const std::string& peer() const noexcept { return peer_; }  // address and port
  [[nodiscard]] bool is_from_loopback() const noexcept { return from_loopback_; }
  void log(node_context::severity level, const std::string& text) const;
  template <class Method>
  void send(std::uint16_t number, const Method& m) {
    encode(number, m, socket_.out());
  }

  // The frame in hand, and all input behind it, waits for an answer, and is read again when one came.
  void stall() noexcept { stalled_ = true; }
  // Frames of the client may have this size from now on.
  void set_frame_max(std::uint32_t size) noexcept { frame_max_ = size; }
  void on_heartbeat(const frame& f);

  // How a phase ends. False, as the answer of a caller that goes on no more.
  bool refuse(reply_code code, std::string_view why, method_id about = {});
  void admit(admission who) { next_ = std::move(who); }
  void on_client_close() { next_ = closed_by_client{}; }
  // The client does not understand a close now, and the socket stays for a while, so that passwords are not tried fast.
  void on_failed_login() { next_ = login_failed{}; }
  // One of these was called, and the phase is about to be left.
  [[nodiscard]] bool is_leaving() const noexcept { return next_.index() != 0; }

  // The session goes on with its commit when the other connections had their turn.
  void continue_commit_later();
  // `session::send_refusals` is called after this time.
  void send_refusals_after(std::chrono::milliseconds delay);
  // The session's input, which waits for a quota, is tried again after this time.
  void ask_quota_after(std::chrono::nanoseconds delay);
  // False: there is room for publishes. Otherwise the session's input goes on when its turn has come.
  [[nodiscard]] bool wait_for_room(publish_budget& of);

private:
  using bytes = std::span<const std::byte>;

  struct refused_by_us {
    reply_code code;
    std::string why;
    method_id about;
  };
  struct closed_by_client {};
  struct login_failed {};

  template <class Phase>
  [[nodiscard]] Phase* in() noexcept {
    return std::get_if<Phase>(&phase_);
  }
  [[nodiscard]] bool is_gone() const noexcept { return std::holds_alternative<gone>(phase_); }

  // --- exceptions ---
  template <class Work>
  void guarded(Work&& work) {
    try {
      std::forward<Work>(work)();
    } catch (...) {
      fail(current_exception_text());
    }
  }
  // Closes the connection without relying on the state that the exception left behind.
  void fail(const std::string& what);

  // --- phases ---
  void begin(std::string_view first, std::chrono::steady_clock::time_point deadline);
  void change_phase();
  void enter_session(admission who);
  void enter_closing(closing how, std::chrono::milliseconds timeout);
  // We close it, and wait for the client's answer.
  void close(reply_code code, std::string_view text, method_id about);
  // `with_last_words`: the client may still read what was written for it last, and write meanwhile.
  void end(const std::string& why, bool with_last_words = false);
  // The socket is of no use any more: the connection ends in its turn among those of which that is true.
  void on_broken(std::string why);
  static void end_broken(io_worker& worker);

  // --- input and output ---
  [[nodiscard]] bool may_read() noexcept;
  void arm_read();
  void on_readable(const boost::system::error_code& failed);
  void consume_input(bytes chunk);
  // After anything that may let the input go on.
  void resume_input();
  // Gives how much of the input was used.
  std::size_t decode(bytes input);
  // False: the phase `handshake` waits for more of it, or the connection is gone.
  bool decode_header(bytes input);
  void on_frame(const frame& f);
  void on_last_frame(const frame& f);
  void write_out();

  // --- the actor's messages ---
  void enter_inbox(caf::mailbox_element_ptr element);
  void drain_inbox_soon();
  void drain_inbox();
  void on_reply(reply& message);

  // --- time ---
  void arm_timer(std::chrono::milliseconds after);
  void on_timer();
  void begin_turn();
  void on_room(publish_budget& of);

  // Bytes per second, between the last two looks that were a second apart; at first, since the begin.
  struct {
    std::int64_t at = 0;  // milliseconds of the steady clock
    client_socket::counts counted;
    double received = 0, sent = 0;
  } looked_;

  // fixed after start
  server_context& server_;
  io_worker& worker_;
  const connection_id id_;
  const std::string peer_;
  const std::string path_name_;  // in the tree of actors; two proxies may speak for the same address and port
  const bool from_loopback_;
  const std::int64_t connected_at_;  // milliseconds since 1970
  caf::actor companion_;
  connection_actor self_;  // the same, as queues see it
  std::function<void(connection&)> on_gone_;
  std::exception_ptr thrown_;  // CAF caught this exception in a handler of the companion

  client_socket socket_;
  std::uint32_t frame_max_ = 8192;  // until it is negotiated
  std::chrono::milliseconds heartbeat_{0};
  bool is_admitted_ = false;  // it has opened a virtual host
  bool stalled_ = false;      // input waits for an answer
  bool yielded_ = false;      // input waits for the other connections
  bool killed_ = false;       // the companion ended, and we did not end it

  std::variant<handshake, session, closing, gone> phase_;
  std::variant<std::monostate, refused_by_us, admission, closed_by_client, login_failed> next_;

  // Other threads put messages of the companion here, which wait for the I/O thread.
  std::mutex inbox_mutex_;
  std::vector<caf::mailbox_element_ptr> inbox_;
  bool inbox_scheduled_ = false;
  // The I/O thread has taken these, and handles them from `drained_` on.
  std::vector<caf::mailbox_element_ptr> draining_;
  std::size_t drained_ = 0;
};

}  // namespace posthorn::amqp091
