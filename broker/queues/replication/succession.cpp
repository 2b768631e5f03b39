#include "broker/queues/replication/succession.hpp"

#include "broker/queues/reservations/transaction_hold.hpp"

namespace posthorn {

namespace {

template <class... Kinds>
bool is_any_of(const queue_message& message) noexcept {
  return (std::holds_alternative<Kinds>(message) || ...);
}

bool is_from_client(const queue_message& message) noexcept {
  if (const auto* some = std::get_if<arrived>(&message))
    return some->stored.empty() && !some->unstored.empty();
  return !is_any_of<journal_written, journal_unwritten, finish_queue, queue_removed_now, queue_not_removed,
                    change_rules, call_mailbox>(message);
}

}  // namespace

void ask_for_pause(queue_port& queue) {
  queue.pause = queue_port::pause_state::asked;
  queue.post(arrived{});
}

bool has_paused_in_time(queue_port& queue) {
  auto state = queue_port::pause_state::asked;
  return !queue.pause.compare_exchange_strong(state, queue_port::pause_state::none) &&
         state == queue_port::pause_state::paused;
}

void end_pause(queue_port& queue) {
  queue.pause = queue_port::pause_state::none;
  queue.post(arrived{});
}

void succeed(queue_port& old, const std::shared_ptr<queue_port>& next) {
  next->predecessor = old.shared_from_this();
  old.successor.store(next);
}

void urge_retirement(queue_port& old, queue_port::retirement phase) {
  if (phase == queue_port::retirement::due) old.close_to_others();
  for (auto now = old.retires.load(); now < phase;) {
    if (old.retires.compare_exchange_weak(now, phase)) return old.post(arrived{});
  }
}

bool pass_to_successor(queue_port& old, queue_message& message) {
  // A hold belongs to one journal. The old queue finishes those that it has, and takes no new ones.
  if (const auto* changed = std::get_if<hold_changed>(&message)) {
    if (changed->hold->is != transaction_hold::stage::open || old.successor.load().expired()) return false;
    changed->hold->reject({refusal::kind::resource_error, old.described + " is being replicated: try again"});
    return true;
  }
  const auto next = is_from_client(message) ? old.successor.load().lock() : nullptr;
  if (next) next->post(std::move(message));
  return next != nullptr;
}

bool end_retirement(queue_port& old) {
  const std::lock_guard guard{old.reserved_mutex};
  if (old.reserved_count != 0 || !old.in.close_if_idle()) return false;
  old.retires = queue_port::retirement::over;
  return true;
}

}  // namespace posthorn
