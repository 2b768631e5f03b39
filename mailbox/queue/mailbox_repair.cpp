// The part of a mailbox for operators: they look at messages, take some out from between the others, and bring them back
// from the bin.
#include "mailbox/queue/mailbox.hpp"

#include "mailbox/queue/deduplication.hpp"
#include "mailbox/queue/mailbox_selection.hpp"

#include <algorithm>
#include <utility>

namespace posthorn {

namespace {

// Moves the wanted entries to `taken`. Those in front of them close the gaps, because an operator works from the front.
template <class Entry>
void take_entries(ring<Entry>& sorted, const sequence_set& wanted, std::vector<Entry>& taken) {
  auto free = index_from(sorted, {wanted.last().value + 1});
  for (auto index = free; index-- > 0;) {
    if (wanted.contains(sorted[index].at)) {
      taken.push_back(std::move(sorted[index]));
    } else if (--free != index) {
      sorted[free] = std::move(sorted[index]);
    }
  }
  for (; free > 0; --free) sorted.pop_front();
}

}  // namespace

// --- looking ----------------------------------------------------------------------------------------------------

message_page mailbox::look(sequence from, std::size_t count_max, const store_reader& read,
                           bool skips_hidden) const {
  message_page page{entries_from(from, count_max, skips_hidden)};
  auto& found = page.messages;
  // Both lists are cut somewhere, and together they are whole up to the earlier cut.
  auto whole_up_to = found.size() == count_max ? found.back().at : sequence_end;
  if (const auto unread = unread_between(from, whole_up_to)) {
    auto loaded = read({*unread, count_max, load_request::size_most, true});
    if (!loaded.empty() && loaded.back().at < unread->last) whole_up_to = loaded.back().at;
    for (auto& m : loaded) {
      if (is_unread(m)) found.push_back(seen_as(entry_of(m), message_state::ready));
    }
    std::sort(found.begin(), found.end(), [](const auto& a, const auto& b) { return a.at < b.at; });
  }
  std::size_t count = 0, size = 0;
  for (; count < found.size() && found[count].at <= whole_up_to; ++count) {
    auto& one = found[count];
    if (!one.message) {
      // The batch of a transaction may have just erased a held message.
      auto loaded = read({{one.at, one.at}, 1, 0, /*may_find_none=*/one.state == message_state::held});
      if (!loaded.empty()) one.message = std::move(loaded.front().message);
    }
    if (one.message) size += one.message->footprint();
    if (count + 1 == count_max || size >= load_request::size_most) whole_up_to = one.at;
  }
  found.resize(count);
  std::erase_if(found, [](const seen_message& one) { return !one.message; });
  if (whole_up_to != sequence_end) page.next = sequence{whole_up_to.value + 1};
  return page;
}

sequence mailbox::oldest() const {
  const auto first = entries_from({}, 1, /*skips_hidden=*/false);
  const auto unread = unread_between({}, sequence_end);
  return std::min(first.empty() ? next_ : first.front().at, unread ? unread->first : next_);
}

seen_message mailbox::seen_as(const entry& e, message_state state, consumer_id by) const {
  const auto failures = e.counted ? return_counts_.at(e.at).attempts : std::uint16_t{0};
  return {e.at, e.message, state, by, failures, e.redelivered, 0, e.expires_at};
}

// The first messages from this sequence on that stand in no hole, in order. Some have no body.
std::vector<seen_message> mailbox::entries_from(sequence from, std::size_t count_max,
                                                bool skips_hidden) const {
  std::map<sequence, seen_message> first;
  // False: there are enough in front of it.
  const auto offer = [&](const entry& e, message_state state, consumer_id by = {}) {
    if (first.size() == count_max && first.rbegin()->first < e.at) return false;
    if (from <= e.at && !e.gone()) first.emplace(e.at, seen_as(e, state, by));
    if (first.size() > count_max) first.erase(std::prev(first.end()));
    return true;
  };
  const auto offer_ring = [&](const ring<entry>& part, message_state state, consumer_id by = {}) {
    auto index = index_from(part, from);
    while (index < part.size() && offer(part[index], state, by)) ++index;
  };
  for_each_lane([&](const lane& its) {
    offer_ring(its.head, message_state::ready);
    offer_ring(its.tail, message_state::ready);
  });
  for (const auto& [id, h] : holders_) offer_ring(h->held, message_state::held, id);
  for (const auto& [position, e] : returned_) offer(e, message_state::ready);
  if (book_) {
    for (auto p = book_->parked.lower_bound(from); p != book_->parked.end();) {
      if (skips_hidden && p->second.is_hidden) {
        const auto end = book_->hidden.first_outside(p->first);
        expects(p->first < end, "the hidden ranges cover each hidden message");
        p = book_->parked.lower_bound(end);
        continue;
      }
      if (!offer(p->second.e, p->second.dead ? message_state::dead : message_state::delayed)) break;
      ++p;
    }
  }
  std::vector<seen_message> out;
  out.reserve(first.size());
  for (auto& [at, one] : first) out.push_back(std::move(one));
  return out;
}

// A range that covers the holes between these sequences; nothing: there are none.
std::optional<sequence_range> mailbox::unread_between(sequence first, sequence last) const {
  sequence_range all{sequence_end, {}};
  for_each_lane([&](const lane& its) {
    if (its.hole.count == 0 || its.hole.last < first) return;
    all = {std::min(all.first, its.hole.first), std::max(all.last, its.hole.last)};
  });
  all = {first_not_left_out(std::max(all.first, first)), std::min(all.last, last)};
  return all.first <= all.last ? std::optional{all} : std::nullopt;
}

// Whether a message that the store has is one of those that a hole counts.
bool mailbox::is_unread(const loaded_message& m) const {
  const auto* its = &lane_;
  if (levels_) {
    const auto found = levels_->lanes.find(level_of(*m.message));
    if (found == levels_->lanes.end()) return false;
    its = &found->second;
  }
  return its->hole.count != 0 && its->hole.first <= m.at && m.at <= its->hole.last && !given(m.at) &&
         first_not_left_out(m.at) == m.at && !std::binary_search(claimed_.begin(), claimed_.end(), m.at);
}

sequence mailbox::first_not_left_out(sequence from) const noexcept {
  if (!book_) return from;
  for (;;) {
    const auto next = book_->skipped.first_outside(book_->binned.first_outside(from));
    if (next == from) return from;
    from = next;
  }
}

// No hole can come to cover what stands in front of all ready messages, and of all that are still to arrive.
void mailbox::forget_skipped() {
  auto first = std::min(first_unreturned(), next_);
  if (!given_.empty()) first = std::min(first, given_.front().first);
  book_->skipped.remove({{0}, {first.value - 1}});
}

// --- taking out -------------------------------------------------------------------------------------------------

taken_messages mailbox::take_out(std::span<const seen_message> messages, keep where, effects& out) {
  demand_batch();
  taken_messages taken;
  std::vector<entry> entries;
  for (const auto& m : messages) {
    taken.sequences.add({m.at, m.at});
    if (m.state == message_state::delayed) {
      entries.push_back(unpark(m.at));
    } else if (loaded_message unread{m.at, m.message}; is_unread(unread)) {
      auto& e = entries.emplace_back(entry_of(unread));
      e.message.reset();
      auto& hole = lane_of(e.level).hole;
      hole.size -= e.size;
      if (--hole.count == 0) hole = {};
    }
  }
  for_each_lane([&](lane& its) {
    take_entries(its.head, taken.sequences, entries);
    take_entries(its.tail, taken.sequences, entries);
  });
  for (auto r = returned_.begin(); r != returned_.end() && entries.size() < messages.size();) {
    const bool is_wanted = taken.sequences.contains(r->second.at);
    if (is_wanted) entries.push_back(std::move(r->second));
    r = is_wanted ? returned_.erase(r) : std::next(r);
  }
  expects(entries.size() == messages.size(), "only messages that wait are taken out");
  std::sort(entries.begin(), entries.end(), [](const entry& a, const entry& b) { return a.at < b.at; });
  for (const auto& e : entries) {
    ++taken.count;
    taken.size += e.size;
    ready_size_ -= e.size;
    if (where == keep::in_bin) {
      leave_to_store(e);
    } else {
      if (e.message) resident_ -= e.message->footprint();
      forget(e, departure::taken_out, out);
    }
  }
  if (where == keep::in_bin) {
    add_to_bin(taken.sequences);
  } else {
    book_->skipped.add(taken.sequences);
    forget_skipped();
  }
  return taken;
}

taken_messages mailbox::bin_all() {
  demand_batch();
  std::vector<sequence> delayed;
  for (const auto& [at, p] : book_->parked) {
    if (!p.dead) delayed.push_back(at);
  }
  auto first = first_unreturned();
  const auto leave = [&](const entry& e) {
    first = std::min(first, e.at);
    leave_to_store(e);
  };
  taken_messages taken{.count = ready_count() + delayed.size()};
  for (const auto at : delayed) leave(unpark(at));
  for (const auto& [position, e] : std::exchange(returned_, {})) leave(e);
  const sequence last{next_.value - 1};
  for_each_lane([&](lane& its) {
    for (const auto* part : {&its.head, &its.tail}) {
      for (std::size_t i = 0; i < part->size(); ++i) leave((*part)[i]);
    }
    its = {};
    its.passed = last;
  });
  taken.size = std::exchange(ready_size_, 0);
  forget_unread_counts();
  taken.sequences.add({first, last});
  taken.sequences.remove(outside_of_lanes());
  taken.sequences.remove(book_->binned);
  for (const auto& range : given_) taken.sequences.remove(range);
  add_to_bin(taken.sequences);
  return taken;
}

// A message that stood aside for a time counts in the size of the ready ones from here on.
mailbox::entry mailbox::unpark(sequence at) {
  auto found = book_->parked.extract(at);
  auto& p = found.mapped();
  book_->wakes.erase({p.due, at});
  book_->parked_size -= p.e.size;
  ready_size_ += p.e.size;
  return std::move(p.e);
}

// The mailbox forgets the message, and the store keeps it or gets it.
void mailbox::leave_to_store(const entry& e) {
  if (e.message) resident_ -= e.message->footprint();
  if (e.where == kept::in_memory) spills_.push_back({e.at, e.message, true, e.expires_at});
  if (!e.counted) return;
  doubtful_up_to_ = std::max(doubtful_up_to_, e.at);  // so that it comes back marked as delivered before
  forget_counts(e.at);
}

void mailbox::add_to_bin(const sequence_set& which) {
  sort_spills();
  book_->binned.add(which);
  if (!book_->kept) return;
  for (const auto& range : which.ranges()) book_->kept->remove(range);
}

// The messages that are held, were returned, or stand aside.
sequence_set mailbox::outside_of_lanes() const {
  sequence_set out;
  for (const auto& [id, h] : holders_) {
    for (std::size_t i = 0; i < h->held.size(); ++i) {
      if (!h->held[i].gone()) out.add({h->held[i].at, h->held[i].at});
    }
  }
  for (const auto& [position, e] : returned_) out.add({e.at, e.at});
  for (const auto& [at, p] : book_->parked) out.add({at, at});
  return out;
}

// --- out of the bin ---------------------------------------------------------------------------------------------

bool mailbox::is_written_up_to(sequence last) const noexcept {
  return !under_way_ && (unsent_.empty() || last < unsent_.front().at) &&
         (spills_.empty() || last < spills_.front().at);
}

void mailbox::store_ready() {
  for_each_lane([this](lane& its) { spill(its, 0); });
  for (auto& [position, e] : returned_) {
    if (e.where != kept::in_memory) continue;
    e.where = kept::being_stored;
    spills_.push_back({e.at, e.message, true, e.expires_at});
  }
  sort_spills();
}

void mailbox::erase_from_bin(const sequence_set& which, effects& out, std::uint64_t count) {
  expects(!under_way_, "the bin is erased between two batches");
  // On a full disk, some may never have been written.
  std::erase_if(spills_, [&](const journal_append& s) { return which.contains(s.at); });
  std::vector<sequence> unsent;
  for (std::size_t i = 0; i < unsent_.size(); ++i) {
    if (unsent_[i].message && which.contains(unsent_[i].at)) unsent.push_back(unsent_[i].at);
  }
  for (const auto at : unsent) elide(at, out, false);
  demand_batch();
  book_->binned.remove(which);
  book_->skipped.add(which);
  forget_skipped();
  forget(which, count, departure::purged);
}

bool mailbox::restore_from_bin(const sequence_set& which, const recovered_mailbox& counted) {
  // Each lane gets a hole that reaches over the messages that come back, so all that stand between must be in the store.
  auto last = which.last();
  for_each_lane([&](const lane& its) { last = std::max(last, its.hole.last); });
  bool is_stored = is_written_up_to(which.last());
  for_each_lane([&](const lane& its) {
    for (const auto* part : {&its.head, &its.tail}) {
      for (std::size_t i = 0; is_stored && i < part->size() && (*part)[i].at <= last; ++i)
        is_stored = stored((*part)[i]);
    }
  });
  if (!is_stored) {
    store_ready();
    return false;
  }
  demand_batch();
  book_->binned.remove(which);
  book_->skipped.remove(which);
  std::erase_if(claimed_, [&](sequence at) { return which.contains(at); });
  book_->skipped.add(outside_of_lanes());
  for (const auto& range : erasures_) book_->skipped.add(range);
  if (counted.count == 0) return true;
  for_each_lane([&](lane& its) { fold_up_to(its, last); });
  add_stored(counted);
  if (selection_) selection_->rewind_to(counted.first);
  return true;
}

// The messages up to `last` become a part of the hole, and all others stand behind it.
void mailbox::fold_up_to(lane& its, sequence last) {
  for (; !its.head.empty(); its.head.pop_back()) its.tail.push_front(std::move(its.head.back()));
  for (; !its.tail.empty() && its.tail.front().at <= last; its.tail.pop_front()) {
    const entry& e = its.tail.front();
    its.hole.join({1, e.size, e.at, e.at, e.expires_at != 0});
    resident_ -= e.message->footprint();
  }
}

}  // namespace posthorn
