// The producer of one transactional id, and the two-phase commit of its transactions. Times are in milliseconds.
//
//   none --add--> open --commit, and all participants pass the check--> ending --all have confirmed--> none
//                 open --abort, timeout, new epoch or failed check----> ending
//
// 1. The next transaction can be open while the last one is ending. Its participants learn of it only afterwards.
// 2. An open transaction of an older epoch can only abort.
// 3. Every request gets exactly one reply. At most one request waits, and a newer one replaces it.
// 4. A request does not name its transaction, so a delayed EndTxn could end half of the next one. The client has
//    abandoned the connection of such a request. Therefore EndTxn on another connection counts only when repeated.
#pragma once

#include "mailbox/kafka/step_queue.hpp"
#include "mailbox/kafka/transaction_records.hpp"
#include "mailbox/kafka/transaction_requests.hpp"

namespace posthorn::kafka {

struct transaction_reply {
  group_ticket ticket = 0;
  transaction_answer answer{};
};

enum class transaction_event : std::uint8_t { added, checked, committed, aborted, notified, finished };

struct transaction_effects {
  std::vector<transaction_reply> replies{};
  std::vector<transaction_event> events{};
  std::vector<std::string> warnings{};  // Refusals and forced aborts, for the log.
  std::vector<std::string> losses{};    // Each describes a transaction that took effect only in part.
};

// The circumstances of one request, reply or timer.
struct transaction_context {
  std::int64_t now, date;  // As in `group_environment`.
  transaction_effects& out;
  step_queue& steps;
  std::int32_t coordinator = 0;
  std::int64_t unused_producer = 0;
  group_ticket ticket = 0;
};

class transactional_producer {
public:
  // No reply or step has to wait until a `lazy` change is durable.
  enum class change : std::uint8_t { none, lazy, urgent };

  explicit transactional_producer(stored_transactional_id stored) noexcept : stored_{std::move(stored)} {}

  // Continues the stored transactions. `follows_gap` means that later changes may have been lost.
  void resume(bool follows_gap, const transaction_context& at);
  void on(const transaction_init& request, const transaction_context& at);
  void on(const transaction_add& request, const transaction_context& at);
  void on(const transaction_end& request, const transaction_context& at);
  void on(const transaction_abort& request, const transaction_context& at);
  void on_reply(const outgoing_step& step, const step_reply& reply, const transaction_context& at);
  [[nodiscard]] step_result on_inquiry(std::int64_t serial, const transaction_context& at);
  void on_time(const transaction_context& at);

  // Returns the `now` at which `on_time` is due, or INT64_MAX.
  [[nodiscard]] std::int64_t next_deadline(const transaction_context& at) const noexcept;
  [[nodiscard]] change take_change() noexcept { return std::exchange(change_, change::none); }
  [[nodiscard]] const stored_transactional_id& stored() const noexcept { return stored_; }
  // Returns null if all transactions are finished.
  [[nodiscard]] const stored_transaction* oldest() const noexcept;
  [[nodiscard]] transaction_description describe() const;
  // Returns the error for a request of this producer.
  [[nodiscard]] error_code check_producer(const producer_identity& producer) const noexcept;

private:
  enum class request_kind : std::uint8_t { none, init, add, commit, abort };

  [[nodiscard]] bool needs_new_id() const noexcept;
  [[nodiscard]] bool is_fenced() const noexcept;
  [[nodiscard]] std::int64_t timeout_date() const noexcept;
  [[nodiscard]] std::optional<error_code> immediate_answer(const transaction_end& request) const noexcept;

  void await(request_kind kind, const transaction_context& at);
  void answer_waiting(error_code code, const transaction_context& at);
  void raise_epoch(const transaction_context& at);
  void force_abort(const std::string& reason, const transaction_context& at);
  void on_opened(const participant_name& from, step_result result, const transaction_context& at);
  void on_checked(const participant_name& from, const step_reply& reply, const transaction_context& at);

  void advance(const transaction_context& at);
  void advance_open(const transaction_context& at);
  void complete_init(const transaction_context& at);
  void decide(bool commits, const transaction_context& at);
  void send_outcome(const transaction_context& at);
  void send(const participant_name& to, step_request request, const transaction_context& at);

  stored_transactional_id stored_;
  change change_ = change::none;
  std::optional<std::uint64_t> connection_;
  std::set<participant_name>
      awaited_;  // They owe a reply: about `ending` if there is one, else about `open`.

  // the request that waits
  request_kind waiting_ = request_kind::none;
  group_ticket waiting_ticket_ = 0;
  std::int64_t waits_until_ = INT64_MAX;

  // the open transaction
  std::map<participant_name, std::int64_t> unopened_;  // Each has the `began_at` for its step.
  request_kind requested_end_ = request_kind::none;
  bool is_checking_ = false, has_committed_part_ = false;
};

}  // namespace posthorn::kafka
