// Session windows, link credit and idle timeouts of AMQP 1.0 [amqp10 6] [amqp10 8].
//
// Transfer ids, delivery ids and delivery counts are serial numbers (RFC 1982): they wrap around at 2^32.
//
// Threads   plain values.
#pragma once

#include "base/result.hpp"

#include <chrono>
#include <cstdint>
#include <optional>

namespace posthorn::amqp10 {

// Returns how far `to` is ahead of `from`; negative if it is behind.
[[nodiscard]] constexpr std::int32_t serial_distance(std::uint32_t from, std::uint32_t to) noexcept {
  return static_cast<std::int32_t>(to - from);
}

// The sender's view of a limit that the receiver sets: a session's window in frames, or a link's credit in messages.
class send_window {
public:
  explicit send_window(std::uint32_t initial = 0) noexcept : initial_{initial}, next_{initial} {}

  // The next transfer id, or the delivery count.
  [[nodiscard]] std::uint32_t next() const noexcept { return next_; }
  [[nodiscard]] std::uint32_t remaining() const noexcept { return remaining_; }

  // The receiver allows `size` more after `seen`, which is nullopt until it knows the initial number.
  void on_flow(std::optional<std::uint32_t> seen, std::uint32_t size) noexcept;
  void use() {
    expects(remaining_ != 0, "nothing is sent beyond the receiver's limit");
    ++next_;
    --remaining_;
  }
  // Uses up the rest without sending.
  void drain() noexcept;

private:
  std::uint32_t initial_, next_;
  std::uint32_t remaining_ = 0;
};

// The receiver's view of the same limit.
class receive_window {
public:
  explicit receive_window(std::uint32_t initial = 0) noexcept : next_{initial} {}

  [[nodiscard]] std::uint32_t next() const noexcept { return next_; }
  [[nodiscard]] std::uint32_t remaining() const noexcept { return remaining_; }

  // Replaces the limit. If it shrinks, the old one is still tolerated, because transfers may be in flight.
  void grant(std::uint32_t size) noexcept;
  // Returns false if the sender has exceeded every limit that it was given.
  [[nodiscard]] bool use() noexcept {
    if (tolerated_ == 0) return false;
    ++next_;
    --tolerated_;
    if (remaining_ != 0) --remaining_;
    return true;
  }
  // The sender reports its number, which it may have advanced without sending.
  void on_flow(std::uint32_t sender_next) noexcept;

private:
  std::uint32_t next_;
  std::uint32_t remaining_ = 0, tolerated_ = 0;
};

// The credit of a link on which the node sends. A drain or an echo is answered only after the source has confirmed the
// latest flow, and after the transfers that precede this confirmation.
class link_credit {
public:
  explicit link_credit(std::uint32_t initial_count = 0) noexcept : window_{initial_count} {}

  [[nodiscard]] std::uint32_t delivery_count() const noexcept { return window_.next(); }
  [[nodiscard]] std::uint32_t credit() const noexcept { return window_.remaining(); }
  [[nodiscard]] bool drains() const noexcept { return drains_; }
  [[nodiscard]] bool owes_flow() const noexcept { return owes_flow_; }

  void on_flow(std::optional<std::uint32_t> seen, std::optional<std::uint32_t> credit, bool drain,
               bool echo) noexcept;
  // Records whether the source has delivered what it could for the latest flow.
  void set_confirmed(bool is_confirmed) noexcept { is_confirmed_ = is_confirmed; }
  void use() { window_.use(); }
  // Returns true if the link's state is to be sent now. A drain has then used up the credit.
  [[nodiscard]] bool take_flow(bool has_waiting_messages) noexcept;

private:
  send_window window_;
  bool drains_ = false, owes_flow_ = false, is_confirmed_ = false;
};

// Detects silence in both directions by sampling the connection's byte counts.
class idle_monitor {
public:
  enum class action : std::uint8_t { none, send_empty_frame, close };

  idle_monitor() = default;
  // Each side closes the connection if it receives nothing for its timeout; zero means never.
  idle_monitor(std::chrono::milliseconds own, std::chrono::milliseconds peer) noexcept
      : own_{own}, peer_{peer} {}

  // The time between two calls of `on_tick`; zero if none is needed.
  [[nodiscard]] std::chrono::milliseconds tick() const noexcept;
  [[nodiscard]] action on_tick(std::uint64_t sent, std::uint64_t received,
                               bool is_reading_suspended) noexcept;

private:
  std::chrono::milliseconds own_{0}, peer_{0};
  std::chrono::milliseconds since_sent_{0}, since_received_{0};
  std::uint64_t sent_ = 0, received_ = 0;
};

}  // namespace posthorn::amqp10
