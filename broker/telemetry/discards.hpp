// Reports the discards that neither a client nor an operator asked for. Each is counted, logged, and listed as a
// problem. A TTL, a length limit and a consumer's reject are requests: mailboxes report these as departures, which are only
// counted.
//
// Threads   any. Times are in milliseconds.
// Limits    `subjects_max` subjects for each cause; further ones share one entry.
#pragma once

#include "broker/telemetry/problems.hpp"
#include "mailbox/queue/departure.hpp"

#include <atomic>

namespace posthorn {

struct node_context;

// Each comment names the subject of the cause.
enum class discard_cause : std::uint8_t {
  link_unroutable,       // a link's connection name
  amqp10_rejected,       // a user
  zmtp_rejected,         // a user
  mqtt_slow_client,      // a client id
  mqtt_packet_size,      // a client id
  mqtt_overload,         // an exchange
  subscription_refused,  // a user
  invalid_actor_id,      // a kind
};
inline constexpr std::size_t discard_cause_count =
    static_cast<std::size_t>(discard_cause::invalid_actor_id) + 1;
[[nodiscard]] std::string_view to_string(discard_cause cause) noexcept;
// Returns the `detail` for an unroutable message.
[[nodiscard]] std::string route_detail(std::string_view exchange, std::string_view routing_key);

class discard_log {
public:
  static constexpr std::size_t subjects_max = 100;
  static constexpr std::int64_t log_interval = 60'000, listed_for = 3'600'000;

  explicit discard_log(const node_context& node) : node_{node} {}

  // `detail` describes the last of the `count` discards. It may be empty, and may contain any bytes.
  void note(discard_cause cause, std::string_view vhost, std::string_view subject, std::string_view detail,
            std::uint64_t count = 1);
  void count(departure_count left) noexcept {
    departed_[static_cast<std::size_t>(left.why)].fetch_add(left.count, std::memory_order_relaxed);
  }
  // Logs the counts that have waited for `log_interval`, and removes old entries. Call it every second.
  void sweep();

  void find_problems(std::vector<problem>& out) const;
  [[nodiscard]] std::uint64_t total(discard_cause cause) const;
  [[nodiscard]] std::uint64_t total(departure why) const noexcept {
    return departed_[static_cast<std::size_t>(why)];
  }

private:
  // The virtual host and the subject. Both are empty in the shared entry.
  using key = std::pair<std::string, std::string>;
  using key_view = std::pair<std::string_view, std::string_view>;
  struct key_less {
    using is_transparent = void;
    bool operator()(const key_view& a, const key_view& b) const noexcept { return a < b; }
  };
  struct entry {
    std::int64_t since = 0;  // by the wall clock
    std::int64_t last_at = 0, log_at = 0;
    std::uint64_t count = 0, unlogged_count = 0;
    std::string detail{};
  };
  struct cause_state {
    std::uint64_t total = 0;
    std::map<key, entry, key_less> entries;
  };

  [[nodiscard]] static std::string take_line(std::size_t cause, const key& where, entry& one,
                                             std::int64_t now);

  const node_context& node_;
  mutable std::mutex mutex_;
  std::array<cause_state, discard_cause_count> causes_;
  std::array<std::atomic<std::uint64_t>, departure_names.size()> departed_{};
};

}  // namespace posthorn
