// Transactions [amqp 27]: publishes and answers wait for a commit, which hands them out.
#include "gateway/amqp091/session.hpp"

#include "gateway/amqp091/connection.hpp"

#include <algorithm>
#include <utility>
#include <vector>

namespace posthorn::amqp091 {

namespace {

// The transactions of one connection may hold so many bytes. The socket has to be read until the commit comes, so beyond the
// limit the channel is closed. One message is always taken, however large.
constexpr std::size_t transactions_max = std::size_t{64} << 20;
// The transactions of all connections may hold so many times `memory.publishes_max`. Beyond that, each connection may still
// hold its share.
constexpr std::uint64_t transactions_factor = 8;
constexpr std::size_t transactions_share = std::size_t{1} << 20;

constexpr const char* not_transactional = "channel is not transactional";

}  // namespace

bool session::on(channel& c, const method::tx_select&) {
  if (c.confirming) {
    return refuse_channel(c.number, reply_code::precondition_failed, "cannot switch from confirm to tx mode",
                          id_of<method::tx_select>);
  }
  if (c.tx == nullptr) c.tx = std::make_unique<transaction>();
  send(c.number, method::tx_select_ok{});
  return true;
}

// Adds a publish that was routed to the transaction.
void session::hold(channel& c, const envelope_ptr& message, const std::vector<queue_ptr>& queues) {
  transaction::publish next{
      message, queues, c.route.replies, c.route.figures, c.content.mandatory, lease_ == lease_state::held};
  const auto size = next.size();
  if (transactions_size_ != 0 && transactions_size_ + size > transactions_max) {
    refuse_channel(c.number, reply_code::precondition_failed,
                   "the transactions of this connection hold " + std::to_string(transactions_size_) + " of " +
                       std::to_string(transactions_max) + " bytes, and the next message takes " +
                       std::to_string(size) + ": commit more often",
                   id_of<method::basic_publish>);
    return;
  }
  auto& node = server_.node.context();
  const auto all = static_cast<std::uint64_t>(std::max<std::int64_t>(0, node.transactions.load()));
  if (transactions_size_ > transactions_share && all + size > node.publishes.max() * transactions_factor) {
    refuse_channel(c.number, reply_code::precondition_failed,
                   "the transactions of all connections hold " + std::to_string(all) +
                       " bytes, and this connection's hold " + std::to_string(transactions_size_) +
                       ": commit more often, or set memory.publishes_max higher",
                   id_of<method::basic_publish>);
    return;
  }
  hold_for_transactions(static_cast<std::int64_t>(size));
  worker_.turn.spend(queues.size());
  c.tx->add(std::move(next));
}

void session::hold_for_transactions(std::int64_t change) {
  transactions_size_ = static_cast<std::size_t>(static_cast<std::int64_t>(transactions_size_) + change);
  server_.node.context().transactions.fetch_add(change, std::memory_order_relaxed);
}

// An unknown delivery tag is refused at once, and not with the commit [amqp 41].
bool session::hold_answer(channel& c, std::uint64_t tag, bool multiple, outcome how, method_id about) {
  const auto which = c.delivered.set_aside(tag, multiple);
  if (!which) {
    return refuse_channel(c.number, reply_code::precondition_failed,
                          "unknown delivery tag " + std::to_string(tag), about);
  }
  c.tx->add(transaction::answer{*which, how});
  return true;
}

bool session::on(channel& c, const method::tx_rollback&) {
  if (c.tx == nullptr) {
    return refuse_channel(c.number, reply_code::precondition_failed, not_transactional,
                          id_of<method::tx_rollback>);
  }
  hold_for_transactions(-static_cast<std::int64_t>(c.tx->size()));
  c.tx->rollback();
  c.delivered.reopen_aside();
  send(c.number, method::tx_rollback_ok{});
  return true;
}

bool session::on(channel& c, const method::tx_commit&) {
  if (c.tx == nullptr) {
    return refuse_channel(c.number, reply_code::precondition_failed, not_transactional,
                          id_of<method::tx_commit>);
  }
  (void)ask(c, id_of<method::tx_commit>, false);
  committing_ = &c;
  c.published.drop_rejected();
  c.tx->begin_commit(c.published.last());
  go_on_with_commit();
  return is_running();
}

void session::resume_commit() {
  commit_scheduled_ = false;
  if (committing_ != nullptr) go_on_with_commit();
}

namespace {

// A queue that has become replicated goes on at a new port. Null: it is deleted.
queue_ptr successor_of(const queue_definition& closed, const topology& where) {
  const auto* now = where.find_queue(closed.name);
  return now != nullptr && (*now)->id == closed.id && (*now)->port && !port_of(**now).is_closed() ? *now
                                                                                                  : nullptr;
}

}  // namespace

void session::go_on_with_commit() {
  using step = transaction::step;
  auto& c = *committing_;
  auto& tx = *c.tx;
  while (tx.at() == step::publishing && !traffic_.is_full() && !worker_.turn.is_over()) {
    if (auto next = tx.next_publish()) {
      hold_for_transactions(-static_cast<std::int64_t>(next->size()));
      worker_.turn.spend(1);
      // A message whose queues were all deleted meanwhile is returned, if it is mandatory.
      for (auto& queue : next->queues) {
        if (port_of(*queue).is_closed()) queue = successor_of(*queue, *vhost_->snapshot());
      }
      std::erase(next->queues, nullptr);
      forward(c, next->message, next->queues, next->replies, next->figures, next->mandatory, next->had_lease);
    } else {
      tx.end_publishing(c.published.last());
    }
  }
  tx.settle(c.published.answered(), c.published.take_rejected());
  while (tx.at() == step::answering && !worker_.turn.is_over()) {
    const auto given = tx.next_answer();
    if (!given) {
      send_gathered();
      tx.end_answering([&](const queue_ptr& queue) {
        port_of(*queue).post(await_erased{self_, requests_.last_token()});
      });
      break;
    }
    std::int64_t count = 0;
    c.delivered.answer_aside(given->which, [&](const delivery_ledger::entry& e) {
      ++count;
      const auto& queue = c.holders[e.holder].queue;
      if (c.holders[e.holder].is_lost) tx.refuse();
      if (!comes_back(given->how) && queue->durable) tx.wait_for(queue);
      traffic_.answer(c, e, given->how);
    });
    worker_.turn.spend(1 + static_cast<std::size_t>(count) / 4);
    if (!comes_back(given->how)) {
      server_.node.context().counters.acknowledged->inc(count);
      c.count(node_total::ack, static_cast<std::uint64_t>(count));
    }
  }
  send_gathered();
  const bool may_go_on = tx.at() == step::answering || (tx.at() == step::publishing && !traffic_.is_full());
  if (may_go_on && !std::exchange(commit_scheduled_, true)) connection_.continue_commit_later();
  const auto verdict = tx.take_verdict();
  if (!verdict) return;
  committing_ = nullptr;
  reply told{requests_.last_token(), done{}};
  if (*verdict == transaction::verdict::partial) {
    told.what = refusal{refusal::kind::precondition_failed, "partial tx completion"};
  }
  on(told);
}

// The channel of the transaction ends. If a commit was under way, the part that was handed out takes effect, and the client
// gets no answer.
void session::drop_transaction(channel& c) {
  hold_for_transactions(-static_cast<std::int64_t>(c.tx->size()));
  c.tx.reset();
  if (committing_ != &c) return;
  committing_ = nullptr;
  requests_.last().channel = 0;
  reply nobody_waits{requests_.last_token(), done{}};
  on(nobody_waits);
}

}  // namespace posthorn::amqp091
