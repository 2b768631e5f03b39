// The commit of a transaction [amqp 27]. running_commit.hpp draws its phases.
#include "broker/queues/dead_letters/kept_queue.hpp"
#include "broker/queues/writing/subscribed_actor.hpp"
#include "broker/queues/writing/target_capacity.hpp"
#include "broker/transactions/outcome_counters.hpp"
#include "gateway/core/running_commit.hpp"
#include "gateway/core/session_activity.hpp"

#include <algorithm>
#include <utility>

namespace posthorn::gateway {

namespace {

using commit_phase = running_commit::phase;
using commit_status = commit_report::status;

// A queue that has become replicated goes on at a new port. Returns null if the queue is deleted.
queue_ptr current_queue(const queue_ptr& queue, const vhost_port& vhost) {
  // A forwarding port always counts as closed, because it stores nothing.
  if (port_of(*queue).is_forwarding_port() || !port_of(*queue).is_closed()) return queue;
  const auto where = vhost.snapshot();
  const auto* now = where->find_queue(queue->name);
  return now != nullptr && (*now)->id == queue->id && (*now)->port && !port_of(**now).is_closed() ? *now
                                                                                                  : nullptr;
}

// A message whose queues were all deleted meanwhile is returned, if it is mandatory.
void follow_queue_changes(transaction::publish& one, const vhost_port& vhost) {
  for (auto index = one.atomic_count; index < one.queues.size(); ++index)
    one.queues[index] = current_queue(one.queues[index], vhost);
  std::erase(one.queues, nullptr);
}

template <class Entry, class Index>
Entry& work_for_queue(std::vector<Entry>& all, Index& index, const queue_ptr& queue) {
  const auto [found, is_new] = index.try_emplace(port_key(*queue).value, all.size());
  if (is_new) all.push_back({queue, {}});
  return all[found->second];
}

// All messages for one actor share a target, so that they keep their order across subscriptions.
void add_atomic_targets(running_commit& run, transaction::publish& one, const transaction_service& manager) {
  envelope_ptr for_actors;
  for (auto& queue : one.queues) {
    const auto* const actor = queue->is_subscription ? &*port_of(*queue).subscriber : nullptr;
    const queue_ptr& target = actor != nullptr ? actor->mailbox : queue;
    if (!manager.takes(*target)) continue;
    if (target->of_actor && !for_actors) for_actors = stamped_for(*target, one.sender, one.message);
    const auto& message = target->of_actor ? for_actors : one.message;
    work_for_queue(run.work.targets, run.target_index, target)
        .messages.push_back(actor != nullptr ? actor->convert(*message) : message);
    queue.swap(one.queues[one.atomic_count++]);
  }
}

bool is_single_publish(const std::vector<transaction_share>& shares) {
  const auto* const only = shares.size() == 1 ? shares.front().tx->only_publish() : nullptr;
  if (only == nullptr || only->queues.size() != 1 || only->replies.known) return false;
  const auto& port = port_of(*only->queues.front());
  return !port.is_forwarding_port() && !rejects_overflow(port);
}

bool has_share_at(const running_commit& run, transaction::step step) {
  return std::ranges::any_of(run.shares, [step](const auto& one) { return one.tx->at() == step; });
}

bool has_refused_share(const running_commit& run) {
  return std::ranges::any_of(run.shares, [](const auto& one) { return one.tx->is_refused(); });
}

void take_decision(running_commit& run, const commit_result& decided) {
  if (decided.is == transaction_outcome::committed) {
    run.is_decided = true;
    run.at = commit_phase::finishing;
    for (const auto& one : run.shares) one.tx->on_decided();
    return;
  }
  const bool is_aborted = decided.is == transaction_outcome::aborted;
  const auto why = decided.why.value_or(refusal{refusal::kind::resource_error, "a queue is unavailable"});
  run.fail(is_aborted ? commit_status::aborted : commit_status::unknown, why.text);
  run.report.is_over_limit = is_aborted && why.why == refusal::kind::not_allowed;
}

}  // namespace

void broker_session::commit(std::vector<transaction_share> shares, commit_handler then) {
  const auto run = std::make_shared<running_commit>();
  run->shares = std::move(shares);
  run->then = std::move(then);
  for (const auto& one : run->shares) ++one.channel->commit_count;
  active().commits.push_back(run);
  has_commits_ = true;
  send_gathered();
  continue_commit(*run, /*may_reply=*/false);
}

void broker_session::commit(transaction& tx, session_channel& c, reply_handler then) {
  commit({transaction_share{&tx, &c}}, [then = std::move(then)](const commit_report& report) {
    reply response{0, done{}};
    if (report.is != commit_status::committed)
      response.what = refusal{refusal::kind::precondition_failed, report.text()};
    if (then) then(response);
  });
}

void broker_session::count_commit(commit_status how) {
  auto& counts = active().outcome_counts;
  if (counts.front() == nullptr) counts = two_phase_commit::outcome_counters(node_.system.metrics());
  auto counted = transaction_outcome::unknown;
  if (how == commit_status::committed) counted = transaction_outcome::committed;
  if (how == commit_status::aborted) counted = transaction_outcome::aborted;
  counts.at(static_cast<std::size_t>(counted))->inc();
}

void broker_session::continue_commits() {
  const auto all = active_->commits;
  for (const auto& run : all) continue_commit(*run);
}

// Takes the commit as far as the time slice, the limits and the queues allow. The caller keeps `run` alive.
void broker_session::continue_commit(running_commit& run, bool may_reply) {
  if (connection_.is_closing()) return;
  if (run.at == commit_phase::queued) start_commit(run);
  if (run.at == commit_phase::collecting) collect_commit(run);
  if (run.at == commit_phase::finishing) finish_commit(run, may_reply);
  if (run.at != commit_phase::over) return;
  if (!may_reply) return schedule_commit(run);
  remove_commit(run);
  for (const auto& one : run.shares) discard(*one.tx, *one.channel);
  if (!run.is_submitted) count_commit(run.report.is);
  if (run.report.is != commit_status::committed) excuse_deliveries();
  run.then(run.report);
}

void broker_session::schedule_commit(running_commit& run) {
  if (std::exchange(run.is_scheduled, true)) return;
  connection_.handle().post([this, weak = run.weak_from_this()] {
    const auto alive = weak.lock();
    if (!alive) return;
    alive->is_scheduled = false;
    continue_commit(*alive);
  });
}

void broker_session::remove_commit(running_commit& run) {
  run.at = commit_phase::gone;
  for (const auto& one : run.shares) {
    --one.channel->commit_count;
    if (one.channel->committing == one.tx) one.channel->committing = nullptr;
  }
  auto& all = active_->commits;
  std::erase_if(all, [&run](const auto& one) { return one.get() == &run; });
  has_commits_ = !all.empty();
  for (const auto& other : all) {
    if (other->at == commit_phase::queued) schedule_commit(*other);
  }
}

// The transaction manager completes a commit that it has begun, unless that stays blocked.
void broker_session::abandon_commits(const session_channel& c, const transaction* only) {
  if (c.commit_count == 0) return;
  const auto is_meant = [&](const transaction_share& one) {
    return one.channel == &c && (only == nullptr || one.tx == only);
  };
  const auto all = active_->commits;
  for (const auto& run : all) {
    if (std::ranges::none_of(run->shares, is_meant)) continue;
    excuse_deliveries();
    if (const auto memory = run->memory.lock()) {
      for (const auto& one : run->shares) memory->add(one.tx->size());
    }
    remove_commit(*run);
  }
}

void broker_session::start_commit(running_commit& run) {
  if (std::ranges::any_of(run.shares, [](const auto& one) { return one.channel->committing != nullptr; }))
    return;
  const auto timeout = node_.transaction_times.timeout.count();
  for (const auto& one : run.shares) {
    if (is_too_old(*one.tx)) {
      run.report.is_over_limit = true;
      return run.fail(commit_status::aborted, "it was open for longer than transactions.timeout (" +
                                                  std::to_string(timeout) + " ms)");
    }
    one.channel->committing = one.tx;
    one.tx->begin_commit(one.channel->published.last());
  }
  const bool is_atomic = node_.transaction_manager != nullptr;
  run.is_single = is_atomic && is_single_publish(run.shares);
  run.at = is_atomic && !run.is_single ? commit_phase::collecting : commit_phase::finishing;
}

// --- the atomic work ----------------------------------------------------------------------------------------------

void broker_session::collect_commit(running_commit& run) {
  // The transaction's messages take another way to their queues, and must not overtake earlier publishes.
  const auto has_unsettled = [](const transaction_share& one) {
    return one.channel->published.answered() < one.channel->published.last();
  };
  if (std::ranges::any_of(run.shares, has_unsettled)) return;
  for (const auto& one : run.shares) {
    if (!collect_publishes(run, *one.tx) || !collect_answers(run, *one.tx, *one.channel))
      return schedule_commit(run);
  }
  if (run.work.targets.empty() && run.work.sources.empty()) {
    run.at = commit_phase::finishing;
    return;
  }
  run.at = commit_phase::deciding;
  run.is_submitted = true;
  run.work.vhost = vhost_->name();
  run.work.is_abandoned = [weak = run.weak_from_this()] { return weak.expired(); };
  const auto memory = std::make_shared<abandoned_memory>(node_.transactions);
  run.memory = memory;
  auto on_decided = [this, to = connection_.handle(), weak = run.weak_from_this(),
                     memory](const commit_result& decided) {
    to.post([this, weak, decided] {
      const auto alive = weak.lock();
      if (!alive) return;
      take_decision(*alive, decided);
      continue_commit(*alive);
    });
  };
  node_.transaction_manager->commit(std::move(run.work), std::move(on_decided));
}

// These two return false if the time slice is over, or if the commit has failed.
bool broker_session::collect_publishes(running_commit& run, transaction& tx) {
  auto& slice = connection_.worker().turn;
  while (auto* const next = tx.collect_publish()) {
    follow_queue_changes(*next, *vhost_);
    if (next->queues.empty() && !next->replies.known && !next->had_lease) {
      run.fail(commit_status::aborted, "a message has no queue, and this node's metadata may be out of date");
      return false;
    }
    active_->path.mark(*next->message, next->queues, next->replies.known);
    next->is_marked = true;
    add_atomic_targets(run, *next, *node_.transaction_manager);
    next->is_kept = next->queues.empty() && !next->replies.known &&
                    keeps_unroutable(*next->message, next->mandatory, next->had_lease);
    if (next->is_kept) {
      work_for_queue(run.work.targets, run.target_index, vhost_->keeper)
          .messages.push_back(make_stray_letter(node_, next->message, keep_reason::no_queue));
    }
    slice.spend(1 + next->queues.size());
    if (slice.is_over()) return false;
  }
  return true;
}

bool broker_session::collect_answers(running_commit& run, transaction& tx, session_channel& c) {
  auto& slice = connection_.worker().turn;
  while (const auto* const given = tx.collect_answer()) {
    c.delivered.collect_aside(given->which, [&](const delivery_ledger::entry& e) {
      slice.spend(1);
      const auto& holder = c.holders[e.holder];
      if (holder.is_lost)
        return run.fail(commit_status::aborted, "queue " + quoted_name(holder.queue->name) +
                                                    " has requeued a message of the transaction");
      if (comes_back(given->how) || holder.tells_offsets) return;
      const auto queue = current_queue(holder.queue, *vhost_);
      auto& source = work_for_queue(run.work.sources, run.source_index, queue ? queue : holder.queue);
      append_answer(source.answers, holder.id, e.at, given->how, given->change);
    });
    if (run.at == commit_phase::over || slice.is_over()) return false;
  }
  return true;
}

// --- the rest -----------------------------------------------------------------------------------------------------

void broker_session::finish_commit(running_commit& run, bool may_reply) {
  using step = transaction::step;
  for (const auto& one : run.shares) {
    auto& c = *one.channel;
    commit_publishes(*one.tx, c);
    if (may_reply) report_settled(c);
    if (run.at != commit_phase::finishing || connection_.is_closing()) return;
    one.tx->settle(c.reported, {});
    if (c.reported != c.published.answered() ||
        (one.tx->at() == step::publishing && !active_->traffic.is_full()))
      schedule_commit(run);
  }
  if (has_share_at(run, step::publishing) || has_share_at(run, step::settling)) return send_gathered();
  // Without a decision, the consumed messages stay if a publish was rejected.
  if (run.is_decided || !has_refused_share(run)) run.report.has_applied_answers = true;
  if (run.report.has_applied_answers) {
    for (const auto& one : run.shares) commit_answers(run, *one.tx, *one.channel);
    send_gathered();
    if (has_share_at(run, step::answering)) return schedule_commit(run);
    if (!std::ranges::all_of(run.shares, [](const auto& one) { return one.tx->is_written(); })) return;
  }
  run.at = commit_phase::over;
  const auto is_partial = [](const transaction_share& one) {
    return one.tx->take_verdict() == transaction::verdict::partial;
  };
  if (!run.report.has_applied_answers || std::ranges::any_of(run.shares, is_partial))
    run.fail(run.is_single ? commit_status::unknown : commit_status::partial,
             "a queue is full or unavailable");
}

void broker_session::commit_publishes(transaction& tx, session_channel& c) {
  auto& slice = connection_.worker().turn;
  while (tx.at() == transaction::step::publishing && !active_->traffic.is_full() && !slice.is_over()) {
    const auto size_before = tx.size();
    auto next = tx.next_publish();
    if (!next) return tx.end_publishing(c.published.last());
    count_held(-static_cast<std::int64_t>(size_before - tx.size()));
    slice.spend(1);
    follow_queue_changes(*next, *vhost_);
    auto& queues = next->queues;
    active_->path.record(*next->message, queues, next->figures,
                         {c.number, c.confirming, next->mandatory, next->replies.known, next->is_marked});
    queues.erase(queues.begin(), queues.begin() + static_cast<std::ptrdiff_t>(next->atomic_count));
    const bool is_unroutable = queues.empty() && next->atomic_count == 0 && !next->replies.known;
    if (is_unroutable && !next->is_kept &&
        keeps_unroutable(*next->message, next->mandatory, next->had_lease)) {
      send_to_keeper(c, next->message, keep_reason::no_queue);
    } else {
      send_publish(c, next->message, queues, next->replies);
    }
    if (is_unroutable) on_unroutable(c, *next->message, next->mandatory, next->had_lease);
  }
}

// A queue ignores the answers that a decision has applied. They still update its proxy and the channel's limit.
void broker_session::commit_answers(running_commit& run, transaction& tx, session_channel& c) {
  const auto on_erased = [this, &tx, weak = run.weak_from_this()](const reply& response) {
    const auto alive = weak.lock();
    if (!alive) return;
    const auto* no = std::get_if<refusal>(&response.what);
    if (no != nullptr && no->why == refusal::kind::resource_error) tx.refuse();
    tx.on_written();
    continue_commit(*alive);
  };
  auto& slice = connection_.worker().turn;
  while (tx.at() == transaction::step::answering && !slice.is_over()) {
    const auto given = tx.next_answer();
    if (!given) return tx.end_answering([&](const queue_ptr& queue) { await_erased(queue, on_erased); });
    if (given->change) count_held(-static_cast<std::int64_t>(given->size()));
    const bool needs_write = comes_back(given->how) ? given->change != nullptr : !run.is_decided;
    std::size_t count = 0;
    c.delivered.answer_aside(given->which, [&](const delivery_ledger::entry& e) {
      ++count;
      const auto& holder = c.holders[e.holder];
      if (holder.is_lost) tx.refuse();
      if (needs_write && holder.queue->durable) tx.wait_for(holder.queue);
      active_->traffic.answer(c, e, given->how, given->change);
    });
    slice.spend(1);
    count_answers(c, count, given->how);
  }
}

}  // namespace posthorn::gateway
