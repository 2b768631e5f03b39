// The publishes of one client that the queues of one other node have not yet confirmed or rejected. A publish
// counts once for each of its queues.
//
// A range of numbers takes two map entries, however long it is, because the map stores only how the count
// changes from one number to the next.
//
// Threads   a plain value.
#pragma once

#include "mailbox/queue/mailbox_commands.hpp"
#include "mailbox/queue/mailbox_effects.hpp"

#include <cstdint>
#include <map>
#include <span>
#include <utility>
#include <vector>

namespace posthorn::cluster {

class unconfirmed_publishes {
public:
  // All of `publishes` are for the same queue.
  void add(std::span<const arrival> publishes) {
    for (std::size_t first = 0, next = 1; first < publishes.size(); ++next) {
      const auto& last = publishes[next - 1];
      if (next < publishes.size() && publishes[next].from == last.from &&
          publishes[next].number == last.number + 1)
        continue;
      count({last.from, publishes[first].number, last.number}, 1);
      first = next;
    }
  }
  void settle(const settlement& some) { count(some, -1); }

  // Rejects all remaining publishes, once for each of their queues.
  [[nodiscard]] std::vector<settlement> refuse_all() {
    std::vector<settlement> out;
    std::vector<std::uint64_t> begun;
    for (auto [at, step] : std::exchange(steps_, {})) {
      for (; step > 0; --step) begun.push_back(at.second);
      for (; step < 0 && !begun.empty(); ++step) {
        out.push_back({at.first, begun.back(), at.second - 1, true});
        begun.pop_back();
      }
    }
    return out;
  }

private:
  using position = std::pair<publisher_id, std::uint64_t>;

  void count(const settlement& run, int times) {
    change({run.by, run.first}, times);
    change({run.by, run.last + 1}, -times);
  }
  void change(const position& at, int by) {
    const auto found = steps_.try_emplace(at).first;
    found->second += by;
    if (found->second == 0) steps_.erase(found);
  }

  std::map<position, int> steps_;
};

}  // namespace posthorn::cluster
