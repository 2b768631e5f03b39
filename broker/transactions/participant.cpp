#include "broker/transactions/participant.hpp"

#include "broker/interfaces/leader_calls.hpp"
#include "broker/telemetry/node_events.hpp"

#include <algorithm>
#include <string>
#include <utility>

namespace posthorn::two_phase_commit {

namespace {

// An inquiry aborts an undecided transaction, so the first one outlasts an election, or the slow commits of
// another participant. All are milliseconds.
constexpr std::int64_t first_inquiry_delay = 20'000, restored_inquiry_delay = 3000, part_retry_pause = 500;
constexpr std::int64_t reservation_time = 60'000;

void report_lost_coordinator(node_context& node, const part_record& of) {
  const auto text = "a prepared transaction in vhost '" + of.vhost +
                    "' is aborted, because its coordinator, " + describe_journal(node, of.coordinator) +
                    ", is no longer in the cluster: its acknowledged messages are delivered again. If it had "
                    "committed, they may be processed twice";
  node.log(node_context::severity::error, text);
  keep_event(node, "transaction_aborted", "node", text);
}

}  // namespace

commit_reply too_many_unfinished(const journal_context& in) {
  return {reply_status::refused,
          {refusal::kind::not_allowed, describe_journal(in.node, in.key) + " has " +
                                           std::to_string(unfinished_count_max) +
                                           " unfinished transactions: see 'posthorn transactions list'"}};
}

participant::part& participant::add(const std::shared_ptr<local_part>& queues, phase first,
                                    std::int64_t due_in) {
  const auto now = in_.node.now();
  const auto [at, is_new] = parts_.emplace(queues->identity().id, part{queues, now, now + due_in, first});
  expects(is_new, "a transaction has one part in a journal");
  return at->second;
}

void participant::restore(const part_record& stored) {
  const auto queues = std::make_shared<local_part>(in_, stored);
  queues->restore(stored);
  auto& one = add(queues, phase::prepared, restored_inquiry_delay);
  one.is_stored = true;
  if (stored.is_committed) one.outcome = transaction_outcome::committed;
  in_.list(stored);
}

// --- preparing ---

void participant::prepare(const commit_request& request, const reply_handler& reply) {
  const auto id = request.part.id;
  if (const auto found = parts_.find(id); found != parts_.end())
    return reply(found->second.now == phase::prepared ? prepared_reply(id)
                                                      : commit_reply{reply_status::busy});
  if (reservations_.contains(id)) return reply(prepared_reply(id));
  if (std::max(parts_.size(), reservations_.size()) >= unfinished_count_max)
    return reply(too_many_unfinished(in_));
  const auto queues = std::make_shared<local_part>(in_, request.part);
  add(queues, phase::holding, first_inquiry_delay).on_prepared = reply;
  queues->acquire(request, [this, id](const commit_reply& held) { on_held(id, held); });
}

void participant::on_held(const transaction_id& id, const commit_reply& held) {
  if (held.status != reply_status::done) return cancel(id, held);
  auto& one = parts_.at(id);
  if (!one.queues->seal(nullptr)) return cancel(id, {reply_status::unavailable});
  if (auto taken = one.queues->take_reservations(); !taken.empty())
    reservations_[id] = {std::move(taken), in_.node.now() + reservation_time};
  if (!one.queues->has_recorded_holds()) {
    one.on_prepared(prepared_reply(id));
    return forget(id);
  }
  one.now = phase::writing;
  auto record = one.queues->to_record();
  in_.list(record);
  one.is_stored = !record.queues.empty();
  if (!one.is_stored) return on_written(id);
  in_.store(std::move(record), [this, id] { on_written(id); });
}

void participant::on_written(const transaction_id& id) {
  auto& one = parts_.at(id);
  one.now = phase::prepared;
  one.due = in_.node.now() + first_inquiry_delay;
  in_.node.reached("tx.prepared");
  std::exchange(one.on_prepared, nullptr)(prepared_reply(id));
  if (one.outcome != transaction_outcome::unknown) finish(id);
}

void participant::cancel(const transaction_id& id, const commit_reply& why) {
  auto& one = parts_.at(id);
  expects(one.now == phase::holding, "only the outcome ends a part that is written");
  one.queues->abort();
  one.on_prepared(why);
  forget(id);
}

commit_reply participant::prepared_reply(const transaction_id& id) const {
  return {reservations_.contains(id) ? reply_status::reserved : reply_status::done};
}

// --- finishing ---

void participant::commit(const transaction_id& id, const reply_handler& reply) {
  learn(id, transaction_outcome::committed);
  if (const auto found = parts_.find(id); found != parts_.end()) {
    found->second.on_committed = reply;
    return;
  }
  // A deposed leader does not know the parts that its successor has prepared.
  const auto waiting = awaiting_lease_.insert(awaiting_lease_.end(), reply);
  in_.writes.when_leading(in_.callback([this, waiting] {
    (*waiting)({reply_status::done});
    awaiting_lease_.erase(waiting);
  }));
}

void participant::abort(const transaction_id& id) {
  release(id);
  learn(id, transaction_outcome::aborted);
}

void participant::adopt(const std::shared_ptr<local_part>& committed) {
  const auto record = committed->to_record();
  add(committed, phase::prepared, 0).is_stored = !record.queues.empty();
  learn(record.id, transaction_outcome::committed);
}

void participant::when_finished(const transaction_id& id, std::function<void()> then) {
  const auto found = parts_.find(id);
  if (found == parts_.end()) return then();
  found->second.waiters.push_back(std::move(then));
}

void participant::learn(const transaction_id& id, transaction_outcome outcome) {
  const auto found = parts_.find(id);
  if (found == parts_.end()) return;
  auto& one = found->second;
  if (one.now == phase::holding) return cancel(id, refusal_reply("the transaction has ended"));
  if (one.outcome == transaction_outcome::unknown) one.outcome = outcome;
  if (one.now == phase::prepared) finish(id);
}

void participant::finish(const transaction_id& id) {
  auto& one = parts_.at(id);
  one.now = phase::finishing;
  one.due = in_.node.now() + part_retry_pause;
  in_.node.reached("tx.finishing");
  const auto queues = one.queues;
  if (one.outcome == transaction_outcome::aborted) {
    queues->abort();
    return erase_record(id);
  }
  auto record = queues->to_record();
  record.is_committed = true;
  in_.list(std::move(record));
  queues->apply([this, id] {
    in_.node.reached("tx.applied");
    erase_record(id);
  });
}

void participant::erase_record(const transaction_id& id) {
  if (!parts_.at(id).is_stored) return forget(id);
  in_.erase(part_record{id}, [this, id] { forget(id); });
}

void participant::forget(const transaction_id& id) {
  in_.unlist(part_record{id});
  const auto gone = parts_.extract(id);
  if (const auto& reply = gone.mapped().on_committed) reply({reply_status::done});
  for (const auto& then : gone.mapped().waiters) then();
}

// --- parts in doubt ---

void participant::inquire(const transaction_id& id, const outcome_handler& then) {
  auto& one = parts_.at(id);
  if (one.outcome != transaction_outcome::unknown) return then(one.outcome);
  one.is_inquiring = true;
  call_journal(
      in_.node, one.queues->identity().coordinator, bare_request(commit_step::inquire, id),
      in_.callback([this, id, then](const result<commit_reply>& reply) { then(on_inquired(id, reply)); }));
}

transaction_outcome participant::on_inquired(const transaction_id& id, const result<commit_reply>& reply) {
  const auto found = parts_.find(id);
  if (found == parts_.end()) return transaction_outcome::unknown;
  auto& one = found->second;
  one.is_inquiring = false;
  one.due = in_.node.now() + part_retry_pause;
  if (one.outcome != transaction_outcome::unknown) return one.outcome;
  if (reply && reply->status == reply_status::committed) {
    learn(id, transaction_outcome::committed);
    return transaction_outcome::committed;
  }
  if (!reply || reply->status != reply_status::aborted) {
    if (in_.node.now() - one.known_since < lost_journal_wait ||
        !is_journal_lost(in_.node, one.queues->identity().coordinator))
      return transaction_outcome::unknown;
    report_lost_coordinator(in_.node, one.queues->identity());
  }
  abort(id);
  return transaction_outcome::aborted;
}

bool participant::is_client_gone(const transaction_id& id) const {
  const auto& node = in_.node;
  return id.node == node.number ? id.incarnation != node.incarnation : is_journal_down(node, {{}, id.node});
}

void participant::check(const transaction_id& id, part& one) {
  const auto now = in_.node.now();
  if (one.queues->is_overdue()) return cancel(id, {reply_status::busy});
  if (one.now == phase::finishing && now >= one.due) {
    one.due = now + part_retry_pause;
    one.queues->remind_queues();
  }
  if (one.now != phase::prepared) return;
  if (one.outcome != transaction_outcome::unknown) return finish(id);
  if (is_client_gone(id)) {
    if (one.due > now + part_retry_pause) one.due = now;
  } else if (in_.node.calls->is_paused()) {
    // A backup delays the decision, which is no reason to abort.
    one.due = now + first_inquiry_delay;
  }
  if (now >= one.due && !one.is_inquiring) inquire(id, [](transaction_outcome) {});
}

void participant::on_tick() {
  std::erase_if(reservations_,
                [now = in_.node.now()](const auto& one) { return one.second.expires_at <= now; });
  for (auto next = parts_.begin(); next != parts_.end();) {
    const auto at = next++;
    const auto id = at->first;  // The check may erase the entry.
    check(id, at->second);
  }
}

}  // namespace posthorn::two_phase_commit
