// The publishes of a node's clients that the mailboxes of one group have not yet confirmed or rejected. One
// counter numbers them all, so a number also identifies the mailbox, and a mailbox without pending publishes
// takes no memory.
//
// Threads   a plain value.
#pragma once

#include "mailbox/queue/mailbox_commands.hpp"
#include "mailbox/queue/mailbox_effects.hpp"

#include <algorithm>
#include <cstdint>
#include <map>
#include <set>
#include <utility>
#include <vector>

namespace posthorn::cluster {

template <class Sender>
class kept_publishes {
public:
  // Publishes that one client sent to one mailbox together.
  struct run {
    Sender sender;
    mailbox_id to{};
    std::uint64_t first = 0;
    std::vector<arrival> messages;  // numbered by their client; the envelope is dropped once settled
    std::size_t open_count = 0;

    // Appends the pending publishes to `out`, with this node's numbers.
    void copy_open(std::vector<arrival>& out) const {
      if (out.empty()) out.reserve(open_count);
      for (std::size_t i = 0; i < messages.size(); ++i) {
        if (messages[i].message) out.push_back({messages[i].message, {}, first + i});
      }
    }
  };

  // Reserves a number that no publish has, for a request that is ordered among the publishes.
  [[nodiscard]] std::uint64_t skip_number() noexcept { return ++last_; }

  // `messages` must not be empty.
  run& add(Sender sender, mailbox_id to, std::vector<arrival> messages) {
    const auto first = last_ + 1;
    const auto count = messages.size();
    last_ += count;
    for (const auto& one : messages) size_ += one.message->footprint();
    firsts_.emplace(to, first);
    return runs_
        .emplace_hint(runs_.end(), last_, run{std::move(sender), to, first, std::move(messages), count})
        ->second;
  }

  // The successor of a split group continues its numbers, because the mailboxes keep their records.
  void continue_after(const kept_publishes& earlier) noexcept { last_ = std::max(last_, earlier.last_); }
  // Keeps the numbers of the run, which `continue_after` must have covered.
  void inherit(run one) {
    for (const auto& publish : one.messages) size_ += publish.message ? publish.message->footprint() : 0;
    firsts_.emplace(one.to, one.first);
    const auto last = one.first + one.messages.size() - 1;
    runs_.emplace(last, std::move(one));
  }
  [[nodiscard]] std::map<std::uint64_t, run> take_runs() {
    firsts_.clear();
    size_ = 0;
    return std::exchange(runs_, {});
  }

  // Calls `tell(sender, settlements)` with the client's numbers, for each run that has unsettled publishes in
  // the range.
  template <class Tell>
  void settle(std::uint64_t first, std::uint64_t last, bool rejected, Tell&& tell) {
    for (auto at = runs_.lower_bound(first); at != runs_.end() && at->second.first <= last;) {
      auto& one = at->second;
      std::vector<settlement> told;
      for (auto n = std::max(first, one.first); n <= std::min(last, at->first); ++n) {
        auto& publish = one.messages[n - one.first];
        if (!publish.message) continue;
        size_ -= publish.message->footprint();
        publish.message.reset();
        --one.open_count;
        if (!told.empty() && told.back().by == publish.from && told.back().last + 1 == publish.number) {
          ++told.back().last;
        } else {
          told.push_back({publish.from, publish.number, publish.number, rejected});
        }
      }
      if (!told.empty()) tell(one.sender, told);
      if (one.open_count == 0) firsts_.erase({one.to, one.first});
      at = one.open_count == 0 ? runs_.erase(at) : std::next(at);
    }
  }

  // Returns a number such that no publish up to it will be sent to this mailbox again.
  [[nodiscard]] std::uint64_t heard(mailbox_id of) const {
    const auto oldest = firsts_.lower_bound({of, 0});
    return oldest != firsts_.end() && oldest->first == of ? oldest->second - 1 : last_;
  }
  // The key of each run is its last number.
  [[nodiscard]] const std::map<std::uint64_t, run>& runs() const noexcept { return runs_; }
  // Returns the memory used by the envelopes, in bytes.
  [[nodiscard]] std::size_t size() const noexcept { return size_; }

private:
  std::map<std::uint64_t, run> runs_;
  std::set<std::pair<mailbox_id, std::uint64_t>> firsts_;
  std::uint64_t last_ = 0;
  std::size_t size_ = 0;
};

}  // namespace posthorn::cluster
