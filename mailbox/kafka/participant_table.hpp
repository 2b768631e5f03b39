// The transactions that one participant takes part in, by producer.
//
// Invariants
//   X1  A participant accepts transactional data only while that producer and epoch have a transaction open.
//   X2  It never opens or ends a serial up to `ended`, and each producer has at most one open serial.
//   X3  It never decides an outcome. It asks the coordinator.
//
// Threads   plain values. Times are cluster time in milliseconds.
#pragma once

#include "mailbox/kafka/error_code.hpp"
#include "mailbox/kafka/transaction_steps.hpp"

#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace posthorn::kafka {

inline constexpr std::string_view participant_key_prefix = "kp";

[[nodiscard]] std::string participant_key(std::int64_t producer);

// A participant's share of an open transaction.
struct transaction_part {
  step_request opened{};
  std::int64_t first_offset = -1;
  std::int64_t count = 0;   // The participant raises it for each write that it accepts.
  bool is_suspect = false;  // Some of its data may have been lost.

  [[nodiscard]] step_request inquiry() const noexcept;
};

struct participant_entry {
  using part = transaction_part;
  struct outcome {
    step_reply reply{};
    std::optional<part> closed{};  // The caller commits or aborts its data.
    bool has_changed = false;
  };

  producer_identity producer{};
  std::int64_t ended = 0, seen_at = 0;
  bool was_committed = false;  // The outcome of the serial `ended`.
  std::optional<part> open{};

  // An unknown producer starts with a default entry. `gap_at` is when the participant last lost records, or 0.
  // The reply is `wait` if an older transaction is still open; the caller then sends `open->inquiry()`.
  // The reply is never `full`: the caller checks its limits if the request `opens`.
  outcome on(const step_request& request, std::int64_t now, std::int64_t gap_at);
  [[nodiscard]] bool opens(const step_request& request) const noexcept;
  // Returns the error for transactional data of this epoch and `transaction_owner`.
  [[nodiscard]] error_code admit(std::int16_t epoch, std::int64_t owner) const noexcept;

  [[nodiscard]] std::string stored() const;
  [[nodiscard]] static std::optional<participant_entry> read(std::string_view stored);
};

// Returns the commit or abort that the reply to an inquiry calls for, or nullopt if the outcome is not known yet.
[[nodiscard]] std::optional<step_request> step_after_inquiry(step_request inquiry, step_reply reply) noexcept;

class participant_table {
public:
  static constexpr std::int64_t inquiry_interval = 5000, closed_lifetime = topic_settings::day;
  static constexpr std::size_t closed_max = 10'000;

  [[nodiscard]] const participant_entry* find(std::int64_t producer) const;
  // nullopt removes the entry.
  void set(std::int64_t producer, const std::optional<participant_entry>& entry);
  // Returns the producers that have a transaction open.
  [[nodiscard]] const std::set<std::int64_t>& open() const noexcept { return open_; }
  // Returns the lowest first offset of the open transactions, or INT64_MAX.
  [[nodiscard]] std::int64_t first_open_offset() const noexcept;

  // Returns an inquiry for each open transaction that is suspect or overdue. Send them every `inquiry_interval`.
  [[nodiscard]] std::vector<step_request> inquiries(std::int64_t now) const;
  // Returns the producers whose closed entries are too old or too many, as many as fit one write.
  [[nodiscard]] std::vector<std::int64_t> forgettable(std::int64_t now) const;

private:
  std::map<std::int64_t, participant_entry> all_;
  std::set<std::int64_t> open_, first_offsets_;
  std::set<std::pair<std::int64_t, std::int64_t>> closed_by_age_;  // `seen_at` and producer.
};

}  // namespace posthorn::kafka
