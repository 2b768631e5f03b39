// WebSocket framing (RFC 6455), for protocols that treat the payload as a stream of bytes.
//
// Beast's stream owns buffers and drives the socket itself. This decoder works in place on what the caller has read, so an
// idle connection needs no buffer, and a frame of any size needs no memory. It does not check that text is UTF-8.
//
// Threads   plain values.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>

namespace posthorn::net {

enum class websocket_opcode : std::uint8_t {
  continuation = 0,
  text = 1,
  binary = 2,
  close = 8,
  ping = 9,
  pong = 10
};

// Returns the header of an unmasked frame that is a whole message.
[[nodiscard]] std::string websocket_header(websocket_opcode opcode, std::uint64_t payload_size);

// Appends a client's frame that is a whole message. The mask must be random.
void append_masked_frame(std::string& to, websocket_opcode opcode, std::string_view payload,
                         std::array<unsigned char, 4> mask);

class websocket_decoder {
public:
  enum class state : std::uint8_t { open, closed, malformed };

  // With `is_binary_only`, a text frame is malformed. Only the frames of a client are masked.
  explicit websocket_decoder(bool is_binary_only = false, bool is_masked = true)
      : is_binary_only_{is_binary_only}, is_masked_{is_masked} {}

  // Moves the unmasked payload of data frames to the start of `chunk`, and returns its size. A chunk may end anywhere. Input
  // after a close frame or an error is ignored.
  [[nodiscard]] std::size_t decode(std::span<std::byte> chunk);
  [[nodiscard]] state status() const noexcept { return state_; }
  // Returns true if the input so far ends with a complete message.
  [[nodiscard]] bool is_between_messages() const noexcept { return !is_in_message_ && header_size_ == 0; }
  // Returns the payload of the latest ping that was not answered yet.
  [[nodiscard]] std::optional<std::string> take_ping() { return std::exchange(ping_, std::nullopt); }

private:
  [[nodiscard]] websocket_opcode opcode() const noexcept {
    return static_cast<websocket_opcode>(header_[0] & 0x0fU);
  }
  [[nodiscard]] bool is_control() const noexcept { return (header_[0] & 0x08U) != 0; }
  [[nodiscard]] bool is_start_valid() const noexcept;
  void on_header_byte(std::uint8_t next);
  void end_frame();

  std::array<std::uint8_t, 14> header_{};  // It ends with the mask.
  std::uint8_t header_size_ = 0, mask_index_ = 0;
  state state_ = state::open;
  bool is_binary_only_, is_masked_;
  bool is_in_message_ = false;      // The next data frame has to be a continuation.
  std::uint64_t payload_left_ = 0;  // 0 while a header is read
  std::string control_;
  std::optional<std::string> ping_;
};

}  // namespace posthorn::net
