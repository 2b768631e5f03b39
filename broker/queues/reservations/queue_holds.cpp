#include "broker/queues/reservations/queue_holds.hpp"

#include <algorithm>

namespace posthorn {

namespace {

using hold_stage = transaction_hold::stage;

sequence_set answered_in(const transaction_hold& hold) {
  sequence_set out;
  for (const auto& answer : hold.answers) {
    for (const auto& range : answer.which) out.add(range);
  }
  return out;
}

std::shared_ptr<void> reserve_admitted(queue_port& port, std::uint64_t count, std::uint64_t size) {
  port.admitted += count;
  port.admitted_size += size;
  // The reservation may be in this port's inbox, so it must not keep the port alive.
  return {&port, [weak = port.weak_from_this(), count, size](void*) {
            const auto alive = weak.lock();
            if (!alive) return;
            alive->admitted -= count;
            alive->admitted_size -= size;
          }};
}

}  // namespace

std::optional<transaction_hold::granted> admit_publishes(queue_port& port, mailbox& box,
                                                         transaction_hold& hold) {
  if (hold.incoming.empty()) return transaction_hold::granted{};
  box.set_reserved(port.admitted + port.coming % queue_port::all_room_count,
                   port.admitted_size + port.coming_size % queue_port::all_room_size);
  if (!box.admits(hold.incoming)) {
    hold.reject({refusal::kind::resource_error, port.described + " is full"});
    return std::nullopt;
  }
  std::uint64_t size = 0;
  for (const auto& one : hold.incoming) size += one.body;
  return transaction_hold::granted{{}, reserve_admitted(port, hold.incoming.size(), size)};
}

std::vector<queue_holds::active_hold>::iterator queue_holds::find(const hold_ptr& hold) {
  return std::ranges::find(active_, hold, &active_hold::hold);
}

void queue_holds::restore(const std::vector<hold_ptr>& holds, effects& out) {
  for (const auto& hold : holds) {
    const hold_stage now = hold->is;
    if (now == hold_stage::recorded || now == hold_stage::applying) lock_again(hold);
  }
  for (const auto& hold : holds) {
    if (hold->is == hold_stage::applying) on_changed(hold, out);
  }
}

void queue_holds::on_changed(const hold_ptr& hold, effects& out) {
  const hold_stage now = hold->is;
  auto found = find(hold);
  if (found == active_.end()) {
    if (now == hold_stage::open) return open(hold);
    // The message is a repetition, or the queue was rebuilt.
    if (now == hold_stage::erased) active_.push_back({hold, phase::applied});
    if (now != hold_stage::applying) return;
    lock_again(hold);
    found = find(hold);
  }
  if (found->is > phase::held) return;
  if (now == hold_stage::erased) return forget(*found, out);
  if (now == hold_stage::applying) return apply(*found);
  if (now != hold_stage::aborted) return;
  abort(*found, out);
  active_.erase(found);
}

void queue_holds::on_deliveries_lost(consumer_id by, const std::vector<sequence_range>& which) {
  for (const auto& range : which) lost_[by].add(range);
}

// Returns true if the hold answers a lost delivery. Each consumer is refused only once.
bool queue_holds::take_lost(const transaction_hold& hold) {
  const auto count_before = lost_.size();
  for (const auto& answer : hold.answers) {
    const auto found = lost_.find(answer.holder);
    if (found == lost_.end()) continue;
    auto unanswered = found->second;
    for (const auto& range : answer.which) unanswered.remove(range);
    if (unanswered != found->second) lost_.erase(found);
  }
  return lost_.size() != count_before;
}

void queue_holds::open(const hold_ptr& hold) {
  auto grant = admit_publishes(with_.port, with_.box, *hold);
  if (!grant) return;
  auto locked = take_lost(*hold) ? std::nullopt : with_.box.lock(hold->answers);
  if (!locked) {
    grant.reset();
    return hold->reject({refusal::kind::precondition_failed,
                         with_.port.described + " has requeued or removed a message of the transaction"});
  }
  grant->erasures.erasures = std::move(locked->stored);
  active_.push_back({hold, phase::granting, false, locked->last_unwritten, std::move(*grant)});
}

void queue_holds::lock_again(const hold_ptr& hold) {
  with_.box.lock_ready(answered_in(*hold).ranges(), with_.read, with_.port.origin->node.now());
  active_.push_back({hold, phase::held, true});
}

void queue_holds::apply(active_hold& one) {
  for (const auto& answer : one.hold->answers) {
    for (const auto holder : {answer.holder, mailbox::detached_holder}) {
      with_.box.unlock(holder, answer.which);
      with_.apply(holder, answer);
    }
  }
  one.is = phase::applying;
  with_.when_erased([this, hold = one.hold] { find(hold)->is = phase::applied; });
}

void queue_holds::forget(active_hold& one, effects& out) const {
  for (const auto& answer : one.hold->answers) {
    for (const auto holder : {answer.holder, mailbox::detached_holder})
      with_.box.forget_locked(holder, answer.which, out);
  }
  one.is = phase::applied;
}

void queue_holds::abort(const active_hold& one, effects& out) const {
  auto freed = answered_in(*one.hold);
  if (one.is_restored) {
    // The record of an aborted transaction can survive a crash beside a later one for the same message.
    for (const auto& other : active_) {
      if (&other != &one) freed.remove(answered_in(*other.hold));
    }
  } else {
    for (const auto& answer : one.hold->answers) with_.box.unlock(answer.holder, answer.which);
  }
  const auto ranges = freed.ranges();
  with_.box.unlock(mailbox::detached_holder, ranges);
  with_.box.give_back(mailbox::detached_holder, ranges, out, blame::no, with_.port.origin->node.now());
}

void queue_holds::notify() {
  for (auto& one : active_) {
    // An erasure must not reach the journal before its message.
    if (one.is == phase::granting && one.last_unwritten < with_.box.first_unwritten()) {
      one.is = phase::held;
      one.hold->grant(std::move(one.grant));
    }
    if (one.is == phase::applied && one.hold->on_applied) one.hold->on_applied();
  }
  std::erase_if(active_, [](const active_hold& one) { return one.is == phase::applied; });
}

void queue_holds::reject_all(const refusal& why) {
  for (auto& one : active_) {
    one.grant = {};
    one.hold->reject(why);
  }
}

bool queue_holds::awaits_write() const noexcept {
  return std::ranges::any_of(active_, [this](const active_hold& one) {
    return one.is == phase::granting && with_.box.first_unwritten() <= one.last_unwritten;
  });
}

bool queue_holds::has_sealed() const noexcept {
  return std::ranges::any_of(active_,
                             [](const active_hold& one) { return one.hold->is == hold_stage::sealed; });
}

}  // namespace posthorn
