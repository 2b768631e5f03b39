// The holds and reservations of one transaction in the queues of one journal.
//
// Threads   the executor's jobs.
#pragma once

#include "broker/transactions/journal_context.hpp"

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace posthorn::two_phase_commit {

// Returns the reply that ends the request, or nullopt if the mailbox is usable or deleted [amqp 26].
[[nodiscard]] std::optional<commit_reply> obstacle_of(const found_mailbox& found, const std::string& name);
[[nodiscard]] commit_reply refusal_reply(std::string text);

class local_part : public std::enable_shared_from_this<local_part> {
public:
  // Only the identity of `of` is used here, not its answers.
  local_part(journal_context& in, const part_record& of);

  // Checks the targets, and asks the queues. `then` is called once, unless `abort` comes first. Its status is `done`
  // if all queues have agreed, and otherwise the caller must abort.
  void acquire(const commit_request& request, reply_handler then);
  // Makes the holds of a stored record, which the queues claim when they open.
  void restore(const part_record& stored);
  [[nodiscard]] bool is_overdue() const;

  // Makes the holds irrevocable. Acks become erasures of the `decision`, unless that is null. Returns false if a
  // queue has failed since it granted its hold.
  [[nodiscard]] bool seal(outgoing* decision);
  // Returns the answers that their queues have yet to write, and that must survive a restart.
  [[nodiscard]] part_record to_record() const;
  [[nodiscard]] const part_record& identity() const noexcept { return identity_; }
  [[nodiscard]] bool has_recorded_holds() const;
  [[nodiscard]] std::map<mailbox_id, std::shared_ptr<void>> take_reservations();

  // The transaction is committed. `then` is called when the recorded answers are durable.
  void apply(std::function<void()> then);
  // Repeats the request to queues that were stopped or unknown.
  void remind_queues();
  void abort();

private:
  struct queue_share {
    std::string name{};
    std::shared_ptr<queue_port> port{};  // It is null in a restored part.
    hold_ptr hold = std::make_shared<transaction_hold>();
    journal_batch erasures{};
  };

  [[nodiscard]] std::optional<commit_reply> add_source(const queue_answers& source);
  [[nodiscard]] std::optional<commit_reply> add_target(const commit_target& target);
  queue_share& share_of(const std::shared_ptr<queue_port>& port);
  [[nodiscard]] found_mailbox find_source(mailbox_id id, const std::string& name) const;
  void listen(mailbox_id id, transaction_hold& hold);
  void on_held(mailbox_id id, const std::variant<transaction_hold::granted, refusal>& answer);
  void on_applied(mailbox_id id);
  void notify(mailbox_id id, const queue_share& queue);

  journal_context& in_;
  const part_record identity_;
  const std::int64_t began_at_;
  std::map<mailbox_id, queue_share> queues_;
  std::map<mailbox_id, std::shared_ptr<void>> reservations_;
  std::size_t awaited_count_ = 0;
  reply_handler when_held_;
  std::function<void()> when_applied_;
};

}  // namespace posthorn::two_phase_commit
