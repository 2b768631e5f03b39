#include "gateway/core/parked_frames.hpp"

#include "gateway/core/connection.hpp"

#include <iterator>

namespace posthorn::gateway {

bool parked_frames::park(std::uint16_t channel, std::string_view frame) {
  constexpr std::size_t size_max = std::size_t{1} << 20U;
  if (size_ >= size_max) {
    connection_.stall();
    return false;
  }
  channels_[channel].emplace_back(frame);
  size_ += sizeof(std::string) + frame.size();
  return true;
}

// The connection retries stalled input at the end of each event.
void parked_frames::wake() {
  if (!empty()) connection_.handle().post([&client = connection_] { client.stall(); });
}

bool parked_frames::replay(const std::function<bool(std::uint16_t, std::string_view)>& handle) {
  auto& slice = connection_.worker().turn;
  const auto may_continue = [this] { return !connection_.is_stalled() && !connection_.is_closing(); };
  for (auto at = channels_.begin(); at != channels_.end() && may_continue();) {
    auto& frames = at->second;
    while (!frames.empty() && may_continue() && handle(at->first, frames.front())) {
      size_ -= sizeof(std::string) + frames.front().size();
      frames.pop_front();
      slice.spend(1);
      if (!slice.is_over()) continue;
      connection_.stall();
      wake();
    }
    at = frames.empty() ? channels_.erase(at) : std::next(at);
  }
  return may_continue();
}

}  // namespace posthorn::gateway
