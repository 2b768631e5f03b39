// The account of a virtual host: how much its messages take, and how much they may. broker/quota_registry.hpp keeps all of them.
//
// Threads   any; a `stored_share` belongs to the actor of its mailbox.
#pragma once

#include "access/quota.hpp"

#include <atomic>
#include <chrono>
#include <cstdint>
#include <memory>
#include <utility>

namespace posthorn {

// Those who share a rate take their turns here.
struct rate_line {
  std::atomic<std::int64_t> rate{-1};  // publishes a second; negative: any number
  std::atomic<std::chrono::nanoseconds> next{std::chrono::nanoseconds{0}};
  std::atomic<std::uint64_t> taken{0};  // turns of this node's clients, since the start
};

struct quota_account {
  std::atomic<std::int64_t> size_max{-1};          // negative: it has no such quota
  std::atomic<std::int64_t> stored{0};             // by the mailboxes that work on this node
  std::atomic<std::uint64_t> stored_elsewhere{0};  // as the other nodes have said
  rate_line publishes;

  [[nodiscard]] std::uint64_t used() const noexcept {
    return static_cast<std::uint64_t>(stored.load(std::memory_order_relaxed)) +
           stored_elsewhere.load(std::memory_order_relaxed);
  }
};

// The part of one mailbox, which is counted as long as this lives.
class stored_share {
public:
  // Null: the mailbox counts nowhere.
  explicit stored_share(std::shared_ptr<quota_account> in) noexcept : account_{std::move(in)} {}
  ~stored_share() { set(0, 0); }
  stored_share(const stored_share&) = delete;
  stored_share& operator=(const stored_share&) = delete;

  void set(std::uint64_t message_count, std::uint64_t body_size) noexcept {
    const auto now = static_cast<std::int64_t>(message_count * quota_message_cost + body_size);
    if (now != counted_ && account_)
      account_->stored.fetch_add(now - std::exchange(counted_, now), std::memory_order_relaxed);
  }

private:
  std::shared_ptr<quota_account> account_;
  std::int64_t counted_ = 0;
};

}  // namespace posthorn
