#include "gateway/core/parked_frames.hpp"

#include "gateway/core/connection.hpp"

#include <iterator>
#include <utility>

namespace posthorn::gateway {

bool parked_frames::park(std::uint16_t channel, std::string_view frame) {
  constexpr std::size_t size_max = std::size_t{1} << 20U;
  if (size_ >= size_max) {
    connection_.stall();
    return false;
  }
  channels_[channel].push_back({++last_number_, std::string{frame}});
  size_ += sizeof(numbered_frame) + frame.size();
  return true;
}

bool parked_frames::is_ahead(std::uint16_t channel, std::uint16_t other) const {
  const auto first_of = [this](std::uint16_t which) {
    const auto found = channels_.find(which);
    return found == channels_.end() ? last_number_ + 1 : found->second.front().number;
  };
  return first_of(channel) < first_of(other);
}

// The connection retries stalled input at the end of each event.
void parked_frames::wake() {
  if (!empty()) connection_.handle().post([&client = connection_] { client.stall(); });
}

bool parked_frames::replay(const std::function<bool(std::uint16_t, std::string_view)>& handle) {
  auto& slice = connection_.worker().turn;
  const auto may_continue = [this] { return !connection_.is_stalled() && !connection_.is_closing(); };
  auto size_before = size_;
  for (auto at = channels_.begin(); at != channels_.end() && may_continue();) {
    auto& frames = at->second;
    while (!frames.empty() && may_continue() && handle(at->first, frames.front().encoded)) {
      size_ -= sizeof(numbered_frame) + frames.front().encoded.size();
      frames.pop_front();
      slice.spend(1);
      if (!slice.is_over()) continue;
      connection_.stall();
      wake();
    }
    at = frames.empty() ? channels_.erase(at) : std::next(at);
    // A frame may have waited for one of a later channel.
    if (at == channels_.end() && std::exchange(size_before, size_) != size_) at = channels_.begin();
  }
  return may_continue();
}

}  // namespace posthorn::gateway
