// The protocol headers and frames of AMQP 1.0 (sections 2.2 and 2.3 of the specification).
//
// Threads   pure functions.
#pragma once

#include "mailbox/message/amqp10_value.hpp"

namespace posthorn::amqp10 {

inline constexpr std::string_view amqp_header{"AMQP\0\1\0\0", 8}, sasl_header{"AMQP\3\1\0\0", 8};
inline constexpr std::string_view heartbeat_frame{"\0\0\0\x08\2\0\0\0", 8};
inline constexpr std::size_t frame_header_size = 8;
// Every peer accepts frames of this size.
inline constexpr std::uint32_t min_max_frame_size = 512;

enum class frame_type : std::uint8_t { amqp = 0, sasl = 1 };

struct frame {
  std::size_t size = 0;  // of the whole frame; 0 if the input does not contain all of it yet
  frame_type type = frame_type::amqp;
  std::uint16_t channel = 0;
  std::string_view body{};  // empty in a heartbeat
};

// Reads the frame at the front of `input`. The first 8 bytes decide on an error, which is a framing error.
[[nodiscard]] result<frame> read_frame(std::string_view input, std::size_t size_max);

// Appends a frame's header and returns its offset. `finish_frame` sets the size once the body is appended.
[[nodiscard]] std::size_t start_frame(std::string& out, frame_type type, std::uint16_t channel);
void finish_frame(std::string& out, std::size_t start);

}  // namespace posthorn::amqp10
