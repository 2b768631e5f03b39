// A client's connection to a broker, in any protocol: the socket, TLS and the receive buffer.
//
// Threads   belongs to one thread.
#pragma once

#include "base/result.hpp"
#include "client/interruption.hpp"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <functional>
#include <memory>
#include <span>
#include <string>
#include <string_view>

namespace posthorn {

struct amqp_address;

// Stands between a connection and its socket, as TLS does. `send` and `receive` never wait, and answer as the system's calls do.
class socket_cover {
public:
  // Greets the other side on a socket that is connected, and stays the caller's.
  using maker = std::function<result<std::unique_ptr<socket_cover>>(int socket, const amqp_address& to)>;

  socket_cover() = default;
  virtual ~socket_cover() = default;
  socket_cover(const socket_cover&) = delete;
  socket_cover& operator=(const socket_cover&) = delete;

  [[nodiscard]] virtual std::ptrdiff_t send(std::string_view bytes) = 0;
  // Nothing is kept back if there is room for 16 KiB, so that the socket tells whether more can be read.
  [[nodiscard]] virtual std::ptrdiff_t receive(std::span<char> into) = 0;
  [[nodiscard]] virtual std::string failure() const = 0;
};

struct amqp_address {
  std::string host = "127.0.0.1";
  std::string port = "5672";
  std::string user = "guest";
  std::string password = "guest";
  std::string vhost = "/";
  // The client waits so long for an answer, or for the connection itself.
  std::chrono::milliseconds answer_time{30'000};
  const interruption* ended_by = nullptr;  // ends every wait soon; outlives all that use the address
  std::chrono::seconds heartbeat{0};       // whoever asks for them has to send them
  socket_cover::maker cover{};             // null: the socket is used as it is
  std::string connection_name{};           // shown to operators
  std::size_t first_address = 0;           // of a host that has several: see net/connector.hpp

  // For what is to be tidied up after the wish to end: it does not count any more, but nobody waits long.
  [[nodiscard]] amqp_address for_the_end() const {
    auto out = *this;
    if (ended_by != nullptr && ended_by->is_wished()) {
      out.answer_time = std::min(answer_time, std::chrono::milliseconds{3'000});
    }
    out.ended_by = nullptr;
    return out;
  }
};

// A protocol's URI scheme and default ports. The scheme with an "s" appended uses TLS.
struct uri_scheme {
  std::string_view name, port, tls_port;
};

// Parses SCHEME://USER:PASSWORD@HOST:PORT/VHOST. `load_tls` is called only if the URI asks for TLS.
[[nodiscard]] result<amqp_address> parse_broker_uri(
    std::string_view uri, const uri_scheme& expected,
    const std::function<result<socket_cover::maker>()>& load_tls);

class broker_connection {
public:
  virtual ~broker_connection();
  broker_connection(const broker_connection&) = delete;
  broker_connection& operator=(const broker_connection&) = delete;

  [[nodiscard]] int socket() const noexcept { return fd_; }
  // How much is received at a time, in bytes.
  // With TLS it is at least one record: what OpenSSL kept back would not make the socket readable.
  void set_receive_size(std::size_t size) noexcept {
    receive_size_ = cover_ ? std::max(size, std::size_t{16} << 10U) : size;
  }
  // Gives the memory for what was received back, when all of it was looked at.
  void shrink();
  // Whether the broker has told us to stop publishing, and not yet to go on.
  [[nodiscard]] bool is_blocked() const noexcept { return is_blocked_; }
  // In the broker's words, the last time that it did.
  [[nodiscard]] const std::string& blocked_reason() const noexcept { return blocked_reason_; }
  // An error once the wish to end is overdue.
  [[nodiscard]] result<void> may_wait() const;

  // Returns when all is in the system's hands. While it waits for room, what comes in is received; an error when there is
  // none for too long.
  [[nodiscard]] result<void> send(std::string_view bytes);

  // Waits for more to come in; false when nothing did in time.
  [[nodiscard]] result<bool> receive(std::chrono::milliseconds timeout);

  // Drops from the front of `rest` what the system takes at once.
  [[nodiscard]] result<void> send_some(std::string_view& rest);
  // Handles what has come in by now; false when nothing had.
  [[nodiscard]] result<bool> receive_now() { return fill(); }

  // Skips the complete frames that were received. Returns an error if one of them closes the connection.
  [[nodiscard]] virtual result<void> discard_input() = 0;
  // Closes the connection and, if the protocol has a response to that, waits for it: the broker has then handled everything
  // that was sent. An error may be ignored.
  virtual result<void> close() = 0;

protected:
  broker_connection() = default;

  [[nodiscard]] result<void> connect(const amqp_address& address, std::string_view scheme);
  // Valid until the next `send` or `receive`.
  [[nodiscard]] std::string_view unread() const noexcept { return {received_.get() + at_, end_ - at_}; }
  void mark_read(std::size_t size) noexcept { at_ += size; }
  // Waits briefly for more input. Returns an error once the response `awaited` is overdue.
  [[nodiscard]] result<void> await(std::string_view awaited, std::chrono::steady_clock::time_point since);
  [[nodiscard]] static error gone(std::string why);

  bool is_blocked_ = false;
  std::string blocked_reason_;

private:
  [[nodiscard]] error why_gone(int code);
  [[nodiscard]] std::ptrdiff_t send_once(std::string_view bytes);
  [[nodiscard]] std::string reason_of(int code) const;
  [[nodiscard]] result<bool> fill();

  int fd_ = -1;
  std::unique_ptr<socket_cover> cover_;  // null without TLS
  std::chrono::milliseconds answer_time_{30'000};
  const interruption* ended_by_ = nullptr;
  // The bytes from `at_` to `end_` are unread. A string would fill the buffer with zeros first.
  std::unique_ptr<char[]> received_;
  std::size_t capacity_ = 0;
  std::size_t at_ = 0;
  std::size_t end_ = 0;
  std::size_t receive_size_ = std::size_t{256} << 10U;
};

}  // namespace posthorn
