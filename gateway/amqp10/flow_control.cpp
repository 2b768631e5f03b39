#include "gateway/amqp10/flow_control.hpp"

#include <algorithm>
#include <utility>

namespace posthorn::amqp10 {

namespace {

std::uint32_t serial_lead(std::uint32_t from, std::uint32_t to) noexcept {
  return static_cast<std::uint32_t>(std::max(0, serial_distance(from, to)));
}

}  // namespace

void send_window::on_flow(std::optional<std::uint32_t> seen, std::uint32_t size) noexcept {
  remaining_ = size - std::min(size, serial_lead(seen.value_or(initial_), next_));
}

void send_window::drain() noexcept { next_ += std::exchange(remaining_, 0); }

void receive_window::grant(std::uint32_t size) noexcept {
  remaining_ = size;
  tolerated_ = std::max(tolerated_, size);
}

void receive_window::on_flow(std::uint32_t sender_next) noexcept {
  const auto skipped = serial_lead(next_, sender_next);
  next_ += skipped;
  remaining_ -= std::min(remaining_, skipped);
  tolerated_ -= std::min(tolerated_, skipped);
}

void link_credit::on_flow(std::optional<std::uint32_t> seen, std::optional<std::uint32_t> credit, bool drain,
                          bool echo) noexcept {
  if (credit) window_.on_flow(seen, *credit);
  drains_ = drain;
  owes_flow_ = owes_flow_ || drain || echo;
  is_confirmed_ = false;
}

bool link_credit::take_flow(bool has_waiting_messages) noexcept {
  if (!owes_flow_ || !is_confirmed_) return false;
  if (drains_ && has_waiting_messages && credit() != 0) return false;
  if (drains_) window_.drain();
  owes_flow_ = false;
  return true;
}

std::chrono::milliseconds idle_monitor::tick() const noexcept {
  const auto [shorter, longer] = std::minmax(own_, peer_);
  return (shorter.count() == 0 ? longer : shorter) / 4;
}

idle_monitor::action idle_monitor::on_tick(std::uint64_t sent, std::uint64_t received,
                                           bool is_reading_suspended) noexcept {
  since_sent_ += tick();
  since_received_ += tick();
  if (std::exchange(sent_, sent) != sent) since_sent_ = {};
  if (std::exchange(received_, received) != received || is_reading_suspended) since_received_ = {};
  if (own_.count() != 0 && since_received_ >= own_) return action::close;
  // The last output may be one tick older than it seems, so frames are about half of the timeout apart.
  return peer_.count() != 0 && since_sent_ >= peer_ / 4 ? action::send_empty_frame : action::none;
}

}  // namespace posthorn::amqp10
