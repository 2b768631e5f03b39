// Enforces the quotas of all virtual hosts on this node. It decides whether a publish has to wait, and how
// much disk space and total rate remain for virtual hosts without a quota. access/quota.hpp has the
// arithmetic.
//
// The registry wakes no publisher. A publisher that has to wait is told when to retry.
//
// Owns      an account for each virtual host.
// Threads   any. A publisher takes no lock.
#pragma once

#include "access/access_registry.hpp"
#include "broker/limits/quota_account.hpp"
#include "broker/telemetry/problems.hpp"

#include <atomic>
#include <chrono>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn {

class metrics_text;
struct node_context;

// New messages may take so many bytes before the disk's alarm. Counting the free pages inside of the file takes time.
[[nodiscard]] std::uint64_t room_for_messages(const node_context& node, bool with_free_pages);

// The usage that the members of a cluster report to each other.
struct quota_report {
  using counts = std::map<std::string, std::uint64_t, std::less<>>;
  counts stored{};                            // bytes, for virtual hosts with a byte quota
  counts published{};                         // publishes since startup, for those with a rate
  std::uint64_t shared_published = 0;         // the same for those that share the remaining rate
  std::optional<std::uint64_t> spare_room{};  // unreserved disk space; nullopt if it reserves none

  friend bool operator==(const quota_report&, const quota_report&) = default;
};

struct quota_wait {
  enum class reason : std::uint8_t { rate, little_room, own_size, kept_room, no_rate };
  reason why;
  std::chrono::nanoseconds ask_again_after;

  // Returns true if only an operator or a consumer can end the wait, so the client is notified that it is
  // blocked.
  [[nodiscard]] bool blocks() const noexcept { return why != reason::rate && why != reason::little_room; }
  [[nodiscard]] std::string_view text() const noexcept;
};

// A publisher keeps its time slot while it waits, so that no publisher starves.
struct quota_turn {
  std::int64_t rate = 0;  // the rate at which the slot was reserved; 0 if there is no slot
  std::chrono::nanoseconds at{0};
};

class quota_registry {
public:
  using time = std::chrono::nanoseconds;  // of the steady clock

  // Returns the account of a virtual host, and creates it if necessary.
  [[nodiscard]] std::shared_ptr<quota_account> account_of(const std::string& vhost);
  // Updates the quotas from the access registry.
  void follow(const access_registry& access);
  // Rejects a quota that cannot be guaranteed.
  [[nodiscard]] result<void> check(const access_command& command, const access_registry& access,
                                   const node_context& node) const;

  // --- publishers ---

  // Returns false if no quota is set, in which case publishers need not call `admit`.
  [[nodiscard]] bool is_in_use() const noexcept { return is_in_use_.load(std::memory_order_relaxed); }
  // Returns nullopt if the publish may proceed. `in_flight` is the size of the publisher's messages that no
  // queue has confirmed or rejected yet. If `turn` is null, the publisher does not wait, and a rejection uses
  // none of the rate.
  [[nodiscard]] std::optional<quota_wait> admit(quota_account& of, quota_turn* turn, std::uint64_t in_flight,
                                                time now);
  // Returns the wait of the next publish if that `blocks`. It uses none of the rate.
  [[nodiscard]] std::optional<quota_wait> blocking_wait(quota_account& of) noexcept;
  // Returns the allowed publishes per second, or a negative number if there is no limit.
  [[nodiscard]] std::int64_t rate_of(quota_account& of) noexcept {
    return line_of(of).rate.load(std::memory_order_relaxed);
  }
  // Uses the rate for further publishes that came with an admitted one. Returns how long the next has to wait.
  [[nodiscard]] time charge(quota_account& of, std::uint64_t count, time now) noexcept;
  // Counts messages that were routed to queues, and the bytes of their bodies.
  void count(const quota_account& of, std::uint64_t message_count, std::uint64_t body_size) noexcept;

  // --- the disk and the other nodes ---

  // Call this once a second.
  void look_at_disk(const node_context& node);
  // Sets how many bytes new messages may use on the store's disk before the disk alarm is set.
  void on_room(std::uint64_t room);
  [[nodiscard]] quota_report report() const;
  // Receives the latest reports of all running members. A node that hosts no queues reserves no disk space.
  void on_reports(std::span<const quota_report* const> others, bool keeps_queues);
  // Counts the publishes that a member had between two of its reports.
  void on_published(const quota_report& before, const quota_report& after, time now);

  // --- operators ---

  void find_problems(std::vector<problem>& out) const;
  void add_metrics(metrics_text& out) const;

private:
  [[nodiscard]] std::optional<quota_wait> wait_for_size(const quota_account& of,
                                                        std::uint64_t in_flight) const noexcept;
  [[nodiscard]] rate_line& line_of(quota_account& account) noexcept;
  [[nodiscard]] std::uint64_t kept_now() const;
  [[nodiscard]] std::optional<std::uint64_t> spare_now() const;
  void share_room();
  [[nodiscard]] result<void> check_size(const std::string& vhost, std::uint64_t size,
                                        std::uint64_t room) const;

  std::atomic<bool> is_in_use_{false};
  rate_line shared_;  // of virtual hosts without a rate
  // The bytes that virtual hosts without a byte quota may publish until the next disk check.
  std::atomic<std::int64_t> allowance_{INT64_MAX};
  std::atomic<bool> has_no_room_{false};

  mutable std::mutex mutex_;  // guards what follows
  using account_map = std::map<std::string, std::shared_ptr<quota_account>, std::less<>>;
  account_map accounts_, limited_;  // all of them, and those with a quota
  std::optional<std::uint64_t> room_, spare_elsewhere_;
  std::size_t other_count_ = 0;
  bool keeps_queues_ = true;
};

}  // namespace posthorn
