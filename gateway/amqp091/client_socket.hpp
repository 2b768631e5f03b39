// A connection's socket: input that was not decoded yet, output that has not left, and what the passing of time does to both.
//
// The socket knows only heartbeats and the size of frames. Handlers are called on the connection's thread, and keep the connection alive.
//
// Owns      the transport, with TLS or without, both buffers, and one timer.
// Threads   its connection's.
// Limits    input: one chunk and the begin of a frame. Output: beyond `output_max`, `is_congested` says that no more input is
//           to be read, so that a client that reads nothing cannot make us answer without end.
#pragma once

#include "gateway/amqp091/wire.hpp"
#include "net/transport.hpp"

#include <boost/asio/io_context.hpp>
#include <boost/asio/steady_timer.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <span>
#include <string>
#include <utility>

namespace posthorn::amqp091 {

struct io_worker;

class client_socket {
public:
  using bytes = std::span<const std::byte>;

  client_socket(net::transport line, boost::asio::io_context& io) : transport_{std::move(line)}, timer_{io} {}

  // The user that the client's certificate names; empty without one.
  [[nodiscard]] std::string user() const { return transport_.user(); }

  [[nodiscard]] std::string tls_description() const { return transport_.tls_description(); }
  [[nodiscard]] boost::asio::ip::tcp::endpoint local_endpoint() const { return transport_.local_endpoint(); }

  // Since the begin.
  struct counts {
    std::uint64_t bytes_received = 0, bytes_sent = 0, reads = 0, writes = 0;
  };
  [[nodiscard]] const counts& counted() const noexcept { return counted_; }

  // --- input ---

  // Somebody waits for input already.
  [[nodiscard]] bool is_reading() const noexcept { return reading_; }
  // Calls `handler(error)` once, when `read_some` is worth a try.
  template <class Handler>
  void wait_to_read(Handler&& handler) {
    reading_ = true;
    transport_.wait_to_read([this, then = std::forward<Handler>(handler)](const auto& failed) {
      reading_ = false;
      then(failed);
    });
  }
  std::size_t read_some(std::span<std::byte> into, boost::system::error_code& failed) {
    const auto size = transport_.read_some(into, failed);
    if (failed) return size;
    hears_client();
    counted_.bytes_received += size;
    ++counted_.reads;
    return size;
  }
  // The client has sent something.
  void hears_client() noexcept { received_since_tick_ = true; }

  // Calls `decode(bytes)` with what was left over and this chunk behind it, which may be empty. It gives how much it has used.
  // The rest is kept: the begin of a frame, all that waits for an answer, or the rest of a turn.
  template <class Decode>
  void take_input(bytes chunk, Decode&& decode) {
    // Only the frame that the last chunk has cut is put together here. What follows it is decoded where it lies.
    if (const auto missing = missing_of_frame(); missing != 0 && missing < chunk.size()) {
      take_more(chunk.first(missing), decode);
      chunk = chunk.subspan(missing);
      if (!input_.empty()) return keep(chunk);
    }
    take_more(chunk, decode);
  }
  [[nodiscard]] bool has_input() const noexcept { return !input_.empty(); }

  // --- output ---

  // Frames are encoded into this buffer, and leave with `write`.
  [[nodiscard]] buffer& out() noexcept { return out_; }
  [[nodiscard]] bool is_congested() const noexcept { return out_.size() - out_sent_ >= output_max; }
  // Somebody waits until more can be written.
  [[nodiscard]] bool is_writing() const noexcept { return writing_; }
  // Writes what the client takes now. `would_block` when something is left: wait, and write again.
  void write(boost::system::error_code& failed);
  template <class Handler>
  void wait_to_write(Handler&& handler) {
    writing_ = true;
    transport_.wait_to_write([this, then = std::forward<Handler>(handler)](const auto& failed) {
      writing_ = false;
      then(failed);
    });
  }

  // --- time ---

  // There is one timer: a further call replaces the one before.
  template <class Handler>
  void call_after(std::chrono::milliseconds delay, Handler handler) {
    timer_.expires_after(delay);
    timer_.async_wait([then = std::move(handler)](const auto& cancelled) {
      if (!cancelled) then();
    });
  }
  void cancel_timer() { timer_.cancel(); }
  // Asked twice for each interval of heartbeats [amqp 74]. Silence says nothing while we do not read.
  [[nodiscard]] bool is_client_silent(bool we_read) noexcept;
  // Adds a heartbeat to the output if nothing was sent since the last question. True: it is to be written.
  [[nodiscard]] bool add_heartbeat();
  // A heartbeat does not count as something that was sent.
  void forget_heartbeat() noexcept { sent_since_tick_ = false; }
  // Buffers that are empty give back their memory.
  void shrink();

  // --- the end ---

  void close() {
    timer_.cancel();
    transport_.close();
  }
  // The client may still read what was written for it last, and write meanwhile: lingering_close.hpp.
  void linger(io_worker& worker, std::chrono::milliseconds timeout);

private:
  static constexpr std::size_t output_max = std::size_t{1} << 20;

  template <class Decode>
  void take_more(bytes chunk, Decode& decode) {
    if (input_.empty()) return keep(chunk.subspan(decode(chunk)));
    keep(chunk);
    input_used_ += decode(std::as_bytes(std::span{input_}).subspan(input_used_));
    if (input_used_ == input_.size()) {
      input_.clear();
      input_used_ = 0;
    }
  }
  void keep(bytes more) {
    if (more.empty()) return;
    input_.erase(0, std::exchange(input_used_, 0));
    input_.append(reinterpret_cast<const char*>(more.data()), more.size());
  }
  // 0: the input is not the begin of one frame with its size.
  [[nodiscard]] std::size_t missing_of_frame() const noexcept {
    const auto size = input_.size() - input_used_;
    if (size < frame_header_size) return 0;
    const auto begin = std::as_bytes(std::span{input_}).subspan(input_used_);
    const auto whole = frame_overhead + big_endian::load<std::uint32_t>(&begin[3]);
    return whole - std::min(whole, size);
  }

  net::transport transport_;
  boost::asio::steady_timer timer_;

  std::string input_;  // from `input_used_` on, it was not decoded
  std::size_t input_used_ = 0;
  buffer out_;  // from `out_sent_` on, it has not left
  std::size_t out_sent_ = 0;
  bool reading_ = false, writing_ = false;

  counts counted_;

  bool received_since_tick_ = false, sent_since_tick_ = false;
  int silent_ticks_ = 0;
};

}  // namespace posthorn::amqp091
