// When the messages of a mailbox came, to a quarter of their age. Sequences only grow, so that it is enough to know how far they
// were at some moments: the moments lie the closer together the younger they are, and a backlog of days has no more of them than
// one of seconds.
//
// Threads   a plain value.
#pragma once

#include "mailbox/message/ids.hpp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <iterator>
#include <vector>

namespace posthorn {

class arrival_times {
public:
  // The last message until now has this sequence. Times are milliseconds, and do not go back.
  void note(sequence last, std::int64_t now) {
    if (!marks_.empty() && marks_.back().at >= now) {
      marks_.back().last = last;
      return;
    }
    marks_.push_back({last, now});
    if (marks_.size() >= marks_max) thin_out(now);
  }

  // Since when the message may have been there: the first moment at which one with its sequence was. 0: it came before the
  // first moment that is known, or has not come yet.
  [[nodiscard]] std::int64_t time_of(sequence message) const noexcept {
    const auto found = std::lower_bound(marks_.begin(), marks_.end(), message,
                                        [](const mark& m, sequence wanted) { return m.last < wanted; });
    return found == marks_.end() ? 0 : found->at;
  }

  // Messages before this one are gone, and nobody will ask for them.
  void forget_before(sequence first) {
    const auto needed = std::lower_bound(marks_.begin(), marks_.end(), first,
                                         [](const mark& m, sequence wanted) { return m.last < wanted; });
    // One at a time is nothing to move the others for.
    if (std::distance(marks_.begin(), needed) > static_cast<std::ptrdiff_t>(marks_.size() / 2))
      marks_.erase(marks_.begin(), needed);
  }

private:
  static constexpr std::size_t marks_max = 256;

  struct mark {
    sequence last{};
    std::int64_t at = 0;
  };

  // A moment can go when its neighbours are closer together than a quarter of their age.
  void thin_out(std::int64_t now) {
    std::vector<mark> kept;
    for (std::size_t i = 0; i < marks_.size(); ++i) {
      const bool is_needed = kept.empty() || i + 1 == marks_.size() ||
                             (marks_[i + 1].at - kept.back().at) * 4 > now - marks_[i + 1].at;
      if (is_needed) kept.push_back(marks_[i]);
    }
    marks_ = std::move(kept);
  }

  std::vector<mark> marks_;  // in order
};

}  // namespace posthorn
