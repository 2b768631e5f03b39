// One client of the HTTP door.
//
//   new --ClientHello--> handshake --> waiting
//    +--anything else--> waiting --a request's first octet--> reading --> answering --> waiting, when kept alive
//                                                                            +--> draining --> gone
//   From everywhere, a lost socket or time that has run out leads to gone.
//
// It reads and writes the socket in loops of its own. Beast only parses requests: the compiler makes its
// asynchronous operations anew for each of their handlers, and needs a minute for that.
//
// Owns      its transport. Whatever waits for it keeps the session alive, and nobody else does.
// Threads   the executor of its transport, which runs one handler at a time.
// Limits    `server_limits`: each phase has its time.
#pragma once

#include "net/http/connection_table.hpp"
#include "net/http/cross_origin.hpp"
#include "net/http/message.hpp"
#include "net/http/server.hpp"
#include "net/tls.hpp"
#include "net/transport.hpp"

#include <boost/asio/ip/address.hpp>
#include <boost/asio/steady_timer.hpp>
#include <boost/beast/core/error.hpp>
#include <boost/beast/core/flat_buffer.hpp>
#include <boost/beast/http/message.hpp>
#include <boost/beast/http/parser.hpp>
#include <boost/beast/http/string_body.hpp>

#include <atomic>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

namespace posthorn::http {

// The sessions of a server share this. It outlives them.
struct session_context {
  const deferring_handler handle;
  const server_limits limits;
  const body_gate gate;
  const refusal_log log;
  const call_routing calls{};
  boost::asio::io_context* const io = nullptr;  // If calls have threads, this runs the other requests.
  net::current_tls tls{};
  std::atomic<std::size_t> large_bodies = 0;  // that sessions hold
  std::atomic<bool> is_stopped = false;
  connection_table connections{limits, log, *calls.stats};
};

class session : public std::enable_shared_from_this<session> {
public:
  struct origin {
    boost::asio::ip::address client;
    std::string name;         // for the log
    bool tls_only = false;    // it came to the port of HTTPS
    bool is_greeted = false;  // another door has found out that it speaks HTTP
    // It is set if the client came to the listener for call tokens, and names the pages that may use that.
    std::optional<allowed_origins> token_origins{};
    // Unless it is empty, logins from other hosts need TLS, because this setting has its default.
    std::string_view needs_tls_by{};
  };

  // `first`: octets that were read of this client before.
  session(net::transport bytes, std::shared_ptr<session_context> owner, origin from, std::string_view first);
  ~session();
  session(const session&) = delete;
  session& operator=(const session&) = delete;

  void start();
  // The server stops. Any thread.
  void cut();
  // Another client needs the slot. A request that began in the meantime still gets its response. Any thread.
  void evict();
  // The session may be evicted from this time on; the maximum while it serves a request. Any thread.
  [[nodiscard]] std::chrono::steady_clock::time_point idle_from() const { return idle_from_; }

private:
  using parser = boost::beast::http::request_parser<boost::beast::http::string_body>;
  using message_type = boost::beast::http::request<boost::beast::http::string_body>;
  using error_code = boost::beast::error_code;

  // The client gets this time for what it does next, and is cut off when it is over.
  void give(std::chrono::milliseconds timeout);
  // The client waits for an answer, and has all the time that this takes. The timer polls whether it is still there.
  void rest();
  void set_timer(std::chrono::steady_clock::time_point at);
  void on_timer();

  // A step that follows when octets have been read or written.
  using step = void (session::*)(error_code failure);
  // Reads what there is into `buffer_`, or waits for it. A client that has ended its side gives asio::error::eof.
  void fill(step next);
  void fill_when_ready(step next);
  [[nodiscard]] error_code receive();
  // Feeds the parser with `buffer_`, and with what `fill` adds to it, until the header or all of the message is there.
  void parse(bool whole, step next);
  void on_filled(error_code failure);
  // Sends `head_`, then `body_`.
  void flush(step next);

  void wait_for_request();
  void on_octets(error_code failure);
  void begin_tls();
  void on_greeted(error_code failure);

  void read();
  void on_header(error_code failure);
  // Returns the response for a request whose pool of connections is full.
  [[nodiscard]] std::optional<response> enter_pool();
  // Runs the handler or the gate on the thread for this kind of request.
  template <class Work>
  void run_handler(Work work);
  // The limits of this request's body, before and after the gate.
  [[nodiscard]] std::uint64_t small_size_max() const;
  [[nodiscard]] std::uint64_t large_size_max() const;
  // Returns the announced size of the body, or that of its chunks so far.
  [[nodiscard]] std::uint64_t body_size() const;
  // Returns an error if a body that has passed the gate outgrows its limit, or the memory for calls.
  [[nodiscard]] error_code reserve_body();
  void ask_gate();
  void on_admission(admission given);
  bool enter_gate();
  void release_request();
  void invite_body(std::uint64_t size_max);
  void read_body(error_code failure);
  void on_request(error_code failure);
  [[nodiscard]] request head_of(const message_type& message) const;

  void refuse(response answer);
  void hand_over(const response& answer);
  void write(response answer, unsigned version, bool keep_alive, bool is_head);
  void on_written(error_code failure);
  void drain(error_code failure);

  // --- session_events.cpp ---
  void begin_events(std::shared_ptr<event_stream> from);
  void on_events_written(error_code failure);
  void write_events();
  void watch_hang_up(error_code failure);
  void arm_heartbeat();

  net::transport bytes_;
  const std::shared_ptr<session_context> owner_;
  const origin from_;
  bool is_new_;  // it may still turn out to speak TLS
  boost::asio::steady_timer deadline_;
  std::chrono::steady_clock::time_point until_{};  // the client's time ends; the timer may fire before
  bool is_timed_ = false;                          // the timer runs
  boost::beast::flat_buffer buffer_;
  std::optional<parser> parser_;
  bool parses_whole_ = false;    // else the header is enough
  std::size_t header_size_ = 0;  // The parser has consumed this many bytes of the header.
  request asked_;          // This is taken before the body is read, so that trailers cannot pose as headers.
  step parsed_ = nullptr;  // follows when the parser has what it needs
  std::string head_, body_;  // octets that are being sent
  std::size_t sent_ = 0;     // of them
  bool stays_open_ = false;  // after this answer
  std::uint64_t body_size_max_ = 0;
  std::uint64_t drained_ = 0;
  bool awaits_leave_ = false;  // the client sends the body when it is told to: Expect
  bool holds_large_ = false;   // The body has passed the gate.
  bool is_call_ = false;
  bool is_waiting_ = false;     // The call counts in `call_stats::waiting`.
  std::uint64_t reserved_ = 0;  // The call has this share of `call_stats::body_memory`.
  connection_pool pool_ = connection_pool::undecided;
  std::shared_ptr<connection_login> login_;       // null before the first call
  std::uint64_t admitted_size_max_ = UINT64_MAX;  // See `admission::size_max`.
  struct open_events;
  std::shared_ptr<open_events> events_;  // null unless the response is a stream
  bool is_evicted_ = false;
  std::atomic<std::chrono::steady_clock::time_point> idle_from_;
  const std::shared_ptr<std::atomic<bool>> is_gone_ = std::make_shared<std::atomic<bool>>(false);
};

}  // namespace posthorn::http
