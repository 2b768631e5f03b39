// A set of sequences, stored as ranges: a million consecutive sequences use no more memory than one.
//
// Threads   a plain value.
#pragma once

#include "mailbox/message/ids.hpp"

#include <cstddef>
#include <cstdint>
#include <map>
#include <vector>

namespace posthorn {

// An upper bound that no message's sequence reaches. Adding 1 to it does not overflow.
inline constexpr sequence sequence_end{UINT64_MAX - 1};

class sequence_set {
public:
  sequence_set() = default;
  explicit sequence_set(sequence_range all) { add(all); }

  void add(sequence_range range);
  void add(const sequence_set& others);
  void remove(sequence_range range);
  void remove(const sequence_set& others);
  // Removes and returns the lowest ranges, up to `count_max` of them.
  [[nodiscard]] sequence_set take_ranges(std::size_t count_max);

  [[nodiscard]] bool empty() const noexcept { return ranges_.empty(); }
  [[nodiscard]] bool contains(sequence at) const noexcept { return first_outside(at) != at; }
  // The lowest sequence from this one on that the set does not contain.
  [[nodiscard]] sequence first_outside(sequence from) const noexcept;
  // The highest sequence in the set, or 0 if the set is empty.
  [[nodiscard]] sequence last() const noexcept { return empty() ? sequence{} : ranges_.rbegin()->second; }
  [[nodiscard]] sequence first() const noexcept { return empty() ? sequence{} : ranges_.begin()->first; }
  // The ranges are in order, and no two of them touch.
  [[nodiscard]] std::vector<sequence_range> ranges() const;

  friend bool operator==(const sequence_set&, const sequence_set&) = default;

private:
  std::map<sequence, sequence> ranges_;  // the last sequence of each range, by its first
};

}  // namespace posthorn
