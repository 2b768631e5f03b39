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

// A queue that has become replicated goes on at a new port. Null: it is deleted.
queue_ptr successor_of(const queue_definition& closed, const topology& where) {
  const auto* now = where.find_queue(closed.name);
  return now != nullptr && (*now)->id == closed.id && (*now)->port && !port_of(**now).is_closed() ? *now
                                                                                                  : nullptr;
}

}  // namespace

std::optional<refusal> broker_session::hold(transaction& tx, session_channel& c, envelope_ptr message,
                                            bool mandatory) {
  node_.mark_fan_out(message, c.route.queues.size());
  transaction::publish next{std::move(message), c.route.queues, c.route.replies,
                            c.route.figures,    mandatory,      lease_ == lease_state::held};
  if (auto no = reserve_held(next.size())) return no;
  connection_.worker().turn.spend(next.queues.size());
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
    return refusal{refusal::kind::precondition_failed,
                   "the transactions of all connections hold " + std::to_string(all) +
                       " bytes, and this connection's hold " + std::to_string(held) +
                       ": commit more often, or set memory.publishes_max higher"};
  }
  count_held(static_cast<std::int64_t>(size));
  return std::nullopt;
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
  tx.add(std::move(next));
  return std::nullopt;
}

void broker_session::rollback(transaction& tx, session_channel& c) {
  if (!is_open_) return;
  if (active_->commit && active_->commit->tx == &tx) active_->commit.reset();
  count_held(-static_cast<std::int64_t>(tx.size()));
  while (const auto given = tx.next_answer()) c.delivered.reopen_aside(given->which);
  tx.rollback();
}

void broker_session::commit(transaction& tx, session_channel& c, reply_handler then) {
  expects(!active_->commit, "one commit runs at a time");
  tx.begin_commit(c.published.last());
  active_->commit =
      std::make_shared<activity::commit_state>(activity::commit_state{&tx, &c, std::move(then)});
  continue_commit(/*may_reply=*/false);
}

// Takes the commit as far as the turn, the limits and the queues allow.
void broker_session::continue_commit(bool may_reply) {
  using step = transaction::step;
  if (connection_.is_closing()) return;
  const auto running = active_->commit;
  auto& tx = *running->tx;
  auto& c = *running->channel;
  commit_publishes(tx, c);
  if (may_reply) report_settled(c);
  if (active_->commit != running || connection_.is_closing()) return;
  tx.settle(c.reported, {});
  commit_answers(tx, c);
  send_gathered();
  if (const auto verdict = tx.take_verdict()) {
    active_->commit.reset();
    reply told{0, done{}};
    if (*verdict == transaction::verdict::partial)
      told.what = refusal{refusal::kind::precondition_failed, "partial tx completion"};
    if (may_reply && running->then) return running->then(told);
    return reply_later(std::move(running->then), std::move(told));
  }
  const bool can_continue = tx.at() == step::answering || c.reported != c.published.answered() ||
                            (tx.at() == step::publishing && !active_->traffic.is_full());
  if (!can_continue || std::exchange(running->is_scheduled, true)) return;
  connection_.handle().post([this, weak = std::weak_ptr{running}] {
    if (weak.expired()) return;
    active_->commit->is_scheduled = false;
    continue_commit();
  });
}

void broker_session::commit_publishes(transaction& tx, session_channel& c) {
  auto& slice = connection_.worker().turn;
  while (tx.at() == transaction::step::publishing && !active_->traffic.is_full() && !slice.is_over()) {
    auto next = tx.next_publish();
    if (!next) return tx.end_publishing(c.published.last());
    count_held(-static_cast<std::int64_t>(next->size()));
    slice.spend(1);
    // A message whose queues were all deleted meanwhile is returned, if it is mandatory.
    for (auto& queue : next->queues) {
      // A forwarding port always counts as closed, because it stores nothing.
      if (!port_of(*queue).is_forwarding_port() && port_of(*queue).is_closed())
        queue = successor_of(*queue, *vhost_->snapshot());
    }
    std::erase(next->queues, nullptr);
    send_publish(c, next->message, next->queues, next->replies, next->figures, next->mandatory,
                 next->had_lease);
  }
}

void broker_session::commit_answers(transaction& tx, session_channel& c) {
  const auto on_erased = [this, &tx, weak = std::weak_ptr{active_->commit}](const reply& told) {
    if (weak.expired()) return;
    const auto* no = std::get_if<refusal>(&told.what);
    if (no != nullptr && no->why == refusal::kind::resource_error) tx.refuse();
    tx.on_written();
    continue_commit();
  };
  auto& slice = connection_.worker().turn;
  while (tx.at() == transaction::step::answering && !slice.is_over()) {
    const auto given = tx.next_answer();
    if (!given) return tx.end_answering([&](const queue_ptr& queue) { await_erased(queue, on_erased); });
    if (given->change) count_held(-static_cast<std::int64_t>(given->size()));
    std::size_t count = 0;
    c.delivered.answer_aside(given->which, [&](const delivery_ledger::entry& e) {
      ++count;
      const auto& holder = c.holders[e.holder];
      if (holder.is_lost) tx.refuse();
      if ((!comes_back(given->how) || given->change) && holder.queue->durable) tx.wait_for(holder.queue);
      active_->traffic.answer(c, e, given->how, given->change);
    });
    slice.spend(1);
    count_answers(c, count, given->how);
  }
}

}  // namespace posthorn::gateway
