// The frames that a client sends on a channel during its commit. They wait here, so that other channels can go on.
//
// Threads   its connection's.
// Limits    1 MiB and one frame. Beyond that, the input is stalled.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <functional>
#include <map>
#include <string>
#include <string_view>

namespace posthorn::gateway {

class connection;

class parked_frames {
public:
  explicit parked_frames(connection& of) noexcept : connection_{of} {}

  [[nodiscard]] bool empty() const noexcept { return channels_.empty(); }
  [[nodiscard]] bool contains(std::uint16_t channel) const { return channels_.contains(channel); }
  // Returns true if `channel` has a frame that arrived before every frame of `other`.
  [[nodiscard]] bool is_ahead(std::uint16_t channel, std::uint16_t other) const;
  // Returns false if it has stalled the input instead.
  bool park(std::uint16_t channel, std::string_view frame);
  // Call this when a commit has ended. `protocol::on_input` then follows, even without new input.
  void wake();
  // Call this first in `protocol::on_input`. `handle` returns false if the frame has to wait. Returns false if no
  // further input may be handled now.
  [[nodiscard]] bool replay(const std::function<bool(std::uint16_t channel, std::string_view frame)>& handle);

private:
  struct numbered_frame {
    std::uint64_t number = 0;
    std::string encoded;
  };

  connection& connection_;
  std::map<std::uint16_t, std::deque<numbered_frame>> channels_;
  std::uint64_t last_number_ = 0;
  std::size_t size_ = 0;
};

}  // namespace posthorn::gateway
