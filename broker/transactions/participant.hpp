// Prepares and applies the parts of transactions in one journal. It never decides: a prepared part waits for the
// coordinator's outcome, also across restarts and changes of leader.
//
//   holding --on_held--> writing --on_written--> prepared --finish--> finishing --forget--> gone
//
// Threads   the executor's jobs.
#pragma once

#include "broker/transactions/local_part.hpp"

#include <cstddef>
#include <functional>
#include <list>
#include <map>
#include <memory>
#include <vector>

namespace posthorn::two_phase_commit {

// A journal has up to this many parts, and as many decisions.
inline constexpr std::size_t unfinished_count_max = 16'384;
[[nodiscard]] commit_reply too_many_unfinished(const journal_context& in);
// A journal that is missing from the cluster metadata counts as lost only for a record that has waited this many
// milliseconds here.
inline constexpr std::int64_t lost_journal_wait = 10'000;

class participant {
public:
  using outcome_handler = std::function<void(transaction_outcome)>;

  explicit participant(journal_context& in) noexcept : in_{in} {}

  void restore(const part_record& stored);
  void prepare(const commit_request& request, const reply_handler& reply);
  // Replies when the part's record is erased, since the coordinator then forgets its decision.
  void commit(const transaction_id& id, const reply_handler& reply);
  void abort(const transaction_id& id);
  void release(const transaction_id& id) { reservations_.erase(id); }

  // Applies the rejects that this journal's coordinator has committed.
  void adopt(const std::shared_ptr<local_part>& committed);
  // Calls `then` when the journal has no part of the transaction.
  void when_finished(const transaction_id& id, std::function<void()> then);
  [[nodiscard]] bool has_part(const transaction_id& id) const { return parts_.contains(id); }
  // Asks the coordinator, and applies its reply. The part must exist.
  void inquire(const transaction_id& id, const outcome_handler& then);

  void on_tick();
  [[nodiscard]] bool is_idle() const noexcept { return parts_.empty() && reservations_.empty(); }

private:
  enum class phase : std::uint8_t { holding, writing, prepared, finishing };
  struct part {
    std::shared_ptr<local_part> queues;
    std::int64_t known_since = 0;
    std::int64_t due = 0;  // The time of the next inquiry, or of the next reminder to the queues.
    phase now = phase::holding;
    transaction_outcome outcome{};
    bool is_stored = false, is_inquiring = false;
    reply_handler on_prepared{}, on_committed{};
    std::vector<std::function<void()>> waiters{};
  };
  struct reservation {
    std::map<mailbox_id, std::shared_ptr<void>> by_queue;
    std::int64_t expires_at = 0;
  };

  part& add(const std::shared_ptr<local_part>& queues, phase first, std::int64_t due_in);
  void on_held(const transaction_id& id, const commit_reply& held);
  void on_written(const transaction_id& id);
  void cancel(const transaction_id& id, const commit_reply& why);
  [[nodiscard]] commit_reply prepared_reply(const transaction_id& id) const;
  void learn(const transaction_id& id, transaction_outcome outcome);
  [[nodiscard]] transaction_outcome on_inquired(const transaction_id& id, const result<commit_reply>& reply);
  void finish(const transaction_id& id);
  void erase_record(const transaction_id& id);
  void forget(const transaction_id& id);
  void check(const transaction_id& id, part& one);
  [[nodiscard]] bool is_client_gone(const transaction_id& id) const;

  journal_context& in_;
  std::map<transaction_id, part> parts_;
  // These outlive their parts, since the messages come later, through an outbox.
  std::map<transaction_id, reservation> reservations_;
  // Dropping a reply may run jobs, and a journal drops its callbacks under a lock. So the replies wait here.
  std::list<reply_handler> awaiting_lease_;
};

}  // namespace posthorn::two_phase_commit
