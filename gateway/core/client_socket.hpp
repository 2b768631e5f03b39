// A connection's socket: input that was not decoded yet, output that has not left, and their WebSocket framing.
//
// Handlers are called on the connection's thread, and keep the connection alive.
//
// Owns      the transport, with TLS or without, both buffers, and one timer.
// Threads   its connection's.
// Limits    input: one chunk and the begin of a frame. Output: beyond `output_max`, `is_congested` says that no more input is
//           to be read, so that a client that reads nothing cannot make us answer without end.
#pragma once

#include "net/transport.hpp"
#include "net/websocket.hpp"

#include <boost/asio/io_context.hpp>
#include <boost/asio/steady_timer.hpp>

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <memory>
#include <span>
#include <string>
#include <utility>

namespace posthorn::gateway {

struct io_worker;

class client_socket {
public:
  using bytes = std::span<const std::byte>;

  client_socket(net::transport line, boost::asio::io_context& io) : transport_{std::move(line)}, timer_{io} {}

  [[nodiscard]] const net::transport& line() const noexcept { return transport_; }

  // Since the begin.
  struct counts {
    std::uint64_t bytes_received = 0, bytes_sent = 0, reads = 0, writes = 0;
  };
  [[nodiscard]] const counts& counted() const noexcept { return counted_; }

  // --- WebSocket ---

  // Everything after this HTTP response is framed.
  void begin_websocket(const std::string& response, bool is_binary_only);
  [[nodiscard]] bool is_websocket() const noexcept { return websocket_ != nullptr; }
  [[nodiscard]] net::websocket_decoder::state websocket_state() const noexcept {
    return websocket_ ? websocket_->status() : net::websocket_decoder::state::open;
  }
  [[nodiscard]] bool is_between_messages() const noexcept {
    return websocket_ && websocket_->is_between_messages();
  }
  // Returns the payload in a chunk of a WebSocket's input, and answers pings.
  [[nodiscard]] bytes unwrap(std::span<std::byte> chunk);
  // The output so far is complete. On a WebSocket, what is new becomes a message.
  void end_message(bool is_text) {
    if (websocket_ && out_complete_ != out_.size()) [[unlikely]]
      wrap(is_text ? net::websocket_opcode::text : net::websocket_opcode::binary);
    out_complete_ = out_.size();
  }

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
    counted_.bytes_received += size;
    ++counted_.reads;
    return size;
  }

  // Calls `decode(bytes)` with what was left over and this chunk behind it, which may be empty. It gives how much it has used.
  // The rest is kept: the begin of a frame, all that waits for an answer, or the rest of a turn.
  // `missing` is how many bytes the frame in `input` lacks, or 0.
  template <class Decode>
  void take_input(bytes chunk, std::size_t missing, Decode&& decode) {
    // Only the frame that the last chunk has cut is put together here. What follows it is decoded where it lies.
    if (missing != 0 && missing < chunk.size()) {
      take_more(chunk.first(missing), decode);
      chunk = chunk.subspan(missing);
    }
    take_more(chunk, decode);
  }
  [[nodiscard]] bool has_input() const noexcept { return !input_.empty(); }
  [[nodiscard]] bytes input() const noexcept { return std::as_bytes(std::span{input_}).subspan(input_used_); }

  // --- output ---

  // Frames are encoded into this buffer, and leave with `write`.
  [[nodiscard]] std::string& out() noexcept { return out_; }
  // The output since `end_message`.
  [[nodiscard]] bytes new_output() const noexcept {
    return std::as_bytes(std::span{out_}).subspan(out_complete_);
  }
  void truncate_new_output(std::size_t size) { out_.resize(out_complete_ + size); }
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

  // --- memory ---

  // Buffers that are empty give back their memory.
  void shrink();
  // Uses the memory of `spare` for output, unless output waits.
  void borrow_buffer(std::string& spare) noexcept {
    if (out_.empty() && out_.capacity() < spare.capacity()) out_.swap(spare);
  }
  // Frees empty buffers, or leaves the memory of the output to `spare`.
  void release_buffers(std::string& spare) noexcept;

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
    input_used_ += decode(input());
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
  void wrap(net::websocket_opcode opcode);

  net::transport transport_;
  boost::asio::steady_timer timer_;
  std::unique_ptr<net::websocket_decoder> websocket_;

  std::string input_;  // from `input_used_` on, it was not decoded
  std::size_t input_used_ = 0;
  std::string out_;  // from `out_sent_` on, it has not left
  std::size_t out_sent_ = 0, out_complete_ = 0;
  bool reading_ = false, writing_ = false;

  counts counted_;
};

}  // namespace posthorn::gateway
