#include "persist/tables/replaced_records.hpp"

#include <set>
#include <string_view>
#include <unordered_map>
#include <utility>

namespace posthorn {

namespace {

// The records of one actor that later turns write.
struct later_actor_writes {
  mailbox_id mailbox{};  // of the next state; 0 if there is none, or if a use comes first
  std::set<std::string_view> timers, entries;
};

}  // namespace

// The turns are read backwards. A use is written only if the tables have its actor, so the state before it stays.
replaced_records::replaced_records(std::span<const std::shared_ptr<const atomic_writes>> turns) {
  std::unordered_map<std::string_view, later_actor_writes> later;
  later.reserve(turns.size());
  records_.reserve(turns.size());
  for (auto at = turns.rbegin(); at != turns.rend(); ++at) {
    const auto& turn = **at;
    for (const auto& one : turn.uses) later[one.path].mailbox = {};
    for (auto one = turn.states.rbegin(); one != turn.states.rend(); ++one) {
      const auto& now = one->now;
      if (!one->forget && std::exchange(later[now.path].mailbox, now.mailbox) == now.mailbox)
        records_.insert(&*one);
    }
    for (auto one = turn.timers.rbegin(); one != turn.timers.rend(); ++one) {
      const auto& timer = one->timer;
      if (!timer.name.empty() && !later[timer.path].timers.insert(timer.name).second) records_.insert(&*one);
    }
    for (auto one = turn.entries.rbegin(); one != turn.entries.rend(); ++one) {
      const bool has_one_key = one->what != entry_write::action::erase_prefix;
      if (has_one_key && !later[one->path].entries.insert(one->entry.key).second) records_.insert(&*one);
    }
  }
}

}  // namespace posthorn
