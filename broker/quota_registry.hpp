// The quotas of all virtual hosts as this node applies them: whether a publish has to wait, and how much of the disk and of the
// total rate is left for those without a quota. access/quota.hpp has the arithmetic.
//
// Nobody is woken. A publisher that has to wait is told when to ask again.
//
// Owns      an account for each virtual host.
// Threads   any. A publisher takes no lock.
#pragma once

#include "access/access_registry.hpp"
#include "broker/problems.hpp"
#include "broker/queues/quota_account.hpp"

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

// The members of a cluster tell each other this.
struct quota_report {
  using counts = std::map<std::string, std::uint64_t, std::less<>>;
  counts stored{};                            // of virtual hosts with a quota of bytes
  counts published{};                         // of those with a rate, since the start
  std::uint64_t shared_published = 0;         // the same of those that share the rest of the total
  std::optional<std::uint64_t> spare_room{};  // of its disk, beside what it keeps; nothing: it keeps none

  friend bool operator==(const quota_report&, const quota_report&) = default;
};

struct quota_wait {
  enum class reason : std::uint8_t { rate, little_room, own_size, kept_room, no_rate };
  reason why;
  std::chrono::nanoseconds ask_again_after;

  // Only an operator or a consumer ends it, so that the client is told.
  [[nodiscard]] bool blocks() const noexcept { return why != reason::rate && why != reason::little_room; }
  [[nodiscard]] std::string_view text() const noexcept;
};

// A publisher keeps its turn while it waits, so that none is overtaken for ever.
struct quota_turn {
  std::int64_t rate = 0;  // at which it was taken; 0: the publisher has none
  std::chrono::nanoseconds at{0};
};

class quota_registry {
public:
  using time = std::chrono::nanoseconds;  // of the steady clock

  // Makes it if there is none.
  [[nodiscard]] std::shared_ptr<quota_account> account_of(const std::string& vhost);
  // The quotas are those of this registry from now on.
  void follow(const access_registry& access);
  // Refuses a quota that cannot be kept.
  [[nodiscard]] result<void> check(const access_command& command, const access_registry& access,
                                   const node_context& node) const;

  // --- publishers ---

  // False: there is no quota, and nobody has to ask.
  [[nodiscard]] bool is_in_use() const noexcept { return is_in_use_.load(std::memory_order_relaxed); }
  // Nothing: the publish goes on. The publisher has `in_flight` bytes that no queue has settled. Without `turn` it does not
  // wait, and a refusal takes nothing of the rate.
  [[nodiscard]] std::optional<quota_wait> admit(quota_account& of, quota_turn* turn, std::uint64_t in_flight,
                                                time now);
  // So many messages with so many bytes of bodies have gone to queues.
  void count(const quota_account& of, std::uint64_t message_count, std::uint64_t body_size) noexcept;

  // --- the disk and the other nodes ---

  // Once a second.
  void look_at_disk(const node_context& node);
  // New messages may take so many bytes of the store's disk, before the alarm.
  void on_room(std::uint64_t room);
  [[nodiscard]] quota_report report() const;
  // Gives the last reports of all members that run. A node that keeps no queues keeps no room.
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
  // Virtual hosts without a quota of bytes may publish so many until the disk is looked at again.
  std::atomic<std::int64_t> allowance_{INT64_MAX};
  std::atomic<bool> has_no_room_{false};

  mutable std::mutex mutex_;  // guards what follows
  using account_map = std::map<std::string, std::shared_ptr<quota_account>, std::less<>>;
  account_map accounts_, limited_;  // all of them, and those with a quota
  std::optional<std::uint64_t> room_, spare_elsewhere_;
  std::size_t other_count_ = 0;
  bool keeps_queues_ = true;
};

using quota_book [[deprecated("use quota_registry")]] = quota_registry;

}  // namespace posthorn
