// One of the two ordered, bidirectional streams of a session. It counts frames, keeps each until the other
// side acknowledges it, and resumes after a disconnect at the first missing byte.
// docs/internals/adr/0014-links-and-sessions.md describes the format.
//
//   cut --connect--> waiting --the other side's first piece--> flowing --connect--> waiting
//
// Threads   a plain value: no I/O, no clock.
#pragma once

#include "cluster/links/frame.hpp"

#include <boost/endian/arithmetic.hpp>

#include <array>
#include <chrono>
#include <deque>
#include <optional>
#include <span>

namespace posthorn::cluster::linking {

inline constexpr std::size_t small_lane = 0, bulk_lane = 1, lane_count = 2;

// The channel selects the reader of the frame: the listener of a topic, consensus, or the links themselves.
struct addressed_frame {
  std::uint8_t channel = 0;
  frame content;
};

// A frame is preceded by two numbers, and so is each of its envelopes.
using size_pair = std::array<boost::endian::little_uint32_t, 2>;

// Serializes one frame into bytes.
class frame_writer {
public:
  // Returns the next bytes of the frame, which stay valid until the next call. Before the end of the frame,
  // it returns at least one byte.
  std::span<const std::byte> next(const addressed_frame& from, std::size_t size_max);
  [[nodiscard]] bool is_at_end(const addressed_frame& of) const noexcept;

private:
  std::span<const std::byte> part(const addressed_frame& from);

  std::size_t part_ = 0, offset_ = 0;
  size_pair sizes_{};
  envelope_ptr bodiless_;
};

// Parses bytes into frames, however the bytes are split.
class frame_reader {
public:
  static constexpr std::size_t head_size_max = std::size_t{1} << 30U;

  // Consumes bytes from the front, up to the end of one frame. Returns true if that frame is complete.
  result<bool> read(std::span<const std::byte>& octets);
  addressed_frame take() { return std::exchange(made_, {}); }

private:
  enum class expecting : std::uint8_t { frame_sizes, head, envelope_sizes, envelope, body };
  result<bool> read_part(std::span<const std::byte>& octets);
  result<bool> read_envelope(std::span<const std::byte>& octets);
  bool expect_next_envelope();

  expecting next_ = expecting::frame_sizes;
  size_pair sizes_{};
  std::size_t filled_ = 0, envelope_count_ = 0;
  addressed_frame made_;
  std::vector<std::byte> gathered_;  // holds an envelope that is split
  envelope_builder large_;
};

class lane {
public:
  static constexpr std::size_t window_size = std::size_t{8} << 20U;
  static constexpr std::size_t piece_size_min = 64;

  void push(addressed_frame what);
  // After the window was full, this returns true again only when half of it is free.
  [[nodiscard]] bool has_room() const noexcept { return !is_full_; }
  [[nodiscard]] std::size_t size_unacknowledged() const noexcept { return size_kept_; }
  [[nodiscard]] bool is_all_written() const noexcept { return written_ == kept_.size(); }
  [[nodiscard]] std::chrono::microseconds round_trip() const noexcept { return round_trip_; }

  // A new connection takes over. Nothing of the old one may be read afterwards.
  void connect();
  // Discards the part of a frame that has arrived. The other side sends that frame again on the next
  // connection.
  void discard_partial_frame();
  [[nodiscard]] std::uint64_t acknowledged_count() const noexcept { return acknowledged_; }
  // Heartbeat: makes the lane send a piece even if it has no frame to send.
  void beat() noexcept { is_piece_due_ = true; }
  [[nodiscard]] bool wants_to_write() const noexcept {
    return is_piece_due_ || (is_flowing_ && !is_all_written());
  }
  // Writes one piece, and returns its size.
  std::size_t write(std::span<std::byte> space, std::chrono::microseconds now);
  // After an error the lane is unusable.
  result<void> read(std::span<const std::byte> octets, std::chrono::microseconds now,
                    std::vector<addressed_frame>& arrived);

private:
  struct piece_header {
    boost::endian::little_uint64_t frames_received, octets_received;
    boost::endian::little_uint32_t size, time, echo;
  };
  struct kept_frame {
    addressed_frame what;
    std::size_t weight = 0;
  };
  result<void> on_header(std::chrono::microseconds now);

  std::deque<kept_frame> kept_;
  std::uint64_t acknowledged_ = 0;  // number of frames before the first kept one
  std::size_t written_ = 0;         // number of kept frames that need not be written to this connection
  std::size_t size_kept_ = 0;
  frame_writer writer_;
  bool is_full_ = false, is_flowing_ = false, is_piece_due_ = false;

  frame_reader reader_;
  std::uint64_t frames_received_ = 0, octets_received_ = 0;  // the bytes are those of the next frame
  std::size_t weight_untold_ = 0;
  piece_header header_{};
  std::size_t header_filled_ = 0, piece_missing_ = 0;

  std::optional<std::uint32_t> clock_offset_;  // timestamp of the last piece minus our time at its arrival
  std::chrono::microseconds round_trip_{0};
};

}  // namespace posthorn::cluster::linking
