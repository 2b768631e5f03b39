// The frames of ZMTP: a byte of flags, a length of 1 or 8 bytes, and a body. A frame is a command or part of a message.
//
// Threads   plain values. All views point into the input.
#pragma once

#include "base/result.hpp"

#include <cstddef>
#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn::zmtp {

inline constexpr std::size_t frame_count_max = 64;
inline constexpr std::size_t command_size_max = 8192;

using frame_list = std::span<const std::string_view>;

struct command {
  std::string_view name, data;

  friend bool operator==(const command&, const command&) = default;
};

struct message_limits {
  std::size_t size = command_size_max;  // of all frames together
  std::size_t frame_count = frame_count_max;
  std::size_t command_size = command_size_max;
};

class frame_reader {
public:
  // Reads one command, or one message and the commands between its frames, where libzmq may put PING and PONG.
  // Returns the number of bytes read, or 0 if the input is incomplete. A limit is checked as soon as the length is known.
  [[nodiscard]] result<std::size_t> read(std::string_view input, const message_limits& limits);

  [[nodiscard]] frame_list frames() const noexcept { return frames_; }
  [[nodiscard]] std::span<const command> commands() const noexcept { return commands_; }
  // The size of an incomplete message. It is 0 until the last frame has begun.
  [[nodiscard]] std::size_t expected_size() const noexcept { return expected_size_; }

private:
  std::vector<std::string_view> frames_;
  std::vector<command> commands_;
  std::size_t expected_size_ = 0;
};

// Removes a byte of length and that many bytes from the front. Returns nullopt if `rest` is too short.
[[nodiscard]] std::optional<std::string_view> take_short_string(std::string_view& rest) noexcept;
// Appends at most 255 bytes of the string, after their length.
void append_short_string(std::string& out, std::string_view text);

// The node numbers its pings and requests with 8 bytes. `counter_in` returns 0 for any other size.
[[nodiscard]] std::string counter_bytes(std::uint64_t counter);
[[nodiscard]] std::uint64_t counter_in(std::string_view bytes) noexcept;

// Appends a frame that another frame of the same message follows.
void append_frame(std::string& out, std::string_view body);
void append_last_frame(std::string& out, std::string_view body);
void append_command(std::string& out, std::string_view name, std::string_view data = {});
void append_error(std::string& out, std::string_view reason);
void append_ping(std::string& out, std::uint64_t counter);
// libzmq 4.3 aborts its program if the connection is reset while a PING waits in its read buffer of 8 KiB, after a message
// that exceeds the high-water mark. This puts 8 KiB of PONGs, which have no effect, between such a message and the PING.
void append_padded_ping(std::string& out, std::uint64_t counter);
// Replies to the data of a PING.
[[nodiscard]] result<void> append_pong(std::string& out, std::string_view ping);

}  // namespace posthorn::zmtp
