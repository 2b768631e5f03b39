// The part of a mailbox for messages that stand aside, neither ready nor held. They came back and wait for their time [amqp
// 67], or are dead letters that no queue takes yet [amqp 64].
#include "base/backoff.hpp"
#include "base/random.hpp"
#include "mailbox/queue/mailbox.hpp"
#include "mailbox/queue/rejected_mark.hpp"

#include <algorithm>
#include <iterator>

namespace posthorn {

namespace {

// So many messages go on in one step.
constexpr std::size_t wakes_max = 256;

std::chrono::milliseconds retry_delay(const mailbox_rules& rules, int failures) {
  const auto most = rules.retry_max.value_or(rules.retry_min);
  const auto limit = most.count() != 0 ? most : rules.retry_min;
  if (!rules.retry_doubles) return std::min(rules.retry_min * std::max(1, failures), limit);
  return backoff_delay(rules.retry_min, static_cast<std::uint32_t>(std::max(1, failures) - 1), limit);
}

// The same message waits as long each time that all is repeated.
std::chrono::milliseconds retry_delay(const mailbox_rules& rules, int failures, sequence at) {
  const auto delay = retry_delay(rules, failures);
  auto random = at.value + (static_cast<std::uint64_t>(failures) << 48U);
  return std::chrono::duration_cast<std::chrono::milliseconds>(
      with_jitter(delay, rules.retry_jitter, next_random(random)));
}

}  // namespace

bool mailbox::stands_aside(blame why) const noexcept {
  using delayed_retry = mailbox_rules::delayed_retry;
  if (!book_) return false;
  switch (book_->rules->retry) {
    case delayed_retry::disabled: return false;
    case delayed_retry::all: return true;
    case delayed_retry::failed: return why != blame::no;
    case delayed_retry::returned: return why == blame::no;
  }
  return false;
}

// The message comes from a holder.
void mailbox::stand_aside(entry e, std::int64_t now) {
  if (e.message) held_resident_ -= e.message->footprint();
  count_return(e);
  store_counts(e);
  // The consumer's own delivery time overrides the queue's retry delay.
  auto due = modification_of(e.at).due;
  if (due == 0) due = now + retry_delay(*book_->rules, counts_of(e).attempts, e.at).count();
  if (due <= now) return put_ready(std::move(e));
  park({.e = std::move(e), .due = due});
}

// Its body counts as in memory, if it has one.
void mailbox::park(parked_entry p) {
  const auto at = p.e.at;
  if (is_rejected_mark(p.due)) {
    p.dead = true;
    p.why = death_reason::rejected;
    p.due = 1;
  }
  book_->parked_size += p.e.size;
  if (p.dead) {
    ++book_->dead_count;
    book_->dead_size += p.e.size;
  }
  if (p.due != 0) book_->wakes.emplace(p.due, at);
  if (p.e.message && stored(p.e)) resident_ -= std::exchange(p.e.message, nullptr)->footprint();
  auto& unshed = book_->unshed;
  if (p.e.message) unshed.push_back(at);
  if (p.is_hidden || !book_->hidden.empty()) update_hidden(at, p.is_hidden);
  book_->parked.emplace(at, std::move(p));
  // Non-persistent messages may never see a commit, which would prune the list.
  if (unshed.size() <= 2 * book_->parked.size()) return;
  std::sort(unshed.begin(), unshed.end());
  unshed.erase(std::unique(unshed.begin(), unshed.end()), unshed.end());
  shed_parked();
}

// The message is about to be parked. One that leaves needs no update, because it only leaves a gap.
void mailbox::update_hidden(sequence at, bool is_hidden) {
  const auto& parked = book_->parked;
  auto& hidden = book_->hidden;
  hidden.remove(
      sequence_range{{}, parked.empty() ? sequence_end : sequence{parked.begin()->first.value - 1}});
  if (!is_hidden) return hidden.remove(sequence_range{at, at});
  const auto next = parked.lower_bound(at);
  const bool follows_hidden = next != parked.begin() && std::prev(next)->second.is_hidden;
  hidden.add(sequence_range{follows_hidden ? std::prev(next)->first : at, at});
}

// A message that the store has by now needs no body in memory.
void mailbox::shed_parked() {
  auto& unshed = book_->unshed;
  std::size_t left = 0;
  for (const auto at : unshed) {
    const auto found = book_->parked.find(at);
    if (found == book_->parked.end() || !found->second.e.message) continue;
    entry& e = found->second.e;
    if (stored(e)) {
      resident_ -= e.message->footprint();
      e.message.reset();
    } else {
      unshed[left++] = at;
    }
  }
  unshed.resize(left);
}

// Wakes the messages whose time has come; of many, the rest waits for the next call.
void mailbox::wake_parked(std::int64_t now, effects& out) {
  auto& wakes = book_->wakes;
  for (std::size_t count = 0; count < wakes_max && !wakes.empty() && wakes.begin()->first <= now; ++count) {
    const auto found = book_->parked.find(wakes.begin()->second);
    wakes.erase(wakes.begin());
    if (found->second.dead) {
      found->second.due = 0;
      tell_dead(found->second, found->second.e.message, out);
    } else {
      entry e = std::move(found->second.e);
      book_->parked.erase(found);
      book_->parked_size -= e.size;
      put_ready(std::move(e));
    }
  }
}

void mailbox::end_delays() {
  if (delayed_count() == 0) return;
  for (auto& [at, p] : book_->parked) {
    if (p.dead || p.is_deferred) continue;
    book_->wakes.erase({p.due, at});
    p.due = 1;
    book_->wakes.emplace(p.due, at);
  }
}

void mailbox::tell_dead(const parked_entry& p, const envelope_ptr& message, effects& out) {
  dead_letter dead{p.e.at, message, p.why};
  if (p.e.counted) dead.failures = return_counts_.at(p.e.at).attempts;
  dead.is_turned_away = p.is_turned_away;
  dead.annotations = modification_of(p.e.at).annotations;
  out.dead_letters.push_back(std::move(dead));
}

void mailbox::on_dead_letter_routed(sequence at, effects& out, departure why) {
  const auto found = book_->parked.find(at);
  expects(found != book_->parked.end() && found->second.dead, "a dead letter that waits is routed once");
  const entry e = std::move(found->second.e);
  if (found->second.due != 0) book_->wakes.erase({found->second.due, at});
  book_->parked.erase(found);
  --book_->dead_count;
  book_->dead_size -= e.size;
  book_->parked_size -= e.size;
  if (e.message) resident_ -= e.message->footprint();
  book_->moves = true;
  forget(e, why, out);
}

void mailbox::on_dead_letter_unroutable(sequence at, std::int64_t now) {
  const auto found = book_->parked.find(at);
  expects(found != book_->parked.end() && found->second.dead && found->second.due == 0,
          "a dead letter that came out finds no way");
  found->second.due = std::max<std::int64_t>(now + limits_.dead_letter_retry.count(), 1);
  book_->wakes.emplace(found->second.due, at);
  // The limits of the queue leave out letters that wait, so those that need not survive go to the store when memory is short.
  entry& e = found->second.e;
  if (e.where != kept::in_memory || book_->rules->at_least_once || resident_ <= limits_.resident_max) return;
  e.where = kept::being_stored;
  spills_.insert(std::ranges::upper_bound(spills_, at, {}, &journal_append::at),
                 {at, e.message, true, e.expires_at});
}

}  // namespace posthorn
