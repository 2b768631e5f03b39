#include "broker/transactions/journal_transactions.hpp"

#include "broker/interfaces/replication.hpp"
#include "persist/store/stored_transactions.hpp"

#include <chrono>
#include <variant>

namespace posthorn::two_phase_commit {

result<void> journal_transactions::restore() {
  in_.owner = weak_from_this();
  const auto records = read_transaction_records(in_.node.store, in_.key.group);
  if (!records) return records.error();
  for (const auto& one : *records) {
    if (const auto* const part = std::get_if<part_record>(&one)) {
      participant_.restore(*part);
    } else if (const auto* const decision = std::get_if<decision_record>(&one)) {
      coordinator_.restore(*decision);
    } else {
      coordinator_.restore(std::get<slot_record>(one));
    }
  }
  return {};
}

// A leader opens its queues when it has the claims of their consumers. One that prepares a split never does.
bool journal_transactions::is_open() {
  was_open_ = was_open_ || in_.key.group == group_id{} ||
              in_.node.groups->journal_of(in_.key.group).get() == &in_.writes;
  return was_open_ && !in_.writes.is_over();
}

void journal_transactions::handle(const request_ptr& request, const reply_handler& reply) {
  if (!is_open()) return reply({reply_status::unavailable});
  const auto& id = request->part.id;
  switch (request->step) {
    case commit_step::prepare: participant_.prepare(*request, reply); break;
    case commit_step::decide: coordinator_.decide(request, reply); break;
    case commit_step::inquire: coordinator_.inquire(request, reply); break;
    case commit_step::commit: participant_.commit(id, reply); break;
    case commit_step::abort: participant_.abort(id); return reply({reply_status::done});
    case commit_step::release: participant_.release(id); return reply({reply_status::done});
  }
  resume();
}

bool journal_transactions::resolve(const transaction_id& id, const participant::outcome_handler& then) {
  if (coordinator_.has_decision(id)) {
    then(transaction_outcome::committed);
    return true;
  }
  if (!participant_.has_part(id) || !is_open()) return false;
  participant_.inquire(id, then);
  return true;
}

void journal_transactions::begin_leaving(std::chrono::milliseconds time_left,
                                         const std::function<void(bool)>& then) {
  constexpr std::chrono::milliseconds pause{20};
  coordinator_.set_leaving(true);
  if (coordinator_.is_idle() || time_left < pause) return then(coordinator_.is_idle());
  in_.jobs->post_after(pause,
                       in_.callback([this, rest = time_left - pause, then] { begin_leaving(rest, then); }));
}

void journal_transactions::resume() {
  constexpr std::chrono::milliseconds tick_interval{100}, sweep_interval{lost_journal_wait};
  if (in_.node.others != nullptr && coordinator_.has_slots() && !std::exchange(is_sweep_due_, true))
    in_.jobs->post_after(sweep_interval, in_.callback([this] { on_sweep(); }));
  if ((participant_.is_idle() && coordinator_.is_idle()) || std::exchange(is_ticking_, true)) return;
  in_.jobs->post_after(tick_interval, in_.callback([this] { on_tick(); }));
}

void journal_transactions::on_sweep() {
  is_sweep_due_ = false;
  if (is_open()) coordinator_.sweep_slots();
  resume();
}

void journal_transactions::on_tick() {
  is_ticking_ = false;
  if (is_open()) {
    participant_.on_tick();
    coordinator_.on_tick();
  }
  resume();
}

}  // namespace posthorn::two_phase_commit
