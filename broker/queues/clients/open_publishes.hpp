// The publishes of one connection that a mailbox has received but not confirmed or rejected. If the mailbox's
// actor fails, exactly these get a nack. A connection counts the replies of all queues for a publish, so both
// a missing reply and a second one are errors.
//
// Publishes and replies are appended as ranges of numbers, and subtracted from each other only occasionally.
// Usually nothing is open after a commit, and both lists are simply cleared.
//
// Threads   a plain value.
#pragma once

#include "mailbox/queue/mailbox_commands.hpp"
#include "mailbox/queue/mailbox_effects.hpp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <span>
#include <tuple>
#include <utility>
#include <vector>

namespace posthorn {

class open_publishes {
public:
  void add(std::span<const arrival> publishes) {
    for (const auto& one : publishes) {
      if (!taken_.empty() && taken_.back().last + 1 == one.number && taken_.back().by == one.from) {
        ++taken_.back().last;
      } else {
        taken_.push_back({one.from, one.number, one.number, true});
      }
    }
    count_ += publishes.size();
  }

  void settle(std::span<const settlement> answers) {
    for (const auto& run : answers) count_ -= std::min(count_, run.last - run.first + 1);
    if (count_ == 0) return clear();
    answered_.insert(answered_.end(), answers.begin(), answers.end());
    if (answered_.size() > runs_kept + taken_.size() / 2) subtract();
  }

  [[nodiscard]] std::uint64_t count() const noexcept { return count_; }

  // Returns a nack for every publish that is open.
  [[nodiscard]] std::vector<settlement> reject_all() {
    subtract();
    count_ = 0;
    return std::exchange(taken_, {});
  }

private:
  static constexpr std::size_t runs_kept = 32;

  void clear() noexcept {
    for (auto* runs : {&taken_, &answered_}) {
      runs->clear();
      if (runs->capacity() > runs_kept) *runs = std::vector<settlement>{};
    }
  }

  void subtract() {
    const auto is_before = [](const settlement& a, const settlement& b) {
      return std::tie(a.by.value, a.first) < std::tie(b.by.value, b.first);
    };
    for (auto* runs : {&taken_, &answered_}) {
      if (!std::is_sorted(runs->begin(), runs->end(), is_before))
        std::sort(runs->begin(), runs->end(), is_before);
    }
    std::vector<settlement> open;
    auto answer = answered_.begin();
    for (auto run : taken_) {
      for (; answer != answered_.end() && !is_before({run.by, run.last}, *answer); ++answer) {
        if (answer->by != run.by || answer->last < run.first) continue;
        if (run.first < answer->first) open.push_back({run.by, run.first, answer->first - 1, true});
        run.first = answer->last + 1;
        if (answer->last > run.last) break;  // the answer also covers a part of the next run
      }
      if (run.first <= run.last) open.push_back(run);
    }
    taken_ = std::move(open);
    answered_.clear();
  }

  std::vector<settlement> taken_, answered_;
  std::uint64_t count_ = 0;
};

}  // namespace posthorn
