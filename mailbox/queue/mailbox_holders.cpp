// The part of a mailbox in which consumers come and go, answer for the messages that they hold, and may take only so long
// for it.
#include "mailbox/queue/mailbox.hpp"

#include "mailbox/queue/mailbox_selection.hpp"

#include <algorithm>
#include <limits>
#include <tuple>
#include <utility>

namespace posthorn {

namespace {

// So many deliveries of one consumer go back in one step, because it took too long.
constexpr std::size_t late_max = 4096;

// A consumer of a quorum queue may hold so many if it asks for no limit, as in RabbitMQ.
constexpr std::uint32_t quorum_prefetch = 2000;

// The limit of a consumer that may end the node, and is given one message at a time: a few seconds of commits at most.
constexpr std::uint32_t suspects_one_by_one_max = 256;

// A consumer that ends is excused for at least half as many of its last failures.
constexpr std::size_t failure_run_max = 8192;

// A time limit of a consumer is so many of its units.
constexpr std::int64_t units_of_timeout = 8192;

}  // namespace

mailbox::holder& mailbox::holder_of(const consumer_spec& spec) {
  auto& slot = holders_[spec.id];
  if (!slot) {
    slot = std::make_unique<holder>();
    slot->spec = spec;
  }
  return *slot;
}

void mailbox::add_consumer(const consumer_spec& spec) {
  holder& h = holder_of(spec);
  expects(!h.consuming, "a consumer is added once");
  h.spec = spec;
  if (book_ && book_->rules->quorum && spec.acknowledges && !spec.is_answered_by_proxy && spec.prefetch == 0)
    h.spec.prefetch = quorum_prefetch;
  h.consuming = true;
  set_timeout(h, 0);
  // A durable actor has one consumer. If that runs in a worker, no message has caused the node's crash.
  if (!spec.may_end_node && book_ && book_->rules->counts_anew) book_->suspects = 0;
  if (spec.may_end_node && book_ && book_->suspects != 0) {
    book_->suspects = std::min(book_->suspects, suspects_one_by_one_max);
    book_->prefetch_later = std::exchange(h.spec.prefetch, 1);
  }
  if (spec.group != 0 && spec.acknowledges && !spec.is_answered_by_proxy) enter_group(h, spec.group);
  ++consumer_count_;
  if (spec.selector) {
    if (!book_) book_ = std::make_unique<rule_book>();
    if (!selection_) selection_ = std::make_shared<selection>();
    selection_->add(h);
    h.selects = true;
    if (!book_->rules->single_active) return;  // The order only has to elect the active consumer.
  }
  if (!order_ && spec.priority != 0) {
    h.consuming = false;
    make_order();
    h.consuming = true;
  }
  if (order_) {
    order_->add(spec.id, spec.priority, spec.weight);
    join_turns(h);
  } else if (!h.in_turn && (able(h) || !book_ || !book_->rules->quorum)) {
    // Able or not, a consumer takes turns in the order in which it came. But in a quorum queue, only one that is able has
    // turns.
    h.in_turn = true;
    turns_.push_back(&h);
  }
}

void mailbox::cancel_consumer(consumer_id id) {
  const auto found = holders_.find(id);
  if (found == holders_.end() || !found->second->consuming) return;
  stop_consuming(*found->second);
  drop_if_idle(*found->second);
}

void mailbox::stop_consuming(holder& h) {
  h.consuming = false;
  --consumer_count_;
  leave_turns(h);
  excuse_failures(h);
}

void mailbox::detach(const holder& from, entry&& e) {
  expects(from.spec.id != detached_holder, "a detached message is unlocked before it leaves");
  hold(*holders_.at(detached_holder), std::move(e));
}

template <class Back>
void mailbox::release_to(consumer_id id, Back back) {
  const auto found = holders_.find(id);
  if (found == holders_.end()) return;
  holder& h = *found->second;
  if (h.consuming) --consumer_count_;
  h.consuming = false;
  leave_turns(h);
  excuse_failures(h);
  // A quorum queue takes them back in the order in which they were handed out [amqp 50].
  const bool by_taking = book_ && book_->rules->quorum;
  std::vector<std::tuple<sequence, std::uint64_t, entry>> taken;
  while (!h.held.empty()) {
    entry e = std::move(h.held.front());
    h.held.pop_front();
    if (e.gone()) continue;
    held_size_ -= e.size;
    if (order_) order_->let_go(e.at, left::unanswered);
    if (e.is_locked) {
      detach(h, std::move(e));
      continue;
    }
    if (!by_taking) {
      back(std::move(e));
      continue;
    }
    const auto counts = e.counted ? return_counts_.at(e.at) : return_counts{};
    taken.emplace_back(counts.taken != 0 ? counts.taken_after : e.at, counts.taken, std::move(e));
  }
  std::sort(taken.begin(), taken.end(), [](const auto& a, const auto& b) {
    return std::tie(std::get<0>(a), std::get<1>(a)) < std::tie(std::get<0>(b), std::get<1>(b));
  });
  for (auto& [after, count, e] : taken) back(std::move(e));
  held_count_ -= h.held_count;
  leave_group(h);
  holders_.erase(found);
}

void mailbox::release(consumer_id id, effects& out, blame why, std::int64_t now) {
  release_to(id, [&](entry e) { come_back(std::move(e), out, why, now); });
}

void mailbox::release(consumer_id id, const sequence_set& failed, effects& out, std::int64_t now) {
  const auto found = holders_.find(id);
  if (found == holders_.end()) return;
  const holder& h = *found->second;
  const bool fetches = h.fetches;
  const bool has_culprit = h.failures && h.failures->culprit != sequence{};
  const auto culprit = has_culprit ? sequence{} : first_held(h, failed);
  release_to(id, [&](entry e) {
    const auto why = !failed.contains(e.at)       ? blame::no
                     : fetches || e.at == culprit ? blame::yes
                                                  : blame::excused;
    come_back(std::move(e), out, why, now);
  });
}

// Returns the one of these held messages that goes out first if all come back, or 0 if it holds none of them.
sequence mailbox::first_held(const holder& h, const sequence_set& among) const {
  const auto place_of = [this](const entry& e) -> std::pair<std::uint64_t, std::uint64_t> {
    if (!book_ || !book_->rules->quorum) return {UINT8_MAX - e.level, e.at.value};
    const auto counts = e.counted ? return_counts_.at(e.at) : return_counts{};
    return {(counts.taken != 0 ? counts.taken_after : e.at).value, counts.taken};
  };
  const entry* first = nullptr;
  for (std::size_t i = 0; i < h.held.size() && (first == nullptr || levels_); ++i) {
    const entry& e = h.held[i];
    if (e.gone() || e.is_locked || !among.contains(e.at)) continue;
    if (first == nullptr || place_of(e) < place_of(*first)) first = &e;
  }
  return first != nullptr ? first->at : sequence{};
}

void mailbox::excuse_failures(holder& h) {
  if (!h.failures) return;
  auto others = std::exchange(h.failures->others, {});
  std::sort(others.begin(), others.end());
  others.erase(std::unique(others.begin(), others.end()), others.end());
  for (const auto at : others) {
    const auto found = return_counts_.find(at);
    if (found == return_counts_.end() || at == h.failures->culprit) continue;
    auto& counts = found->second;
    if (counts.excused < counts.attempts) ++counts.excused;
    if (counts.stored) book_->counts_changed.insert(at);
  }
}

void mailbox::release(consumer_id id) {
  release_to(id, [this](entry e) { put_back(std::move(e)); });
}

void mailbox::grant(consumer_id id, std::int64_t bytes) {
  const auto found = holders_.find(id);
  if (found == holders_.end()) return;
  found->second->spec.credit += bytes;
  join_turns(*found->second);
}

void mailbox::set_credit(consumer_id id, std::int64_t bytes) {
  const auto found = holders_.find(id);
  if (found == holders_.end()) return;
  found->second->spec.credit = bytes;
  join_turns(*found->second);
}

void mailbox::set_sent_max(consumer_id id, std::uint64_t sent_max) {
  const auto found = holders_.find(id);
  if (found == holders_.end()) return;
  found->second->spec.sent_max = sent_max;
  join_turns(*found->second);
}

bool mailbox::has_more_for(consumer_id id) const {
  const auto found = holders_.find(id);
  if (found == holders_.end()) return false;
  const holder& h = *found->second;
  if (!h.consuming || h.spec.messages_left() == 0 || ready_count() == 0) return false;
  return h.spec.credit <= 0 ||
         (h.selects && selection_->is_unfinished() && !selection_->has_seen_all(h, next_));
}

void mailbox::claim(const consumer_spec& as, std::span<loaded_message> messages, std::int64_t now) {
  std::vector<loaded_message*> in_order;
  in_order.reserve(messages.size());
  for (auto& m : messages) in_order.push_back(&m);
  std::sort(in_order.begin(), in_order.end(),
            [](const loaded_message* a, const loaded_message* b) { return a->at < b->at; });
  holder& h = holder_of(as);
  const auto take = [&](entry e) {
    ready_size_ -= e.size;
    if (is_replicated_) {
      if (e.message) inherit_counts(e);
      if (h.limit.unit != 0) stamp(h, e, now);
      book_->taken_last = std::max(book_->taken_last, e.at);
    }
    if (e.message && stored(e)) {
      resident_ -= e.message->footprint();
      e.message.reset();
    }
    if (e.message) held_resident_ += e.message->footprint();
    hold(h, std::move(e));
  };
  const auto follow = [&](const loaded_message& m) {
    if (order_ && order_->follows() && m.message)
      order_->took(as.id, m.at, order_->keyed() ? key_of(*m.message) : std::string{});
  };
  std::vector<sequence> claimed;
  const auto take_from = [&](ring<entry>& part) {
    // Few are claimed, and once in the life of an actor: so the others move up.
    auto wanted = in_order.begin();
    std::size_t end = 0;
    const auto size = part.size();
    for (std::size_t index = 0; index < size; ++index) {
      while (wanted != in_order.end() && (*wanted)->at < part[index].at) ++wanted;
      if (wanted != in_order.end() && (*wanted)->at == part[index].at) {
        claimed.push_back(part[index].at);
        follow(**wanted);
        take(std::move(part[index]));
      } else {
        if (end != index) part[end] = std::move(part[index]);
        ++end;
      }
    }
    while (part.size() > end) part.pop_back();
  };
  for (auto* m : in_order) {
    if (const auto found = find_returned(m->at); found != returned_.end()) {
      follow(*m);
      take(std::move(found->second));
      returned_.erase(found);
      continue;
    }
    if (!m->message) continue;
    auto& hole = lane_of(levels_ ? level_of(*m->message) : std::uint8_t{0}).hole;
    if (is_unread(*m) && (claimed.empty() || claimed.back() != m->at)) {
      claimed.push_back(m->at);
      follow(*m);
      entry e = entry_of(*m);
      if (e.expires_at != 0) may_expire_ = true;
      --hole.count;
      hole.size -= e.size;
      resident_ += e.message->footprint();
      take(std::move(e));
      if (hole.count == 0) hole = {};
    }
  }
  for_each_lane([&](lane& its) {
    take_from(its.head);
    take_from(its.tail);
  });
  std::sort(claimed.begin(), claimed.end());
  const auto added = claimed_.insert(claimed_.end(), claimed.begin(), claimed.end());
  std::inplace_merge(claimed_.begin(), added, claimed_.end());
  after_taking(h);
}

bool mailbox::holds(consumer_id id, sequence at) const {
  const auto found = holders_.find(id);
  if (found == holders_.end()) return false;
  const auto& held = found->second->held;
  std::size_t low = 0, high = held.size();
  while (low < high) {
    const auto middle = (low + high) / 2;
    if (held[middle].at < at) {
      low = middle + 1;
    } else {
      high = middle;
    }
  }
  // A message that came back to its holder stands behind what is left of its first stay.
  for (; low < held.size() && held[low].at == at; ++low) {
    if (!held[low].gone()) return true;
  }
  return false;
}

void mailbox::drop_if_idle(holder& h) {
  if (h.consuming || h.held_count != 0 || h.spec.id == detached_holder) return;
  leave_group(h);
  holders_.erase(consumer_id{h.spec.id});
}

// --- groups of holders [amqp 44] ---------------------------------------------------------------------------------

void mailbox::enter_group(holder& h, std::uint32_t group) {
  auto& its = groups_[group];
  its.members.push_back(&h);
  h.group = &its;
}

void mailbox::leave_group(const holder& h) {
  if (h.group == nullptr) [[likely]]
    return;
  std::erase(h.group->members, &h);
  if (h.group->members.empty()) std::erase_if(groups_, [&](const auto& g) { return &g.second == h.group; });
}

std::uint64_t mailbox::join_group(consumer_id id, std::uint32_t group) {
  const auto found = holders_.find(id);
  if (found == holders_.end()) return 0;
  holder& h = *found->second;
  if (h.group == nullptr) enter_group(h, group);
  if (order_) join_turns(h);
  return h.held_count;
}

std::uint64_t mailbox::wanted_room(std::uint32_t group, std::uint64_t coming) const {
  const auto found = groups_.find(group);
  const auto most = ready_count() + coming;
  if (found == groups_.end() || most == 0) return 0;
  std::uint64_t wanted = 0;
  for (const auto* h : found->second.members) {
    if (!h->consuming || h->spec.credit <= 0) continue;
    if (h->selects && coming == 0 && selection_->has_seen_all(*h, next_)) continue;
    if (h->spec.prefetch == 0) return most;
    if (h->held_count < h->spec.prefetch) wanted += h->spec.prefetch - h->held_count;
  }
  return std::min(wanted, most);
}

void mailbox::set_room(std::uint32_t group, std::uint64_t count) {
  const auto found = groups_.find(group);
  if (found == groups_.end()) return;
  const bool had_room = std::exchange(found->second.room, count) != 0;
  if (had_room == (count != 0)) return;
  for (auto* h : found->second.members) join_turns(*h);
}

std::uint64_t mailbox::room(std::uint32_t group) const {
  const auto found = groups_.find(group);
  return found == groups_.end() ? 0 : found->second.room;
}

// One of its holders got a message.
void mailbox::take_room(holder_group& group) {
  if (group.room != 0 && --group.room != 0) return;
  if (!order_) return;  // who is next in turn is looked at then
  for (auto* h : group.members) join_turns(*h);
}

// --- answers of consumers ---------------------------------------------------------------------------------------

template <class Take>
void mailbox::take_held(holder& h, std::span<const sequence_range> which, left how, Take take) {
  if (h.failures && how == left::answered) [[unlikely]]
    h.failures.reset();
  const auto take_entry = [&](entry& e) {
    if (e.gone()) return;
    --h.held_count;
    --held_count_;
    held_size_ -= e.size;
    if (e.message) held_resident_ -= e.message->footprint();
    if (order_) [[unlikely]]
      order_->let_go(e.at, how);
    if (e.is_locked) [[unlikely]] {
      if (e.message) held_resident_ += e.message->footprint();
      detach(h, entry{e});
    } else {
      take(e);
    }
    e.message.reset();
    e.where = kept::gone;
  };
  for (const auto& range : which) {
    // Nearly always, the oldest are answered first.
    while (!h.held.empty() &&
           (h.held.front().gone() || (range.first <= h.held.front().at && h.held.front().at <= range.last))) {
      take_entry(h.held.front());
      h.held.pop_front();
    }
    if (h.held.empty() || range.last < h.held.front().at) continue;
    std::size_t low = 0, high = h.held.size();
    while (low < high) {
      const auto middle = (low + high) / 2;
      if (h.held[middle].at < range.first) {
        low = middle + 1;
      } else {
        high = middle;
      }
    }
    for (; low < h.held.size() && h.held[low].at <= range.last; ++low) take_entry(h.held[low]);
  }
  while (!h.held.empty() && h.held.back().gone()) h.held.pop_back();
}

void mailbox::after_taking(holder& h) {
  join_turns(h);
  drop_if_idle(h);
}

void mailbox::acknowledge(consumer_id id, std::span<const sequence_range> which, effects& out) {
  const auto found = holders_.find(id);
  if (found == holders_.end()) return;
  take_held(*found->second, which, left::answered, [&](const entry& e) {
    if (e.message) resident_ -= e.message->footprint();
    forget(e, departure::acknowledged, out);
  });
  after_taking(*found->second);
}

void mailbox::finish(consumer_id id, std::span<const sequence_range> which, effects& out) {
  const auto found = holders_.find(id);
  if (found == holders_.end()) return;
  demand_batch();
  take_held(*found->second, which, left::answered, [&](const entry& e) {
    if (e.message) resident_ -= e.message->footprint();
    forget(e, departure::finished, out);
  });
  after_taking(*found->second);
}

void mailbox::acknowledge_erased(consumer_id id, std::span<const sequence_range> which, effects& out) {
  const auto found = holders_.find(id);
  if (found == holders_.end()) return;
  take_held(*found->second, which, left::answered, [&](entry& e) {
    if (e.message) resident_ -= e.message->footprint();
    // A message from a publisher may have been written after that batch, so it is erased again.
    if (e.where == kept::in_store) e.where = kept::in_memory;
    forget(e, departure::acknowledged, out);
  });
  after_taking(*found->second);
}

void mailbox::reject(consumer_id id, std::span<const sequence_range> which, effects& out, blame why,
                     std::int64_t now) {
  const auto found = holders_.find(id);
  if (found == holders_.end()) return;
  take_held(*found->second, which, left::answered, [&](entry& e) {
    if (e.message) resident_ -= e.message->footprint();
    if (why == blame::yes) {
      count_failure(e);
      count_return(e);
    }
    // A JMS client rejects the messages that expire in its buffer.
    const bool has_expired = e.expires_at != 0 && e.expires_at <= now;
    const bool has_exchange = book_ && book_->rules->dead_letter_exchange;
    end(e, has_expired && !has_exchange ? death_reason::expired : death_reason::rejected, out);
  });
  after_taking(*found->second);
}

void mailbox::give_back(consumer_id id, std::span<const sequence_range> which, effects& out, blame why,
                        std::int64_t now) {
  const auto found = holders_.find(id);
  if (found == holders_.end()) return;
  take_held(*found->second, which, left::unanswered, [&](entry& e) {
    if (e.message) held_resident_ += e.message->footprint();  // come_back takes it off again
    come_back(std::move(e), out, why, now);
  });
  after_taking(*found->second);
}

void mailbox::give_back(consumer_id id, std::span<const sequence_range> which) {
  const auto found = holders_.find(id);
  if (found == holders_.end()) return;
  take_held(*found->second, which, left::unanswered, [&](entry& e) {
    if (e.message) held_resident_ += e.message->footprint();  // put_back takes it off again
    put_back(std::move(e));
  });
  after_taking(*found->second);
}

void mailbox::fail(consumer_id id, std::span<const sequence_range> which, effects& out, std::int64_t now) {
  const auto found = holders_.find(id);
  if (found == holders_.end()) return;
  holder& h = *found->second;
  if (h.fetches || !book_ || !book_->rules->delivery_limit) return give_back(id, which, out, blame::yes, now);
  if (!h.failures) h.failures = std::make_unique<failure_run>();
  auto& run = *h.failures;
  const auto first =
      run.culprit == sequence{} ? first_held(h, sequence_set{{sequence{}, sequence_end}}) : sequence{};
  if (run.others.size() > failure_run_max)
    run.others.erase(run.others.begin(), run.others.end() - failure_run_max / 2);
  take_held(h, which, left::unanswered, [&](entry& e) {
    if (e.message) held_resident_ += e.message->footprint();  // come_back takes it off again
    if (e.at == first) run.culprit = first;
    if (h.consuming) run.others.push_back(e.at);
    const auto why = h.consuming || e.at == first ? blame::yes : blame::excused;
    come_back(std::move(e), out, why, now);
  });
  after_taking(h);
}

void mailbox::return_unsent(consumer_id holder, std::span<const sequence_range> which, std::int64_t now) {
  const auto found = holders_.find(holder);
  if (found == holders_.end()) return;
  take_held(*found->second, which, left::unanswered, [&](entry& e) {
    if (e.counted && std::exchange(return_counts_.at(e.at).out, false)) store_counts(e);
    const auto due = modification_of(e.at).due;
    if (due > now) return park({.e = std::move(e), .due = due});
    put_ready(std::move(e));
  });
  after_taking(*found->second);
}

void mailbox::set_aside(consumer_id from, consumer_id aside, std::span<const sequence_range> which) {
  const auto found = holders_.find(from);
  if (found == holders_.end()) return;
  holder& h = *found->second;
  holder& k = holder_of({.id = aside});
  expects(&k != &h && !k.consuming, "who keeps messages aside takes none by himself");
  take_held(h, which, left::unanswered, [&](entry& e) {
    if (e.message) held_resident_ += e.message->footprint();
    if (e.counted && std::exchange(return_counts_.at(e.at).out, false)) store_counts(e);
    hold(k, std::move(e));
  });
  after_taking(h);
  drop_if_idle(k);
}

void mailbox::defer(consumer_id id, sequence at, bool is_hidden) {
  const auto found = holders_.find(id);
  if (found == holders_.end()) return;
  if (!book_) book_ = std::make_unique<rule_book>();
  const sequence_range which[] = {{at, at}};
  take_held(*found->second, which, left::unanswered, [&](entry& e) {
    if (e.counted && std::exchange(return_counts_.at(e.at).out, false)) store_counts(e);
    const std::int64_t due = e.expires_at < arrival_offset ? e.expires_at : 0;
    park({.e = std::move(e), .due = due, .is_deferred = true, .is_hidden = is_hidden});
  });
  after_taking(*found->second);
}

void mailbox::end_deferral(sequence at) {
  if (!book_) return;
  const auto found = book_->parked.find(at);
  if (found == book_->parked.end() || !found->second.is_deferred) return;
  entry e = unpark(at);
  ready_size_ -= e.size;  // Both functions add it.
  put_ready(std::move(e));
}

bool mailbox::is_outstanding(sequence at) {
  if (book_ && book_->parked.contains(at)) return !book_->parked.at(at).dead;
  return find_returned(at) != returned_.end() ||
         std::ranges::any_of(holders_, [&](const auto& one) { return holds(one.first, at); });
}

void mailbox::leave_limit_to_consumer() {
  if (!book_) book_ = std::make_unique<rule_book>();
  applies_delivery_limit_ = false;
  book_->over_limit_count = 0;
  for (auto& [at, counts] : return_counts_) counts.over_limit = false;
}

void mailbox::give_up(consumer_id id, std::span<const sequence_range> which, effects& out, blame why) {
  const auto found = holders_.find(id);
  if (found == holders_.end()) return;
  take_held(*found->second, which, left::unanswered, [&](entry& e) {
    if (e.message) resident_ -= e.message->footprint();
    if (why == blame::yes) count_failure(e);
    count_return(e);
    // A dead letter that waits for its queue must get no further attempt after a crash.
    store_counts(e);
    end(e, death_reason::delivery_limit, out);
  });
  after_taking(*found->second);
}

void mailbox::retry_at(consumer_id id, std::span<const sequence_range> which, std::int64_t due) {
  expects(!applies_delivery_limit_, "only a consumer that applies the delivery limit sets delays");
  const auto found = holders_.find(id);
  if (found == holders_.end()) return;
  take_held(*found->second, which, left::unanswered, [&](entry& e) {
    count_failure(e);
    count_return(e);
    store_counts(e);
    park({.e = std::move(e), .due = due});
  });
  after_taking(*found->second);
}

past_deliveries mailbox::deliveries_so_far() const {
  past_deliveries out{doubtful_up_to_, {}, book_ && book_->suspects != 0};
  for (const auto& [at, counts] : return_counts_) {
    auto& one = out.returned.emplace_back(
        past_deliveries::returned_message{at, counts.attempts_to_store(), counts.returns});
    if (book_ && book_->parked.contains(at) && !book_->parked.at(at).is_deferred)
      one.change.due = book_->parked.at(at).due;
  }
  std::ranges::sort(out.returned, {}, &past_deliveries::returned_message::at);
  return out;
}

// A message that is already waiting gets the new time. Only other messages need `read`.
void mailbox::restore_retry(sequence at, std::int64_t due, const store_reader& read) {
  if (book_ && book_->parked.contains(at)) {
    auto& waiting = book_->parked.at(at);
    if (waiting.dead) return;
    book_->wakes.erase({std::exchange(waiting.due, due), at});
    book_->wakes.emplace(due, at);
    return;
  }
  if (!read) return;
  constexpr consumer_id nobody{};
  const sequence_range which[] = {{at, at}};
  claim(nobody, which, read, /*now=*/0);
  const auto found = holders_.find(nobody);
  if (found == holders_.end()) return;
  take_held(*found->second, which, left::unanswered,
            [&](entry& e) { park({.e = std::move(e), .due = due}); });
  after_taking(*found->second);
}

bool mailbox::has_noted_deliveries() const {
  return std::ranges::any_of(return_counts_, [](const auto& one) { return one.second.out; });
}

// The message goes from a holder to where it stood; or away, if it was delivered too often [amqp 49].
void mailbox::come_back(entry e, effects& out, blame why, std::int64_t now) {
  if (why != blame::no) count_failure(e);
  if (why == blame::excused) count_up(counts_of(e).excused);
  if (why == blame::yes) {
    const auto& counts = counts_of(e);
    if (book_ && applies_delivery_limit_ && book_->rules->delivery_limit &&
        std::cmp_greater(counts.attempts - counts.excused, *book_->rules->delivery_limit)) {
      count_return(e);
      if (e.message) {
        held_resident_ -= e.message->footprint();
        resident_ -= e.message->footprint();
      }
      return end(e, death_reason::delivery_limit, out);
    }
  }
  if (stands_aside(why) || modification_of(e.at).due != 0) return stand_aside(std::move(e), now);
  put_back(std::move(e));
}

void mailbox::count_failure(entry& e) { count_up(counts_of(e).attempts); }
void mailbox::count_return(entry& e) {
  e.redelivered = true;
  auto& counts = counts_of(e);
  counts.taken = 0;
  counts.out = false;
  count_up(counts.returns);
}

mailbox::return_counts& mailbox::counts_of(entry& e) {
  e.counted = true;
  return return_counts_[e.at];
}

void mailbox::put_back(entry e) {
  if (e.message) held_resident_ -= e.message->footprint();
  count_return(e);
  store_counts(e);
  put_ready(std::move(e));
}

// The message stands among the returned ones.
void mailbox::put_ready(entry e) {
  ready_size_ += e.size;
  return_position position{0, e.at.value};
  if (book_) {
    book_->came_back = true;
    if (book_->rules->quorum) {
      position.order = ++book_->return_count;
    } else if (levels_) {
      position.below_top = std::numeric_limits<std::uint8_t>::max() - e.level;
    }
  }
  if (selection_) selection_->rewind_to(position);
  returned_.emplace(position, std::move(e));
}

// --- time limits of holders [amqp 54] ----------------------------------------------------------------------------

std::int64_t mailbox::timeout_of(const consumer_spec& spec) const noexcept {
  if (!book_ || !book_->rules->quorum || !spec.acknowledges || spec.is_answered_by_proxy) return 0;
  if (spec.timeout) return spec.timeout->count();
  return book_->rules->consumer_timeout.value_or(limits_.consumer_timeout).count();
}

// The messages that it holds keep the time at which they were handed out; without a limit, nobody has noted that.
void mailbox::set_timeout(holder& h, std::int64_t now) {
  const auto before = h.limit;
  const auto all = timeout_of(h.spec);
  if (all == before.all) return;
  h.limit = {all, all == 0 ? 0 : all / units_of_timeout + 1, 0};
  if (all == 0 || h.held_count == 0) return;
  for (std::size_t i = 0; i < h.held.size(); ++i) {
    entry& e = h.held[i];
    if (e.gone()) continue;
    std::int64_t age = 0;
    if (before.unit != 0) {
      const auto units = static_cast<std::int16_t>(static_cast<std::uint16_t>(now / before.unit) - e.since);
      age = std::min(std::max<std::int64_t>(units, 0) * before.unit, all);
    }
    e.since = static_cast<std::uint16_t>((now - age) / h.limit.unit);
  }
  h.limit.look = std::max<std::int64_t>(now, 1);
  book_->look = h.limit.look;
}

// The message is handed out.
void mailbox::stamp(holder& h, entry& e, std::int64_t now) {
  e.since = static_cast<std::uint16_t>(now / h.limit.unit);
  if (h.limit.look != 0) return;
  h.limit.look = now + h.limit.all;
  if (book_->look == 0 || h.limit.look < book_->look) book_->look = h.limit.look;
}

void mailbox::look_at_holders(std::int64_t now, effects& out) {
  std::vector<consumer_id> late;
  for (const auto& [id, h] : holders_) {
    if (h->limit.look != 0 && h->limit.look <= now) late.push_back(id);
  }
  std::sort(late.begin(), late.end());  // the same order on every node
  for (const auto id : late) look_at(*holders_.at(id), now, out);
  book_->look = 0;
  for (const auto& [id, h] : holders_) {
    if (h->limit.look != 0 && (book_->look == 0 || h->limit.look < book_->look)) book_->look = h->limit.look;
  }
}

// A consumer that has taken too long is none any more. It goes on holding its other messages.
void mailbox::look_at(holder& h, std::int64_t now, effects& out) {
  std::vector<sequence_range> late;
  std::optional<std::int64_t> oldest;  // of the others; in units
  const auto current = static_cast<std::uint16_t>(now / h.limit.unit);
  for (std::size_t i = 0; i < h.held.size(); ++i) {
    entry& e = h.held[i];
    if (e.gone()) continue;
    auto age = static_cast<std::int16_t>(current - e.since);
    if (age < 0) {  // the clock was set back
      e.since = current;
      age = 0;
    }
    // Both ends of it were rounded down.
    if (age * h.limit.unit >= h.limit.all + h.limit.unit - 1 && late.size() < late_max) {
      late.push_back({e.at, e.at});
    } else {
      oldest = std::max<std::int64_t>(oldest.value_or(0), age);
    }
  }
  h.limit.look = 0;
  if (oldest) h.limit.look = std::max(now + h.limit.all + h.limit.unit - 1 - *oldest * h.limit.unit, now + 1);
  if (late.empty()) return;
  take_held(h, late, left::unanswered, [&](entry& e) {
    if (e.message) held_resident_ += e.message->footprint();  // come_back takes it off again
    come_back(std::move(e), out, blame::no, now);
  });
  if (h.consuming) {
    stop_consuming(h);
    out.timeouts.push_back(h.spec.id);
  }
  drop_if_idle(h);
}

}  // namespace posthorn
