#include "mailbox/queue/mailbox.hpp"

#include "mailbox/message/properties.hpp"
#include "mailbox/queue/deduplication.hpp"
#include "mailbox/queue/mailbox_selection.hpp"
#include "mailbox/queue/refused_sends.hpp"
#include "mailbox/queue/waiting_letters_limit.hpp"

#include <algorithm>
#include <limits>
#include <tuple>

namespace posthorn {

namespace {

// The levels of a quorum queue are 0 to this, and what has no priority stands in the one in the middle [amqp 60].
constexpr std::uint8_t quorum_level_max = 31, quorum_level_of_others = 4;

// Deliveries after a crash that are noted first: as many as a consumer of a quorum queue holds if it asks for no limit.
// Those that were held then stand in front, and so whoever ended the node is among them, at the latest after some more
// crashes.
constexpr std::uint64_t suspects_max = 2048;

}  // namespace

std::shared_ptr<const mailbox_rules> mailbox::no_rules() {
  static const auto none = std::make_shared<const mailbox_rules>();
  return none;
}

void mailbox::change_rules(mailbox_rules rules, std::int64_t now) {
  if (!book_) {
    if (rules == mailbox_rules{}) return;
    book_ = std::make_unique<rule_book>();
  }
  const auto& known = *book_->rules;
  rules.quorum = known.quorum;
  rules.priority_max = known.priority_max;
  rules.single_active = known.single_active;
  rules.deduplicates = known.deduplicates;
  const bool other_order = rules.dispatch != known.dispatch || rules.hash_header != known.hash_header;
  book_->rules = std::make_shared<const mailbox_rules>(std::move(rules));
  if (other_order && !book_->rules->single_active) change_order();
  for (auto& [id, h] : holders_) {
    if (h->consuming) set_timeout(*h, now);
  }
}

mailbox::mailbox(bool durable, mailbox_limits limits, const recovered_mailbox& recovered, mailbox_rules rules)
    : mailbox{std::make_shared<const mailbox_rules>(std::move(rules)), durable, limits, recovered} {}

mailbox::mailbox(std::shared_ptr<const mailbox_rules> rules, bool durable, mailbox_limits limits,
                 const recovered_mailbox& recovered)
    : durable_{durable},
      limits_{limits},
      held_max_{limits.resident_max},
      fresh_{std::max(recovered.used, recovered.last).value + 1},
      next_{fresh_} {
  if (*rules != mailbox_rules{} || !recovered.binned.empty()) {
    book_ = std::make_unique<rule_book>();
    book_->rules = std::move(rules);
    book_->binned = recovered.binned;
  }
  if (book_ && (book_->rules->quorum || book_->rules->priority_max)) levels_ = std::make_unique<level_book>();
  if (book_ && (book_->rules->single_active || book_->rules->dispatch != balance_algorithm::round_robin))
    make_order();
  if (book_ && book_->rules->deduplicates) book_->kept = std::make_shared<kept_messages>();
  // Nobody has noted which messages of the bin were delivered before.
  doubtful_up_to_ = recovered.binned.last();
  given_ = recovered.awaited;
  if (recovered.count == 0) return;
  add_stored(recovered);
  sent_last_ = recovered.last;
  doubtful_up_to_ = std::max(doubtful_up_to_, recovered.last);
  if (keeps_counts() && (!recovered.deliveries || recovered.deliveries->interrupted))
    book_->suspects = static_cast<std::uint32_t>(std::min<std::uint64_t>(recovered.count, suspects_max));
  if (!recovered.deliveries) return;
  // Sequences behind the last message are given anew.
  doubtful_up_to_ = std::min(doubtful_up_to_, recovered.deliveries->doubtful_up_to);
  for (const auto& m : recovered.deliveries->returned) {
    auto& counts = return_counts_[m.at];
    counts = {.attempts = m.attempts, .returns = m.returns, .stored = true};
    if (!m.change.empty()) set_modification(m.at, m.change);
    if (m.out) {
      count_up(counts.attempts);
      count_up(counts.returns);
    }
    // It has ended the node; or it was a dead letter for which there was no way yet, and a durable actor is not to have it again.
    if (!m.out && !(book_ && book_->rules->counts_anew)) continue;
    if (!book_ || !book_->rules->delivery_limit || counts.attempts <= *book_->rules->delivery_limit) continue;
    counts.over_limit = true;
    ++book_->over_limit_count;
  }
}

void mailbox::stored_part::join(const stored_part& more) noexcept {
  first = count == 0 ? more.first : std::min(first, more.first);
  last = std::max(last, more.last);
  count += more.count;
  size += more.size;
  expires = expires || more.expires;
}

// The messages that the store has counted become a part of the holes.
void mailbox::add_stored(const recovered_mailbox& recovered) {
  expects(recovered.first <= recovered.last, "what was recovered has a first and a last message");
  if (book_ && book_->kept && recovered.keys) {
    for (const auto& [at, key] : recovered.keys->all) book_->kept->add(key, at);
  }
  may_expire_ = may_expire_ || recovered.expires || (book_ && book_->rules->message_ttl);
  ready_size_ += size_of(recovered);
  if (levels_) return recover_levels(recovered);
  lane_.hole.join({recovered.count, size_of(recovered), recovered.first, recovered.last, may_expire_});
}

// Several priorities may share a level, and nothing is known of what has none but what is left of all.
void mailbox::recover_levels(const recovered_mailbox& recovered) {
  stored_part rest{recovered.count, size_of(recovered), recovered.first, recovered.last, may_expire_};
  const auto join = [this](std::uint8_t level, const stored_part& more) { lane_of(level).hole.join(more); };
  const auto most = book_->rules->quorum ? quorum_level_max : *book_->rules->priority_max;
  for (const auto& [priority, its] : recovered.priorities) {
    const auto size = size_of(its);
    expects(its.count <= rest.count && size <= rest.size, "the priorities are part of the whole");
    rest.count -= its.count;
    rest.size -= size;
    join(std::min(priority, most), {its.count, size, its.first, its.last, may_expire_});
  }
  if (rest.count != 0) join(book_->rules->quorum ? quorum_level_of_others : std::uint8_t{0}, rest);
}

// The size that counts for the limits, and in the figures. A quorum queue counts the properties, too, as in RabbitMQ.
std::uint32_t mailbox::size_of(const envelope& message) const noexcept {
  const auto more = book_ && book_->rules->counts_properties() ? size_of_properties(message) : 0;
  return static_cast<std::uint32_t>(message.body().size() + more);
}

std::uint8_t mailbox::level_of(const envelope& message) const noexcept {
  const auto priority = priority_of(message.properties());
  if (book_->rules->quorum) return std::min(priority.value_or(quorum_level_of_others), quorum_level_max);
  return std::min(priority.value_or(0), *book_->rules->priority_max);
}

std::map<mailbox::return_position, mailbox::entry>::iterator mailbox::find_returned(sequence at) {
  if (!levels_) return returned_.find({0, at.value});
  // Nearly always the first: it was asked for.
  return std::find_if(returned_.begin(), returned_.end(),
                      [at](const auto& returned) { return returned.second.at == at; });
}

std::uint64_t mailbox::ready_count() const noexcept {
  std::uint64_t count = returned_.size();
  if (!levels_) return count + lane_.count();
  for (const auto& [level, its] : levels_->lanes) count += its.count();
  return count;
}

bool mailbox::has_urgent() const noexcept {
  if (!levels_) return false;
  const auto top = book_->rules->quorum ? quorum_level_max : *book_->rules->priority_max;
  if (!returned_.empty() && returned_.begin()->second.level == top) return true;
  const auto first = levels_->lanes.begin();
  return first != levels_->lanes.end() && first->first == top && can_give(first->second);
}

bool mailbox::has_unsent() const noexcept {
  if (unsent_.size() != elided_ || !erasures_.empty() || !spills_.empty()) return true;
  return book_ && (book_->moves || !book_->counts_changed.empty() || !book_->counts_gone.empty());
}

// --- messages come ----------------------------------------------------------------------------------------------

void mailbox::publish(std::span<arrival> messages, effects& out, std::int64_t now, bool is_admitted) {
  for (auto& m : messages) {
    bool is_refused = false;
    if (book_ != nullptr) {
      if (book_->kept && is_there(m, out)) continue;
      is_refused = !is_admitted && refuses_in_order(*m.message, out, now);
      // No publisher would hear that a dead letter was refused.
      if (is_refused && (m.from != publisher_id{} || !m.message->dead_lettered())) {
        refuse(m, out);
        continue;
      }
    }
    const auto at = next_;
    ++next_.value;
    if (book_ != nullptr && book_->kept) [[unlikely]]
      remember(at, *m.message);
    entry e;
    e.at = at;
    e.size = size_of(*m.message);
    e.redelivered = m.message->failures() != 0 && !goes_at_once(*m.message);
    if (levels_) [[unlikely]]
      e.level = level_of(*m.message);
    if (durable_ && (m.message->persistent() || is_replicated_)) e.where = kept::journaled;
    e.expires_at = expiry_of(book_ ? book_->rules.get() : nullptr, *m.message, now);
    if (e.expires_at != 0) [[unlikely]]
      may_expire_ = true;
    if (e.persistent()) {
      unsent_.push_back({at, m.message, m.from, m.number, e.expires_at});
    } else {
      out.settle(m.from, m.number);
    }
    e.message = std::move(m.message);
    if (is_refused) [[unlikely]] {
      turn_away(e, out);
      continue;
    }
    ready_size_ += e.size;
    resident_ += e.message->footprint();
    lane& its = lane_of(e.level);
    if (its.hole.count == 0 && its.tail.empty()) {
      its.head.push_back(std::move(e));
    } else {
      its.tail.push_back(std::move(e));
    }
    if (levels_ && ready_count() == 1 && !selection_) [[unlikely]] {
      // A consumer that waits gets the message before one of a higher priority comes that was sent later.
      dispatch(out, now);
      out.load.reset();
    }
  }
  keep_within_memory();
}

// A message that finds room must not overtake one that its sender is about to repeat.
bool mailbox::refuses_in_order(const envelope& message, effects& out, std::int64_t now) {
  auto& waiting = book_->refused;
  if (waiting) [[unlikely]] {
    if (waiting->must_wait(stamp_of(message.properties()), now)) return true;
    if (waiting->empty()) waiting.reset();
  }
  if (!refuses(message, out, now)) return false;
  if (const auto stamp = stamp_of(message.properties()); stamp.position != 0) {
    if (!waiting) waiting = std::make_shared<refused_sends>();
    waiting->on_refused(stamp, now);
  }
  return true;
}

// The same is in it already. Whoever has published it again hears what its original's publisher does.
bool mailbox::is_there(const arrival& m, effects& out) {
  const auto key = deduplication_key_of(m.message->properties());
  if (!key) return false;
  const auto original = book_->kept->original_of(*key);
  if (!original) return false;
  if (*original <= settled_up_to()) {
    out.settle(m.from, m.number);
  } else {
    book_->kept->wait_for(*original, m.from, m.number);
  }
  return true;
}

void mailbox::remember(sequence at, const envelope& message) {
  if (const auto key = deduplication_key_of(message.properties())) book_->kept->add(*key, at);
}

// The same for what another actor has stored here: it goes again, and is not read with what stands around it before it has
// gone.
bool mailbox::is_there(const loaded_message& m) {
  const auto key = deduplication_key_of(m.message->properties());
  if (!key || !book_->kept->original_of(*key)) return false;
  forget(sequence_set{{m.at, m.at}}, 1, departure::duplicate);
  claimed_.erase(claimed_.begin(), std::lower_bound(claimed_.begin(), claimed_.end(), first_unreturned()));
  claimed_.insert(std::lower_bound(claimed_.begin(), claimed_.end(), m.at), m.at);
  return true;
}

// Messages up to this sequence are stored, or need not be.
sequence mailbox::settled_up_to() const noexcept {
  if (!sent_.empty()) return {sent_.front().at.value - 1};
  return {(unsent_.empty() ? next_ : unsent_.front().at).value - 1};
}

void mailbox::tell_duplicates(effects& out) {
  if (book_ && book_->kept) book_->kept->on_stored(settled_up_to(), out);
}

// The lower of the two counts [amqp 57]. 0: never.
bool mailbox::too_many(std::uint64_t count, std::uint64_t size) const noexcept {
  const auto& rules = *book_->rules;
  return (rules.length_max && count > *rules.length_max) || (rules.size_max && size > *rules.size_max);
}

bool mailbox::has_too_many() const noexcept {
  return book_ && book_->rules->on_overflow == mailbox_rules::overflow::drop_head &&
         !holds_back_letters(*book_->rules, book_->dead_count) &&
         too_many(ready_count() + delayed_count(), ready_size_ + book_->parked_size - book_->dead_size);
}

// Returns true if the next message must be rejected. Of `count` ready messages with `size` bytes, consumers are about
// to get `taken`.
bool mailbox::exceeds_limits(std::uint64_t count, std::uint64_t size, std::uint64_t taken,
                             std::uint64_t next_size, bool was_full) const noexcept {
  if (taken != 0) size = size / count * (count - taken);
  count -= taken;
  size += book_->parked_size - book_->dead_size;
  if (book_->rules->keeps_letters) return size >= stray_size_max(*book_->rules);
  // As in RabbitMQ, a quorum queue refuses once it holds too much, and a classic one what would be too much, even if
  // somebody waits for it.
  if (!book_->rules->quorum) return too_many(count + delayed_count() + 1, size + next_size);
  // Messages that stand aside are still there. So are dead letters that no queue has taken, if the owner has asked for that.
  count += delayed_count();
  if (book_->rules->at_least_once) {
    count += book_->dead_count;
    size += book_->dead_size;
  }
  return was_full ? !well_below_limits(count, size) : too_many(count, size);
}

bool mailbox::refuses(const envelope& message, effects& out, std::int64_t now) {
  if (book_->rules->on_overflow == mailbox_rules::overflow::drop_head &&
      !holds_back_letters(*book_->rules, book_->dead_count))
    return false;
  const auto is_too_much = [&](std::uint64_t promised) {
    return exceeds_limits(ready_count() + book_->reserved_count, ready_size_ + book_->reserved_size, promised,
                          message.body().size(), book_->refuses);
  };
  book_->refuses = is_too_much(0) && (hands_out_unwritten_ || is_too_much(promised_count()));
  if (!book_->refuses) return false;
  // When several messages come at once, the first may be on their way before the last has to fit.
  dispatch(out, now);
  out.load.reset();
  book_->refuses = is_too_much(hands_out_unwritten_ ? 0 : promised_count());
  return book_->refuses;
}

// A quorum queue that has refused a message takes one again when it is at four fifths of its limits, as in RabbitMQ.
bool mailbox::well_below_limits(std::uint64_t count, std::uint64_t size) const noexcept {
  const auto is_well_below = [](std::optional<std::uint64_t> limit, std::uint64_t now) {
    return !limit || now <= *limit / 5 * 4 + *limit % 5 * 4 / 5;
  };
  return is_well_below(book_->rules->length_max, count) && is_well_below(book_->rules->size_max, size);
}

void mailbox::refuse(arrival& m, effects& out) {
  out.settle(m.from, m.number, true);
  if (book_->rules->on_overflow != mailbox_rules::overflow::reject_publish_dlx ||
      !book_->rules->dead_letter_exchange)
    return;
  book_->moves = true;
  out.dead_letters.push_back({{}, std::move(m.message), death_reason::maxlen});
}

// The dead letter of another queue does not fit. It never enters a lane, although a hole may come to cover its sequence.
void mailbox::turn_away(const entry& e, effects& out) {
  book_->skipped.add({e.at, e.at});
  forget_skipped();
  make_dead({.e = e, .why = death_reason::maxlen, .is_turned_away = true}, out);
}

void mailbox::offer(std::span<loaded_message> messages, effects& out, std::int64_t now) {
  for (auto& m : messages) {
    if (book_ && m.message->dead_lettered() && refuses(*m.message, out, now)) {
      take_given(m.at);
      turn_away(entry_of(m), out);
    } else {
      arrive({&m, 1});
    }
  }
}

void mailbox::give_away(sequence end) {
  const sequence last{end.value - 1};
  if (!given_.empty() && given_.back().last.value + 1 == next_.value) {
    given_.back().last = last;
  } else {
    given_.push_back({next_, last});
  }
  next_ = end;
}

// The message has arrived.
void mailbox::take_given(sequence at) {
  if (next_ <= at) give_away({at.value + 1});
  const auto found = std::lower_bound(given_.begin(), given_.end(), at,
                                      [](const sequence_range& r, sequence a) { return r.last < a; });
  if (found == given_.end() || at < found->first) return;
  const auto whole = *found;
  if (whole.first < at && at < whole.last) {
    found->first = {at.value + 1};
    given_.insert(found, {whole.first, {at.value - 1}});
  } else if (whole.first < at) {
    found->last = {at.value - 1};
  } else if (at < whole.last) {
    found->first = {at.value + 1};
  } else {
    given_.erase(found);
  }
}

bool mailbox::given(sequence at) const noexcept {
  const auto found = std::lower_bound(given_.begin(), given_.end(), at,
                                      [](const sequence_range& r, sequence a) { return r.last < a; });
  return found != given_.end() && found->first <= at;
}

void mailbox::arrive(std::span<loaded_message> messages) {
  for (auto& m : messages) {
    const auto at = m.at;
    fresh_ = std::min(fresh_, at);
    take_given(at);
    if (selection_) [[unlikely]]
      selection_->rewind_to(at);
    if (book_ && book_->kept) [[unlikely]] {
      if (is_there(m)) continue;
      remember(at, *m.message);
    }
    const bool at_once = m.message->failures() != 0 && goes_at_once(*m.message);
    entry e = entry_of(m);
    if (at_once) e.redelivered = false;
    if (e.expires_at != 0) may_expire_ = true;
    ready_size_ += e.size;
    auto& [head, hole, tail, passed] = lane_of(e.level);
    if (hole.count != 0 && hole.first <= at && at <= hole.last) {
      // The store has it between those that are there; it will be read with them.
      ++hole.count;
      hole.size += e.size;
      hole.expires = hole.expires || e.expires_at != 0;
      continue;
    }
    resident_ += e.message->footprint();
    const bool behind = hole.count != 0 ? hole.last < at : !tail.empty() && tail.front().at < at;
    auto& part = behind ? tail : head;
    // Others may have overtaken it, but few.
    std::size_t index = part.size();
    while (index > 0 && at < part[index - 1].at) --index;
    part.insert(index, std::move(e));
  }
  keep_within_memory();
}

}  // namespace posthorn
