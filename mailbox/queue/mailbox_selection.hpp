// The part of a mailbox that serves consumers with a selector. Only the mailbox's own source files include this.
//
// Each such consumer has a cursor: a position among the returned messages, and one in each priority level. No
// ready message before the cursor matches, so a consumer examines a message once. A message that becomes ready
// before a cursor rewinds it.
//
// A selected message leaves from between others, while the store still has it there. `rule_book::skipped` keeps
// it from being read back with its neighbours.
#pragma once

#include "mailbox/queue/mailbox.hpp"

#include <list>
#include <map>
#include <optional>

namespace posthorn {

// The index of the first entry that has this sequence or a higher one.
template <class Entry>
std::size_t index_from(const ring<Entry>& sorted, sequence at) {
  std::size_t low = 0, high = sorted.size();
  while (low < high) {
    const auto middle = (low + high) / 2;
    if (sorted[middle].at < at) {
      low = middle + 1;
    } else {
      high = middle;
    }
  }
  return low;
}

class mailbox::selection {
public:
  void add(holder& consumer);
  void remove(const holder& consumer);
  [[nodiscard]] bool empty() const noexcept { return by_priority_.empty(); }

  void rewind_to(return_position returned);
  void rewind_to(sequence at);

  // Returns true if the consumer has examined every ready message, and `next` is the sequence of the next new one.
  [[nodiscard]] bool has_seen_all(const holder& consumer, sequence next) const;
  // Returns true if another step may deliver something, even if no command comes first.
  [[nodiscard]] bool is_unfinished() const noexcept { return is_unfinished_; }

private:
  friend class mailbox;
  class scan;

  struct cursor {
    holder* consumer = nullptr;
    return_position returned{};
    std::map<std::uint8_t, sequence> levels{};
    sequence
        seen_all_before{};  // the mailbox's next sequence when the cursor reached the end; 0 after a rewind
  };

  std::map<std::int64_t, std::list<cursor>, std::greater<>>
      by_priority_;  // each list is in the order of turns
  std::unordered_map<consumer_id, std::list<cursor>::iterator> by_id_;
  std::uint64_t taken_count_ = 0;  // since `skipped` was last pruned
  bool is_unfinished_ = false;
};

}  // namespace posthorn
