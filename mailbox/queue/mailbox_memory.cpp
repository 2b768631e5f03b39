// The part of a mailbox for messages that memory cannot hold: they are only in the store.
#include "mailbox/queue/mailbox.hpp"

#include <algorithm>

namespace posthorn {

void mailbox::keep_within_memory() {
  shed_held();
  const bool over = resident_ - held_resident_ > limits_.resident_max;
  // The front half of the budget stays in memory; the messages behind it go where they can be folded away.
  std::size_t kept_size = 0;
  for_each_lane([&](lane& its) {
    auto& [head, hole, tail, passed] = its;
    if (over && (levels_ || (hole.count == 0 && tail.empty()))) {
      std::size_t index = 0;
      while (index < head.size() && (kept_size < limits_.resident_max / 2 || head[index].at <= passed)) {
        kept_size += head[index++].message->footprint();
      }
      while (head.size() > index) {
        // With levels, messages that were read from the store may have to go back, for others go first.
        if (hole.count != 0 && !stored(head.back())) break;
        entry e = std::move(head.back());
        head.pop_back();
        if (hole.count == 0) {
          tail.push_front(std::move(e));
          continue;
        }
        hole.first = e.at;
        hole.expires = hole.expires || e.expires_at != 0;
        ++hole.count;
        hole.size += e.size;
        resident_ -= e.message->footprint();
      }
    }
    fold(its);
  });
  if (resident_ - held_resident_ <= limits_.resident_max || !spills_.empty() || spills_under_way_) return;
  kept_size = 0;
  for_each_lane([&](lane& its) {
    std::size_t index = its.head.size();
    if (levels_) {
      index = 0;
      while (index < its.head.size() && kept_size < limits_.resident_max / 2) {
        kept_size += its.head[index++].message->footprint();
      }
    }
    spill(its, index);
  });
  if (book_) {
    for (const auto at : book_->unshed) {
      const auto found = book_->parked.find(at);
      if (found == book_->parked.end() || found->second.e.where != kept::in_memory) continue;
      entry& e = found->second.e;
      if (!e.message) continue;
      e.where = kept::being_stored;
      spills_.push_back({e.at, e.message, true, e.expires_at});
    }
  }
  if (book_) sort_spills();
}

std::uint64_t mailbox::memory_only_count() const noexcept {
  std::uint64_t count = spills_.size();
  const auto add = [&count](const entry& e) { count += e.where == kept::in_memory ? 1U : 0U; };
  const auto add_all = [&add](const ring<entry>& part) {
    for (std::size_t i = 0; i < part.size(); ++i) add(part[i]);
  };
  for_each_lane([&](const lane& its) {
    add_all(its.head);
    add_all(its.tail);
  });
  for (const auto& [position, e] : returned_) add(e);
  for (const auto& [id, h] : holders_) {
    if (h) add_all(h->held);
  }
  if (!book_) return count;
  for (const auto& [at, parked] : book_->parked) add(parked.e);
  return count;
}

void mailbox::store_all() {
  for (auto& [id, h] : holders_) {
    for (std::size_t i = 0; i < h->held.size(); ++i) {
      entry& e = h->held[i];
      if (e.where != kept::in_memory) continue;
      e.where = kept::being_stored;
      spills_.push_back({e.at, e.message, true, e.expires_at});
    }
  }
  store_parked();
  store_ready();
}

void mailbox::store_parked() {
  if (!book_) return;
  for (auto& [at, parked] : book_->parked) {
    entry& e = parked.e;
    if (e.where != kept::in_memory || !e.message) continue;
    e.where = kept::being_stored;
    spills_.push_back({at, e.message, true, e.expires_at});
  }
  sort_spills();
}

void mailbox::sort_spills() {
  std::sort(spills_.begin(), spills_.end(),
            [](const journal_append& a, const journal_append& b) { return a.at < b.at; });
}

// Messages behind the hole that are in the store become a part of it.
void mailbox::fold(lane& its) {
  auto& [head, hole, tail, passed] = its;
  while (!tail.empty() && stored(tail.front())) {
    const entry& e = tail.front();
    if (hole.count == 0) hole = {.first = e.at};
    hole.last = e.at;
    hole.expires = hole.expires || e.expires_at != 0;
    ++hole.count;
    hole.size += e.size;
    resident_ -= e.message->footprint();
    tail.pop_front();
  }
}

// Messages that need not survive are to be written, from this index of the head on.
void mailbox::spill(lane& its, std::size_t from) {
  const auto write = [this](entry& e) {
    if (e.where != kept::in_memory) return;
    e.where = kept::being_stored;
    spills_.push_back({e.at, e.message, true, e.expires_at});
  };
  for (; from < its.head.size(); ++from) write(its.head[from]);
  for (std::size_t i = 0; i < its.tail.size(); ++i) write(its.tail[i]);
}

// Held messages that the store has need no body here. The newest stand at the back, and those in front of the first
// one without a body were looked at before.
void mailbox::shed_held() {
  if (held_resident_ <= limits_.resident_max / 2) return;
  for (auto& [id, h] : holders_) {
    for (std::size_t i = h->held.size(); i > 0; --i) {
      entry& e = h->held[i - 1];
      if (e.gone()) continue;
      if (!e.message) break;
      if (!stored(e)) continue;
      const auto footprint = e.message->footprint();
      held_resident_ -= footprint;
      resident_ -= footprint;
      e.message.reset();
    }
  }
}

}  // namespace posthorn
