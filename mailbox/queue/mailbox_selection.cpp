#include "mailbox/queue/mailbox_selection.hpp"

#include <algorithm>
#include <iterator>
#include <limits>
#include <utility>

namespace posthorn {

void mailbox::selection::add(holder& consumer) {
  auto& turns = by_priority_[consumer.spec.priority];
  by_id_[consumer.spec.id] = turns.insert(turns.end(), cursor{&consumer});
}

void mailbox::selection::remove(const holder& consumer) {
  auto& turns = by_priority_.at(consumer.spec.priority);
  turns.erase(by_id_.at(consumer.spec.id));
  by_id_.erase(consumer.spec.id);
  if (turns.empty()) by_priority_.erase(consumer.spec.priority);
}

void mailbox::selection::rewind_to(return_position returned) {
  for (const auto& [id, one] : by_id_) {
    one->returned = std::min(one->returned, returned);
    one->seen_all_before = {};
  }
  is_unfinished_ = true;
}

void mailbox::selection::rewind_to(sequence at) {
  for (const auto& [id, one] : by_id_) {
    for (auto& [level, next] : one->levels) next = std::min(next, at);
    one->seen_all_before = {};
  }
  is_unfinished_ = true;
}

bool mailbox::selection::has_seen_all(const holder& consumer, sequence next) const {
  return by_id_.at(consumer.spec.id)->seen_all_before == next;
}

// One call of `select`. Entries that it takes stay in their rings, marked as gone, until `close_gaps`.
class mailbox::selection::scan {
public:
  scan(mailbox& box, scan_budget& budget, const store_reader& read, effects& out, std::int64_t now)
      : box_{box}, budget_{budget}, read_{read}, out_{out}, now_{now} {}

  // Consumers of one priority take one message each in turn. One that got nothing keeps its place.
  void serve(std::list<cursor>& turns) {
    for (auto next = turns.begin(); next != turns.end() && !budget_.is_spent();) {
      const auto current = next++;
      if (!may_receive(*current->consumer)) continue;
      if (auto found = take_match(*current)) {
        deliver(*current->consumer, std::move(*found));
      } else if (!budget_.is_spent()) {
        continue;
      }
      turns.splice(turns.end(), turns, current);
      if (next == turns.end()) next = current;
    }
  }

  // The entries on the shorter side of the gaps move.
  void close_gaps() {
    for (const auto& [part, gaps] : gaps_) {
      auto& entries = *part;
      if (gaps.last < entries.size() - gaps.first) {
        auto free = gaps.last + 1;
        for (auto index = gaps.last; index-- > 0;) {
          if (!entries[index].gone()) entries[--free] = std::move(entries[index]);
        }
        for (; free > 0; --free) entries.pop_front();
      } else {
        auto end = gaps.first;
        for (auto index = end; index < entries.size(); ++index) {
          if (!entries[index].gone()) entries[end++] = std::move(entries[index]);
        }
        while (entries.size() > end) entries.pop_back();
      }
    }
  }

private:
  using match = std::optional<entry>;
  struct gap_indices {
    std::size_t first = SIZE_MAX, last = 0;
  };
  // Messages that were read ahead for one cursor. Reads begin small, because a consumer may need only one.
  struct page {
    ring<loaded_message> messages;
    std::size_t count_next = 4;
  };

  [[nodiscard]] bool may_receive(const holder& consumer) const {
    if (!has_capacity(consumer) || !box_.may_hand_out()) return false;
    return !box_.book_->rules->single_active ||
           (box_.order_->active() == consumer.spec.id && !box_.order_->gives_way());
  }

  bool selects(const cursor& by, const envelope& message) {
    budget_.spend(message.properties().size() + message.native().size());
    return by.consumer->spec.selector->matches(message);
  }

  // Visits the ready messages in the order of `dispatch`.
  match take_match(cursor& by) {
    if (by.seen_all_before == box_.next_) return std::nullopt;
    meets_unwritten_ = is_returned_ = false;
    if (box_.levels_) {
      for (auto& [level, its] : box_.levels_->lanes) {
        if (auto found = from_level(by, level, its)) return found;
      }
    } else if (auto found = from_level(by, 0, box_.lane_)) {
      return found;
    }
    if (!budget_.is_spent() && !meets_unwritten_) by.seen_all_before = box_.next_;
    return std::nullopt;
  }

  match from_level(cursor& by, std::uint8_t level, lane& its) {
    if (auto found = from_returned(by, box_.book_->rules->quorum ? std::uint8_t{0} : level)) return found;
    auto& next = by.levels[level];
    const auto stops_in = [&next](const ring<entry>& part) {
      return !part.empty() && next <= part.back().at;
    };
    if (auto found = from_ring(by, its.head, next); found || stops_in(its.head)) return found;
    if (auto found = from_hole(by, level, its.hole, next)) return found;
    return from_ring(by, its.tail, next);
  }

  match from_returned(cursor& by, std::uint8_t level_min) {
    auto& returned = box_.returned_;
    for (auto one = returned.lower_bound(by.returned); one != returned.end() && !budget_.is_spent(); ++one) {
      auto& [position, e] = *one;
      if (e.level < level_min) break;
      const auto message = e.message ? e.message : read_({{e.at, e.at}, 1, 0}).at(0).message;
      if (!e.message) budget_.size += message->footprint();
      by.returned = {position.below_top, position.order + 1};
      if (!selects(by, *message)) continue;
      if (!std::exchange(e.message, message)) box_.resident_ += message->footprint();
      is_returned_ = true;
      return std::move(returned.extract(one).mapped());
    }
    return std::nullopt;
  }

  match from_ring(const cursor& by, ring<entry>& part, sequence& next) {
    for (auto index = index_from(part, next); index < part.size() && !budget_.is_spent(); ++index) {
      auto& e = part[index];
      if (box_.waits_to_be_written(e)) {
        meets_unwritten_ = true;
        break;
      }
      next = {e.at.value + 1};
      if (e.gone() || !selects(by, *e.message)) continue;
      auto& gaps = gaps_[&part];
      gaps = {std::min(gaps.first, index), std::max(gaps.last, index)};
      return std::exchange(e, entry{.at = e.at, .message = {}, .where = kept::gone});
    }
    return std::nullopt;
  }

  match from_hole(const cursor& by, std::uint8_t level, stored_part& hole, sequence& next) {
    while (hole.count != 0 && next <= hole.last && !budget_.is_spent()) {
      auto one = read_next(pages_[&next], {box_.first_not_left_out(std::max(next, hole.first)), hole.last});
      next = {(one ? one->at : hole.last).value + 1};
      if (!one) break;
      if (!box_.is_unread(*one) || (box_.levels_ && box_.level_of(*one->message) != level)) {
        budget_.spend(0);
      } else if (selects(by, *one->message)) {
        auto e = box_.entry_of(*one);
        if (e.expires_at != 0) box_.may_expire_ = true;
        box_.resident_ += e.message->footprint();
        hole.size -= e.size;
        if (hole.first == e.at) hole.first = next;
        if (--hole.count == 0) hole = {};
        return e;
      }
    }
    return std::nullopt;
  }

  std::optional<loaded_message> read_next(page& ahead, sequence_range unread) {
    if (ahead.messages.empty() && unread.first <= unread.last) {
      const auto count = std::min(ahead.count_next, budget_.count_left());
      ahead.count_next = 2 * count;
      for (auto& one : read_({unread, count, load_request::size_most / 4, true})) {
        budget_.size += one.message->footprint();
        ahead.messages.push_back(std::move(one));
      }
    }
    if (ahead.messages.empty()) return std::nullopt;
    auto first = std::move(ahead.messages.front());
    ahead.messages.pop_front();
    return first;
  }

  void deliver(holder& consumer, entry e) {
    box_.ready_size_ -= e.size;
    box_.book_->skipped.add({e.at, e.at});
    ++box_.selection_->taken_count_;
    if (const auto why = box_.end_of(e, now_)) {
      box_.resident_ -= e.message->footprint();
      return box_.end(e, *why, out_);
    }
    if (box_.book_->rules->quorum) box_.note_taking(e, is_returned_);
    box_.hand_out(consumer, std::move(e), out_, now_);
    box_.join_turns(consumer);
  }

  mailbox& box_;
  scan_budget& budget_;
  const store_reader& read_;
  effects& out_;
  std::int64_t now_;
  std::map<ring<entry>*, gap_indices> gaps_;
  std::map<const sequence*, page> pages_;               // by the cursor's position in a level
  bool meets_unwritten_ = false, is_returned_ = false;  // These describe the latest `take_match`.
};

void mailbox::select(select_pass pass, scan_budget& budget, const store_reader& read, effects& out,
                     std::int64_t now) {
  if (!selection_) return;
  auto priority_min = std::numeric_limits<std::int64_t>::min();
  if (pass == select_pass::before_dispatch) {
    selection_->is_unfinished_ = false;
    for (const auto& [id, h] : holders_) {
      if (able(*h)) priority_min = std::max(priority_min, h->spec.priority);
    }
  }
  selection::scan step{*this, budget, read, out, now};
  for (auto& [priority, turns] : selection_->by_priority_) {
    if (priority >= priority_min) step.serve(turns);
  }
  step.close_gaps();
  forget_skipped();
  if (budget.is_spent()) selection_->is_unfinished_ = true;
}

void mailbox::forget_selected() {
  constexpr std::uint64_t taken_min = 64;
  if (!selection_ || under_way_ ||
      selection_->taken_count_ < taken_min + held_count_ + returned_.size() + book_->parked.size())
    return;
  selection_->taken_count_ = 0;
  book_->skipped = outside_of_lanes();
  for (const auto& range : erasures_) book_->skipped.add(range);
}

}  // namespace posthorn
