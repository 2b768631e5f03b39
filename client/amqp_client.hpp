// One AMQP connection, as the load generator and the light client need it. What sets it up waits for the broker, but never so that both
// sides wait for each other to read; `send_some`, `receive_now` and `next` never wait.
//
// Owns      its socket and what was received on it.
// Threads   belongs to one thread.
#pragma once

#include "base/result.hpp"
#include "client/interruption.hpp"
#include "gateway/amqp091/frame.hpp"
#include "gateway/amqp091/methods.hpp"
#include "mailbox/message/field_table.hpp"

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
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

// amqp://USER:PASSWORD@HOST:PORT/VHOST, each part optional and percent-encoded.
[[nodiscard]] result<amqp_address> parse_amqp_uri(std::string_view uri);
// Also accepts amqps://, whose default port is 5671. `load_tls` is called only for such a URI.
[[nodiscard]] result<amqp_address> parse_amqp_uri(
    std::string_view uri, const std::function<result<socket_cover::maker>()>& load_tls);

class amqp_client {
public:
  // Connected, logged in, and with channel 1 open.
  static result<std::unique_ptr<amqp_client>> open(const amqp_address& address);
  ~amqp_client();
  amqp_client(const amqp_client&) = delete;
  amqp_client& operator=(const amqp_client&) = delete;

  // The channel that is open from the start.
  static constexpr std::uint16_t channel = 1;
  // Opens the channels 2 to `last`; an error when the broker allows fewer.
  [[nodiscard]] result<void> open_channels(std::uint16_t last);
  [[nodiscard]] int socket() const noexcept { return fd_; }
  // How much is received at a time, in bytes.
  // With TLS it is at least one record: what OpenSSL kept back would not make the socket readable.
  void set_receive_size(std::size_t size) noexcept {
    receive_size_ = cover_ ? std::max(size, std::size_t{16} << 10U) : size;
  }
  // Gives the memory for what was received back, when all of it was looked at.
  void shrink();
  [[nodiscard]] std::uint32_t frame_max() const noexcept { return frame_max_; }
  [[nodiscard]] std::uint16_t channel_max() const noexcept {
    return channel_max_ == 0 ? UINT16_MAX : channel_max_;
  }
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

  enum class channel_close : std::uint8_t { is_an_error, is_a_frame };
  // The next frame that came in whole. Its bytes are valid until the next `send` or `receive`. A close of the
  // connection is an error; its other methods are dealt with here.
  [[nodiscard]] result<std::optional<amqp091::frame>> next(channel_close how = channel_close::is_an_error);

  // Sends a method, and waits for its answer; other frames are skipped.
  template <class Answer, class Method>
  [[nodiscard]] result<void> call(const Method& method, std::uint16_t on = channel) {
    amqp091::buffer bytes;
    amqp091::encode(on, method, bytes);
    if (auto sent = send(bytes); !sent) return sent;
    return expect(amqp091::id_of<Answer>);
  }

  // Closes the connection, and waits for the answer, so that what was sent before is surely dealt with. An error may be ignored:
  // a broker that is gone has nothing left to answer.
  result<void> close();

private:
  explicit amqp_client(int fd) : fd_{fd} {}
  [[nodiscard]] result<void> handshake(const amqp_address& address);
  [[nodiscard]] error why_gone(int code);
  [[nodiscard]] result<void> expect(amqp091::method_id id);
  [[nodiscard]] std::ptrdiff_t send_once(std::string_view bytes);
  [[nodiscard]] std::string reason_of(int code) const;
  [[nodiscard]] result<bool> fill();
  [[nodiscard]] result<void> on_connection_method(std::span<const std::byte> payload);

  int fd_;
  std::unique_ptr<socket_cover> cover_;  // null: there is none
  std::chrono::milliseconds answer_time_{30'000};
  std::uint32_t frame_max_ = 4096;
  std::uint16_t channel_max_ = 0;  // 0: as many as there are numbers
  bool is_blocked_ = false;
  std::string blocked_reason_;
  const interruption* ended_by_ = nullptr;
  // Bytes from `at_` to `end_` were received and not looked at. Not a string: what is to be overwritten needs no zeros.
  std::unique_ptr<char[]> received_;
  std::size_t capacity_ = 0;
  std::size_t at_ = 0;
  std::size_t end_ = 0;
  std::size_t receive_size_ = std::size_t{256} << 10U;
  std::span<const std::byte> answer_;  // what `expect` found
};

// The methods take a text as octets, and a table without its length.
[[nodiscard]] std::span<const std::byte> as_bytes(std::string_view text);
[[nodiscard]] std::string table_body(const field_table& table);

}  // namespace posthorn
