// Transactions [amqp 27]: publishes and answers wait for a commit, which hands them out.
#include "gateway/core/session_activity.hpp"

#include <algorithm>
#include <utility>

namespace posthorn::gateway {

namespace {

// The transactions of one connection may hold so many bytes. The socket has to be read until the commit comes, so beyond the
// limit a publish is refused. One message is always taken, however large.
constexpr std::size_t transactions_max = std::size_t{64} << 20;
// The transactions of all connections may hold so many times `memory.publishes_max`. Beyond that, each connection may still
// hold its share.
constexpr std::uint64_t transactions_factor = 8;
constexpr std::size_t transactions_share = std::size_t{1} << 20;

}  // namespace

std::optional<refusal> broker_session::hold(transaction& tx, session_channel& c, envelope_ptr message,
                                            bool mandatory) {
  if (tx.is_expired()) return std::nullopt;  // Its commit reports the error.
  node_.mark_fan_out(message, c.route.queues.size());
  transaction::publish next{std::move(message), c.route.queues, c.route.replies,
                            c.route.figures,    mandatory,      lease_ == lease_state::held};
  next.sender = c.sender;
  if (auto no = reserve_held(next.size())) return no;
  connection_.worker().turn.spend(next.queues.size());
  note_work(tx);
  tx.add(std::move(next));
  return std::nullopt;
}

std::optional<refusal> broker_session::reserve_held(std::size_t size) {
  const auto held = active_->transactions_size;
  if (held != 0 && held + size > transactions_max) {
    return refusal{refusal::kind::precondition_failed,
                   "the transactions of this connection hold " + std::to_string(held) + " of " +
                       std::to_string(transactions_max) + " bytes, and the next message takes " +
                       std::to_string(size) + ": commit more often"};
  }
  const auto all = static_cast<std::uint64_t>(std::max<std::int64_t>(0, node_.transactions.load()));
  if (held > transactions_share && all + size > node_.publishes.max() * transactions_factor) {
    excuse_deliveries();
    return refusal{refusal::kind::precondition_failed,
                   "the transactions of all connections hold " + std::to_string(all) +
                       " bytes, and this connection's hold " + std::to_string(held) +
                       ": commit more often, or set memory.publishes_max higher"};
  }
  count_held(static_cast<std::int64_t>(size));
  watch_transaction_ages();
  return std::nullopt;
}

void broker_session::note_work(transaction& tx) const {
  if (!tx.has_begun()) tx.begin(node_.now());
}

bool broker_session::is_too_old(const transaction& tx) const {
  const auto timeout = node_.transaction_times.timeout.count();
  return tx.is_expired() || (timeout != 0 && tx.age(node_.now()) > timeout);
}

// A timer outlives its connection, so it is short and repeats while transactions hold memory.
void broker_session::watch_transaction_ages() {
  using std::chrono::milliseconds;
  const milliseconds timeout = node_.transaction_times.timeout;
  if (timeout.count() == 0 || std::exchange(active_->is_age_check_due, true)) return;
  connection_.call_after(std::clamp(timeout, milliseconds{100}, milliseconds{5000}), [this] {
    active_->is_age_check_due = false;
    if (!is_open_ || active_->transactions_size == 0) return;
    for (auto* const tx : connection_.state_machine().open_transactions()) {
      if (tx->at() != transaction::step::gathering || tx->size() == 0 || !is_too_old(*tx)) continue;
      if (!tx->is_expired()) {
        connection_.log(node_context::severity::warning,
                        "connection " + connection_.peer() + ": a transaction with " +
                            std::to_string(tx->size()) +
                            " bytes has exceeded transactions.timeout, and can only roll back");
      }
      count_held(-static_cast<std::int64_t>(tx->size()));
      tx->expire();
    }
    watch_transaction_ages();
  });
}

void broker_session::count_held(std::int64_t change) {
  auto& held = active_->transactions_size;
  held = static_cast<std::size_t>(static_cast<std::int64_t>(held) + change);
  node_.transactions.fetch_add(change, std::memory_order_relaxed);
}

bool broker_session::hold_answer(transaction& tx, session_channel& c, std::uint64_t tag, bool multiple,
                                 outcome how) {
  const auto which = c.delivered.set_aside(tag, multiple);
  if (which) tx.add(transaction::answer{*which, how});
  return which.has_value();
}

std::optional<refusal> broker_session::hold_answer(transaction& tx, session_channel& c, std::uint64_t tag,
                                                   outcome how, modification_ptr change) {
  expects(!change || change->annotations.size() <= modification::annotations_size_max,
          "the protocol limits annotations");
  const auto which = c.delivered.set_aside(tag, /*multiple=*/false);
  if (!which) return refusal{refusal::kind::not_found, "unknown delivery tag " + std::to_string(tag)};
  transaction::answer next{*which, how, std::move(change)};
  if (auto no = next.change ? reserve_held(next.size()) : std::nullopt) {
    c.delivered.reopen_aside(*which);
    return no;
  }
  note_work(tx);
  tx.add(std::move(next));
  return std::nullopt;
}

void broker_session::rollback(transaction& tx, session_channel& c) {
  if (!is_open_) return;
  abandon_commits(c, &tx);
  discard(tx, c);
}

void broker_session::discard(transaction& tx, session_channel& c) {
  count_held(-static_cast<std::int64_t>(tx.size()));
  while (const auto given = tx.next_answer()) c.delivered.reopen_aside(given->which);
  tx.rollback();
}

}  // namespace posthorn::gateway
