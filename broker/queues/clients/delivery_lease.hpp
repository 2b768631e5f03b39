// Decides whether deliveries of a replicated queue may still be sent to their client. While they were in
// transit, or while the node was paused, the queue may have delivered the same messages to another consumer
// (ADR 18).
//
// Ownership   shared by the proxy of a Raft group, which writes it, and the deliveries that it has sent to
//             connections.
// Threads     any.
#pragma once

#include "broker/messages.hpp"

#include <atomic>
#include <cstdint>
#include <functional>
#include <utility>

namespace posthorn {

class delivery_lease {
public:
  enum class state : std::uint8_t {
    valid,
    expired,  // the deliveries wait, in order
    revoked,  // permanent: the connection returns them as `released`
  };

  explicit delivery_lease(std::function<void(const connection_actor&)> on_awaited)
      : on_awaited_{std::move(on_awaited)} {}

  // Times are those of `node_context::now`.
  [[nodiscard]] state at(std::int64_t now) const noexcept {
    const auto end = end_.load();
    return now < end ? state::valid : end == never ? state::revoked : state::expired;
  }
  // The connection gets an empty `deliver` when it should check the lease again.
  void await(const connection_actor& by) const { on_awaited_(by); }

  void set_end(std::int64_t end) noexcept { end_ = end; }
  void revoke() noexcept { end_ = never; }

private:
  static constexpr std::int64_t never = INT64_MIN;

  const std::function<void(const connection_actor&)> on_awaited_;
  std::atomic<std::int64_t> end_{0};
};

}  // namespace posthorn
