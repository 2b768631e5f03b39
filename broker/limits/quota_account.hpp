// The quota account of a virtual host: its usage and its limits. broker/limits/quota_registry.hpp keeps all
// accounts.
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

// Publishers that share a rate reserve their time slots here.
struct rate_line {
  std::atomic<std::int64_t> rate{-1};  // publishes per second; negative if unlimited
  std::atomic<std::chrono::nanoseconds> next{std::chrono::nanoseconds{0}};
  std::atomic<std::uint64_t> taken{0};  // slots used by this node's clients since startup
};

struct quota_account {
  std::atomic<std::int64_t> size_max{-1};          // negative if there is no byte quota
  std::atomic<std::int64_t> stored{0};             // bytes in the mailboxes that run on this node
  std::atomic<std::uint64_t> stored_elsewhere{0};  // bytes that the other nodes have reported
  rate_line publishes;

  [[nodiscard]] std::uint64_t used() const noexcept {
    return static_cast<std::uint64_t>(stored.load(std::memory_order_relaxed)) +
           stored_elsewhere.load(std::memory_order_relaxed);
  }
};

// One mailbox's part of an account, which is counted for the lifetime of this object.
class stored_share {
public:
  // If `in` is null, the mailbox is charged to no account.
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
