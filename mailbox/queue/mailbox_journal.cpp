// The part of a mailbox in which messages go for good, and batches come out for the journal.
#include "mailbox/queue/mailbox.hpp"

#include "mailbox/queue/deduplication.hpp"
#include "mailbox/queue/rejected_mark.hpp"

#include <algorithm>
#include <tuple>
#include <utility>

namespace posthorn {

std::uint64_t mailbox::purge(effects& out) {
  const auto count = ready_count() + delayed_count();
  const auto drop = [&](const entry& e) {
    if (e.message) resident_ -= e.message->footprint();
    forget(e, departure::purged, out);
  };
  for (auto& [position, e] : returned_) drop(e);
  returned_.clear();
  if (book_ && !book_->parked.empty()) {
    for (auto p = book_->parked.begin(); p != book_->parked.end();) {
      if (p->second.dead) {
        ++p;
        continue;
      }
      drop(p->second.e);
      book_->parked_size -= p->second.e.size;
      book_->wakes.erase({p->second.due, p->first});
      p = book_->parked.erase(p);
    }
  }
  std::uint64_t unread_count = 0;
  for_each_lane([&](lane& its) {
    unread_count += its.hole.count;
    for (auto* part : {&its.head, &its.tail}) {
      for (std::size_t i = 0; i < part->size(); ++i) drop((*part)[i]);
      part->clear();
    }
    its.passed = {next_.value - 1};
  });
  forget(take_holes(), unread_count, departure::purged);
  ready_size_ = 0;
  forget_unread_counts();
  return count;
}

// Forgets the counts of messages that came back before the node was stopped, and were not read since: they are gone now.
void mailbox::forget_unread_counts() {
  if (return_counts_.empty()) return;
  std::unordered_map<sequence, return_counts> left;
  const auto keep = [&](const entry& e) {
    if (e.counted && !e.gone()) left.emplace(e.at, return_counts_.at(e.at));
  };
  for (const auto& [id, h] : holders_) {
    for (std::size_t i = 0; i < h->held.size(); ++i) keep(h->held[i]);
  }
  if (book_) {
    for (const auto& [at, p] : book_->parked) keep(p.e);
  }
  std::vector<sequence> gone;
  for (const auto& [at, counts] : return_counts_) {
    if (!left.contains(at)) gone.push_back(at);
  }
  std::sort(gone.begin(), gone.end());  // the same order on every node
  for (const auto at : gone) forget_counts(at);
}

// --- counts of deliveries that outlive a crash [amqp 49] ---------------------------------------------------------

// Where nobody asks for them, they are not worth a write.
bool mailbox::keeps_counts() const noexcept {
  return durable_ && book_ && (book_->rules->delivery_limit || book_->rules->quorum || is_replicated_);
}

// The counts are written with the next batch.
void mailbox::store_counts(entry& e) {
  const bool survives = e.where != kept::in_memory && e.where != kept::being_stored;
  if (survives && (keeps_counts() || (durable_ && is_modified(e.at)))) book_->counts_changed.insert(e.at);
}

void mailbox::forget_counts(sequence at) {
  const auto found = return_counts_.find(at);
  if (book_) {
    book_->counts_changed.erase(at);
    if (found->second.over_limit) --book_->over_limit_count;
    const auto change = book_->modified.extract(at);
    if (change) book_->annotations_size -= change.mapped().annotations.size();
    if (found->second.stored && (keeps_counts() || change)) book_->counts_gone.push_back(at);
  }
  return_counts_.erase(found);
}

// The message is about to go out. If it may have ended the node, or may end it now, that is written down before: its
// consumer waits.
void mailbox::note_delivery(holder& h, entry& e, effects& out) {
  const bool is_suspect = book_->suspects != 0 && e.at <= doubtful_up_to_;
  if (is_suspect) --book_->suspects;
  if (h.spec.may_end_node && book_->prefetch_later != 0 && (!is_suspect || book_->suspects == 0)) {
    // All that was there before has gone out once.
    book_->suspects = 0;
    h.spec.prefetch = std::exchange(book_->prefetch_later, 0);
  }
  const bool failed_before = e.counted && return_counts_.at(e.at).attempts != 0;
  if (!is_suspect && !(h.spec.may_end_node && failed_before)) return;
  if (!keeps_counts() || e.where == kept::in_memory || e.where == kept::being_stored) return;
  out.deliveries.back().waits_for_note = true;
  out.notes = true;
  if (!h.spec.acknowledges) return;  // it is gone with that batch
  // A message that was only prefetched has not ended the node. If it does later, it is the first after the next start.
  if (!h.spec.may_end_node && !h.fetches && h.held_count != 0) return;
  counts_of(e).out = true;
  book_->counts_changed.insert(e.at);
}

// Empties the holes. Returns their sequences, without the messages that were claimed out of them, are held of other levels, or
// stand aside.
sequence_set mailbox::take_holes() {
  sequence_set unread;
  for_each_lane([&](lane& its) {
    const auto part = std::exchange(its.hole, {});
    if (part.count != 0) unread.add({part.first, part.last});
  });
  for (const auto at : std::exchange(claimed_, {})) unread.remove({at, at});
  if (unread.empty()) return unread;
  if (levels_) unread.remove(outside_of_lanes());
  for (const auto& range : given_) unread.remove(range);
  if (book_) {
    unread.remove(book_->binned);
    unread.remove(book_->skipped);
  }
  return unread;
}

// A message goes, and not because somebody has dealt with it. Its body does not count as in memory any more.
void mailbox::end(const entry& e, death_reason why, effects& out) {
  if (!book_ || !book_->rules->dead_letter_exchange) {
    switch (why) {
      case death_reason::expired: return forget(e, departure::expired, out);
      case death_reason::maxlen: return forget(e, departure::maxlen, out);
      case death_reason::rejected:
        if (!is_rejected_mark(modification_of(e.at).due)) return forget(e, departure::rejected, out);
        break;
      case death_reason::delivery_limit: break;
    }
  }
  make_dead({.e = e, .why = why}, out);
}

void mailbox::make_dead(parked_entry dying, effects& out) {
  dying.dead = true;
  // A dead letter is neither ready nor held, so it makes no other message a duplicate.
  if (book_->kept) book_->kept->remove({dying.e.at, dying.e.at});
  if (dying.e.message) resident_ += dying.e.message->footprint();
  tell_dead(dying, dying.e.message, out);
  park(std::move(dying));
}

// The one way in which a message leaves for good: I8.
void mailbox::forget(const entry& e, departure why, effects& out) {
  if (!is_acknowledgement(why)) [[unlikely]]
    count_departures(why, 1);
  if (book_ && book_->kept) [[unlikely]]
    book_->kept->remove({e.at, e.at});
  if (e.counted) [[unlikely]]
    forget_counts(e.at);
  if (!e.persistent()) {
    if (e.where == kept::in_memory) return;
    const auto spill = std::lower_bound(spills_.begin(), spills_.end(), e.at,
                                        [](const journal_append& s, sequence at) { return s.at < at; });
    if (spill != spills_.end() && spill->at == e.at) {
      spills_.erase(spill);  // not yet taken: I5
    } else {
      erase_later({e.at, e.at});
    }
  } else if (e.at <= sent_last_) {
    erase_later({e.at, e.at});
    if (is_move(why) && !stored(e)) book_->moved_sent.push_back(e.at);
  } else {
    elide(e.at, out, is_move(why));
  }
}

// The same for `count` messages that are only in the store.
void mailbox::forget(const sequence_set& unread, std::uint64_t count, departure why) {
  count_departures(why, count);
  for (const auto& range : unread.ranges()) {
    if (book_ && book_->kept) book_->kept->remove(range);
    erase_later(range);
  }
}

void mailbox::count_departures(departure why, std::uint64_t count) {
  if (count == 0) return;
  const auto found = std::ranges::find(departed_, why, &departure_count::why);
  (found != departed_.end() ? *found : departed_.emplace_back(departure_count{why})).count += count;
}

void mailbox::elide(sequence at, effects& out, bool moved) {
  // Sequences are mostly without gaps, so the distance from the front is mostly the index.
  std::size_t low = 0, high = unsent_.size();
  const auto guess = at.value - unsent_.front().at.value;
  if (guess < high && unsent_[guess].at == at) {
    low = guess;
  } else {
    while (low < high) {
      const auto middle = (low + high) / 2;
      if (unsent_[middle].at < at) {
        low = middle + 1;
      } else {
        high = middle;
      }
    }
  }
  expects(low < unsent_.size() && unsent_[low].at == at, "a message that was not sent is unsent");
  auto& found = unsent_[low];
  if (!found.message) return;
  if (moved) {
    book_->moved.push_back({found.from, found.number});
  } else {
    out.settle(found.from, found.number);
  }
  if (book_ && book_->kept) [[unlikely]] {
    for (const auto& w : book_->kept->take_waiting(at)) {
      if (moved) {
        book_->moved.push_back({w.by, w.number});
      } else {
        out.settle(w.by, w.number);
      }
    }
  }
  found.message.reset();
  ++elided_;
  while (!unsent_.empty() && !unsent_.front().message) {
    sent_last_ = std::max(sent_last_, unsent_.front().at);
    unsent_.pop_front();
    --elided_;
  }
}

void mailbox::erase_later(sequence_range which) {
  if (!erasures_.empty() && erasures_.back().last.value + 1 == which.first.value) {
    erasures_.back().last = which.last;
  } else {
    erasures_.push_back(which);
  }
}

void mailbox::demand_batch() {
  if (!book_) book_ = std::make_unique<rule_book>();
  book_->moves = true;
}

journal_batch mailbox::take_batch(batch_limits max) {
  journal_batch batch;
  if (under_way_) return batch;
  std::size_t size = 0;
  const auto fits = [&](const envelope& message) {
    if (!batch.appends.empty() &&
        (batch.appends.size() >= max.count_max || size + message.bytes().size() > max.size_max)) {
      return false;
    }
    size += message.bytes().size();
    return true;
  };
  const auto unsent_count = std::min(unsent_.size() - elided_, max.count_max);
  batch.appends.reserve(unsent_count);
  sent_.reserve(unsent_count);
  for (; !unsent_.empty(); unsent_.pop_front()) {
    auto& u = unsent_.front();
    if (!u.message) {
      --elided_;
    } else if (fits(*u.message)) {
      sent_.push_back({u.at, u.from, u.number});
      batch.appends.push_back({u.at, std::move(u.message), false, u.expires_at});
    } else {
      break;
    }
    sent_last_ = std::max(sent_last_, u.at);
  }
  auto spill = spills_.begin();
  for (; spill != spills_.end() && fits(*spill->message); ++spill) {
    batch.appends.push_back(std::move(*spill));
  }
  spills_under_way_ = spill != spills_.begin();
  spills_.erase(spills_.begin(), spill);
  complete_batch(batch, max);
  return batch;
}

journal_batch mailbox::take_erasures(batch_limits max) {
  journal_batch batch;
  if (!under_way_) complete_batch(batch, max);
  return batch;
}

// Adds everything except new messages.
void mailbox::complete_batch(journal_batch& batch, batch_limits max) {
  if (book_) {
    batch.moves = std::exchange(book_->moves, false);
    book_->moved_under_way = std::exchange(book_->moved, {});
  }
  auto range = erasures_.begin();
  for (std::uint64_t erased = 0; range != erasures_.end(); ++range) {
    const auto width = range->last.value - range->first.value;
    erased += width < wide_erasure_min ? width + 1 : 1;
    if (erased > max.count_max && range != erasures_.begin() && !batch.moves) break;
  }
  if (range == erasures_.end()) {
    batch.erasures = std::exchange(erasures_, {});
  } else {
    batch.erasures.assign(erasures_.begin(), range);
    erasures_.erase(erasures_.begin(), range);
  }
  if (book_) take_counts(batch, max.count_max);
  under_way_ = !batch.empty();
}

// Takes all notes for which deliveries wait, and so many of the others.
void mailbox::take_counts(journal_batch& batch, std::size_t count_max) {
  auto& changed = book_->counts_changed;
  std::size_t size = 0;
  for (auto at = changed.begin(); at != changed.end();) {
    auto& its = return_counts_.at(*at);
    if (!its.out && (batch.counts.size() >= count_max || size >= batch_limits{}.size_max)) {
      ++at;
      continue;
    }
    its.stored = true;
    batch.counts.push_back({*at, its.attempts_to_store(), its.returns, its.out, modification_of(*at)});
    size += batch.counts.back().change.annotations.size();
    at = changed.erase(at);
  }
  auto& gone = book_->counts_gone;
  const auto left = count_max - std::min(count_max, batch.counts.size());
  const auto end = gone.begin() + static_cast<std::ptrdiff_t>(std::min(left, gone.size()));
  for (auto at = gone.begin(); at != end; ++at) batch.counts.push_back({*at});
  gone.erase(gone.begin(), end);
}

journal_batch mailbox::take_last_batch() {
  journal_batch batch;
  const auto count = whole_count();
  if (under_way_ || !durable_ || is_replicated_ || count == 0) return batch;
  auto known = std::make_shared<past_deliveries>();
  known->doubtful_up_to = doubtful_up_to_;
  // Whoever still holds one has had it.
  for (const auto& [id, h] : holders_) {
    for (std::size_t i = 0; i < h->held.size(); ++i) {
      if (!h->held[i].gone()) count_return(h->held[i]);
    }
  }
  if (return_counts_.size() > past_deliveries::returned_max) {
    known->doubtful_up_to = {next_.value - 1};
  } else {
    auto& returned = known->returned;
    for (const auto& [at, counts] : return_counts_)
      returned.push_back({at, counts.attempts_to_store(), counts.returns, false, modification_of(at)});
    std::sort(returned.begin(), returned.end(), [](const auto& a, const auto& b) { return a.at < b.at; });
  }
  batch.deliveries = std::move(known);
  under_way_ = true;
  return batch;
}

void mailbox::on_committed(effects& out) {
  expects(under_way_, "only a batch under way is committed");
  under_way_ = false;
  for (const auto& s : sent_) out.settle(s.from, s.number);
  sent_.clear();
  if (book_) {
    for (const auto& m : std::exchange(book_->moved_under_way, {})) out.settle(m.by, m.number);
    book_->moved_sent.clear();
    tell_duplicates(out);
  }
  if (std::exchange(spills_under_way_, false)) {
    for_each_lane([this](lane& its) {
      for (auto* part : {&its.head, &its.tail}) {
        for (std::size_t i = 0; i < part->size(); ++i) {
          entry& e = (*part)[i];
          if (e.where != kept::being_stored) continue;
          if (spills_.empty() || e.at < spills_.front().at) e.where = kept::in_store;
        }
      }
    });
  }
  if (book_ && !book_->unshed.empty()) [[unlikely]] {
    for (const auto at : book_->unshed) {
      const auto found = book_->parked.find(at);
      if (found == book_->parked.end() || found->second.e.where != kept::being_stored) continue;
      if (spills_.empty() || at < spills_.front().at) found->second.e.where = kept::in_store;
    }
    shed_parked();
  }
  keep_within_memory();
}

void mailbox::on_not_committed(journal_batch unwritten, effects& out) {
  expects(under_way_, "only a batch under way can fail");
  under_way_ = false;
  spills_under_way_ = false;
  // Messages that went in the meantime need not be written any more, nor erased: I5.
  auto erasures = std::exchange(erasures_, {});
  const auto gone = [&](sequence at) {
    for (const auto& r : erasures) {
      if (r.first <= at && at <= r.last) return true;
    }
    return false;
  };
  std::vector<sequence> moved_sent;
  if (book_) {
    moved_sent = std::exchange(book_->moved_sent, {});
    std::sort(moved_sent.begin(), moved_sent.end());
    auto under_way = std::exchange(book_->moved_under_way, {});
    if (unwritten.moves) {
      book_->moves = true;
      book_->moved.insert(book_->moved.begin(), under_way.begin(), under_way.end());
    } else {
      for (const auto& m : under_way) out.settle(m.by, m.number);
    }
  }
  for (const auto& c : unwritten.counts) {
    if (return_counts_.contains(c.at)) {
      book_->counts_changed.insert(c.at);
    } else if (c.is_nothing()) {
      book_->counts_gone.push_back(c.at);
    }
  }
  std::vector<journal_append> spills;
  std::vector<unsent_entry> unsent;
  auto sent = sent_.begin();
  for (auto& a : unwritten.appends) {
    if (a.transient) {
      if (!gone(a.at)) spills.push_back(std::move(a));
      continue;
    }
    for (; sent != sent_.end() && sent->at < a.at; ++sent) out.settle(sent->from, sent->number);
    expects(sent != sent_.end() && sent->at == a.at,
            "what comes back is part of the batch that was under way");
    if (std::binary_search(moved_sent.begin(), moved_sent.end(), a.at)) {
      book_->moved.push_back({sent->from, sent->number});
      if (book_->kept) {
        for (const auto& w : book_->kept->take_waiting(a.at)) book_->moved.push_back({w.by, w.number});
      }
    } else if (gone(a.at)) {
      out.settle(sent->from, sent->number);
    } else {
      unsent.push_back({a.at, std::move(a.message), sent->from, sent->number, a.expires_at});
    }
    ++sent;
  }
  for (; sent != sent_.end(); ++sent) out.settle(sent->from, sent->number);
  sent_.clear();
  for (auto u = unsent.rbegin(); u != unsent.rend(); ++u) unsent_.push_front(std::move(*u));
  if (!unsent_.empty()) sent_last_ = {unsent_.front().at.value - 1};
  spills.insert(spills.end(), std::make_move_iterator(spills_.begin()),
                std::make_move_iterator(spills_.end()));
  spills_ = std::move(spills);
  sort_spills();
  erasures_ = std::move(unwritten.erasures);
  erasures_.insert(erasures_.end(), erasures.begin(), erasures.end());
  tell_duplicates(out);
}

void mailbox::settle_all(effects& out) {
  for (const auto& s : sent_) out.settle(s.from, s.number);
  sent_.clear();
  for (; !unsent_.empty(); unsent_.pop_front()) {
    const auto& u = unsent_.front();
    if (u.message) out.settle(u.from, u.number);
  }
  elided_ = 0;
  tell_duplicates(out);
  if (!book_) return;
  for (auto* part : {&book_->moved_under_way, &book_->moved}) {
    for (const auto& m : *part) out.settle(m.by, m.number);
    part->clear();
  }
}

}  // namespace posthorn
