// All transactional ids of one coordinator, as a plain value: requests, the replies of participants and time go in,
// and replies, steps and records come out.
//
// Its owner sends a reply or a step only when all changes up to it are durable.
#pragma once

#include "base/result.hpp"
#include "mailbox/kafka/group_table.hpp"
#include "mailbox/kafka/transactional_producer.hpp"

namespace posthorn::kafka {

struct transaction_table_settings {
  std::uint64_t seed = 0;  // Producer ids derive from it, so it must differ from that of every other table.
  std::int32_t coordinator = 0;
  std::int64_t timeout_max = 0;  // A full table forgets the ids that have been idle for longer.
  std::size_t size_max = transaction_limits::coordinator_size_max;
};

class transaction_table {
public:
  explicit transaction_table(const transaction_table_settings& settings) noexcept
      : settings_{settings}, random_{settings.seed}, steps_{settings.seed / 2} {}

  // Fills a new table. `follows_gap` means that later changes may have been lost.
  // `corrupted`: a record cannot be read, and the table must not be used.
  [[nodiscard]] result<void> restore(const group_records& stored, bool follows_gap,
                                     const group_environment& at);

  // Replies to the ticket exactly once, in this call or a later one.
  void on(group_ticket ticket, const std::string& id, const transaction_request& request,
          const group_environment& at, transaction_effects& out);
  [[nodiscard]] step_reply on_inquiry(const step_request& request, const group_environment& at);
  // Each of these steps needs one call of `on_reply`, with `wait` if it has failed.
  [[nodiscard]] std::vector<outgoing_step> take_steps(std::int64_t now) { return steps_.take_due(now); }
  void on_reply(std::uint64_t ticket, const step_reply& reply, const group_environment& at,
                transaction_effects& out);
  void on_time(const group_environment& at, transaction_effects& out);
  // Returns when `on_time` and `take_steps` are due, or INT64_MAX. That is each second while a transaction is unfinished.
  [[nodiscard]] std::int64_t next_deadline() const noexcept;

  [[nodiscard]] bool has_changes() const noexcept { return has_urgent_change_; }
  // These records must be written together.
  [[nodiscard]] group_records take_changes();
  // Estimates the memory that all ids take.
  [[nodiscard]] std::size_t size() const noexcept { return size_; }
  [[nodiscard]] std::size_t unfinished_count() const noexcept { return unfinished_.size(); }
  // Returns the date at which the oldest unfinished transaction began.
  [[nodiscard]] std::optional<std::int64_t> oldest_date() const noexcept;
  // Returns the oldest unfinished transaction, if it began up to this date.
  [[nodiscard]] std::optional<transaction_description> unfinished_since(std::int64_t date) const;

private:
  struct entry {
    explicit entry(stored_transactional_id stored) noexcept : state{std::move(stored)} {}

    transactional_producer state;
    // The indexes contain the entry under these values.
    std::int64_t producer = -1, due = INT64_MAX, since = 0;
    std::size_t counted = 0;  // Its part of `size_`.
  };
  using place = std::map<std::uint64_t, entry>::iterator;
  using time_index = std::set<std::pair<std::int64_t, std::uint64_t>>;

  [[nodiscard]] transaction_context context(const group_environment& at, transaction_effects& out,
                                            group_ticket ticket = 0);
  [[nodiscard]] place find(const std::string& id);
  [[nodiscard]] place find(std::int64_t producer);

  void handle(const std::string& id, const transaction_init& request, const transaction_context& at);
  void handle(const std::string& id, const transaction_add& request, const transaction_context& at);
  void handle(const std::string& id, const transaction_end& request, const transaction_context& at);
  void handle(const std::string& id, const transaction_abort& request, const transaction_context& at);
  void handle(const std::string& id, const transaction_describe& request, const transaction_context& at);
  void handle(const std::string& id, const transaction_list& request, const transaction_context& at);
  template <class Request>
  void pass_on(place found, const Request& request, error_code if_unknown, const transaction_context& at);
  // Describes the limit that the request exceeds, or returns an empty string.
  [[nodiscard]] std::string exceeded_limit(const transactional_producer& of,
                                           const transaction_add& request) const;

  place insert(std::uint64_t number, stored_transactional_id stored);
  // Removes the ids that have been idle since this date, the oldest first, until `size_` is at most `size_max`.
  void forget_idle(std::int64_t date, std::size_t size_max);
  // Brings the records, the size and the indexes in line with an entry that may have changed.
  void settle(place found, const transaction_context& at);

  transaction_table_settings settings_;
  std::uint64_t random_, last_number_ = 0;
  step_queue steps_;
  std::map<std::uint64_t, entry> entries_;  // By the numbers of their records, to which the indexes refer.
  std::map<std::string, std::uint64_t> by_id_;
  std::map<std::int64_t, std::uint64_t> by_producer_;
  time_index deadlines_, unfinished_, idle_;
  std::size_t size_ = 0;
  std::int64_t swept_at_ = 0;
  std::set<std::uint64_t> changed_;
  bool has_urgent_change_ = false;
};

}  // namespace posthorn::kafka
