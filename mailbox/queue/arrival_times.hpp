// The arrival times of a mailbox's messages, accurate to a quarter of their age. Sequences only grow, so it
// is enough to sample the last sequence at some points in time. Older samples are thinned out, so a backlog
// of days needs no more of them than one of seconds.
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
  // Records `last` as the latest sequence at `now`. Times are in milliseconds, and never decrease.
  void note(sequence last, std::int64_t now) {
    if (!marks_.empty() && marks_.back().at >= now) {
      marks_.back().last = last;
      return;
    }
    marks_.push_back({last, now});
    if (marks_.size() >= marks_max) thin_out(now);
  }

  // Returns the time of the first sample that includes the message, or 0 if no sample includes it.
  [[nodiscard]] std::int64_t time_of(sequence message) const noexcept {
    const auto found = std::lower_bound(marks_.begin(), marks_.end(), message,
                                        [](const mark& m, sequence wanted) { return m.last < wanted; });
    return found == marks_.end() ? 0 : found->at;
  }

  // Drops the samples for messages before `first`, which have left the mailbox.
  void forget_before(sequence first) {
    const auto needed = std::lower_bound(marks_.begin(), marks_.end(), first,
                                         [](const mark& m, sequence wanted) { return m.last < wanted; });
    // Erase in bulk, since each erase moves the remaining samples.
    if (std::distance(marks_.begin(), needed) > static_cast<std::ptrdiff_t>(marks_.size() / 2))
      marks_.erase(marks_.begin(), needed);
  }

private:
  static constexpr std::size_t marks_max = 256;

  struct mark {
    sequence last{};
    std::int64_t at = 0;
  };

  // Drops each sample whose neighbours are closer together than a quarter of their age.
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
