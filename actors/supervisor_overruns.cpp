// How a tree of supervisors finds handlers that run longer than they may.
#include "actors/supervisor.hpp"

#include <algorithm>
#include <utility>

namespace posthorn {

// Under the lock, or before anybody else can. What the looks need to know of a child.
void supervisor::know(const child_definition& child) {
  if (child.as_supervisor) below_.insert(child.as_supervisor);
  const auto limit = child.spec.handler_limit;
  if (limit.count() == 0 || !child.figures) return;
  shortest_limit_ = shortest_limit_.count() == 0 ? limit : std::min(shortest_limit_, limit);
}

void supervisor::look_for_overruns(std::chrono::nanoseconds longest) {
  std::vector<std::shared_ptr<supervisor>> subs;
  bool some_may = false;
  {
    const std::lock_guard guard{mutex_};
    if (finished_) return;
    forget_ended_overruns();
    some_may = shortest_limit_.count() != 0 && longest > shortest_limit_;
    for (auto sub = below_.begin(); sub != below_.end();) {
      if (auto alive = sub->lock()) {
        subs.push_back(std::move(alive));
        ++sub;
      } else {
        sub = below_.erase(sub);
      }
    }
  }
  if (some_may) find_overruns();
  for (const auto& sub : subs) sub->look_for_overruns(longest);
}

// Under the lock. Their next ones will be told of.
void supervisor::forget_ended_overruns() {
  std::erase_if(overrunning_, [this](const std::string& name) {
    const auto found = children_.find(name);
    if (found == children_.end() || !found->second->overrun_told) return true;
    const auto& d = found->second->definition;
    if (d.figures().busy_for > d.spec.handler_limit) return false;
    found->second->overrun_told = false;
    return true;
  });
}

// Others need the lock, too: it is held for one part of the children at a time, a fraction of a millisecond. Whoever comes
// or moves in between may be missed, and is found the next time.
void supervisor::find_overruns() {
  constexpr std::size_t buckets_at_once = 256;
  for (std::size_t from = 0;; from += buckets_at_once) {
    std::vector<overran_note> over;
    {
      const std::lock_guard guard{mutex_};
      const auto end = std::min(from + buckets_at_once, children_.bucket_count());
      if (from >= end) return;
      for (auto bucket = from; bucket < end; ++bucket) {
        for (auto one = children_.begin(bucket); one != children_.end(bucket); ++one) {
          auto& s = *one->second;
          const auto& d = s.definition;
          if (!d.figures || d.spec.handler_limit.count() == 0 || !s.handle || s.overrun_told) continue;
          auto figures = d.figures();
          const auto busy = figures.busy_for;
          if (busy <= d.spec.handler_limit) continue;
          s.overrun_told = true;
          overrunning_.push_back(one->first);
          over.push_back({one->first, std::chrono::duration_cast<std::chrono::milliseconds>(busy),
                          std::move(figures.busy_with)});
        }
      }
    }
    for (auto& o : over) tell(std::move(o));
  }
}

}  // namespace posthorn
