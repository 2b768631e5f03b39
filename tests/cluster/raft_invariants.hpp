// Watches the replicas of one group, and throws the sentence that no longer holds.
#pragma once

#include "cluster/consensus/consensus.hpp"

#include <map>
#include <stdexcept>

namespace posthorn::cluster::simulated {

inline void demand(bool holds, const char* invariant) {
  if (!holds) throw std::runtime_error{invariant};
}

class raft_invariants {
public:
  // Each run of a replica has one of these.
  struct cursor {
    std::uint64_t commit = 0, led_term = 0, led_index = 0;
  };

  // It is called after each step of the replica.
  void check(store_id who, const consensus& replica, cursor& seen) {
    demand(replica.commit_index() >= seen.commit, "the commit index never falls");
    while (seen.commit < replica.commit_index()) {
      const auto entry = replica.entry(++seen.commit);
      if (!entry) continue;
      const auto& first =
          committed_.try_emplace(seen.commit, commitment{entry, replica.term()}).first->second;
      demand(*first.entry == *entry, "entries at equal committed indices are equal");
    }
    if (!replica.leads()) return;
    demand(leaders_.try_emplace(replica.term(), who).first->second == who, "a term has one leader");
    if (seen.led_term != replica.term()) seen = {seen.commit, replica.term(), 0};
    for (auto at = committed_.upper_bound(std::max(seen.led_index, seen.commit)); at != committed_.end();
         ++at) {
      seen.led_index = at->first;
      if (at->second.term > replica.term()) continue;
      const auto entry = replica.entry(at->first);
      demand(entry && *entry == *at->second.entry, "a committed entry is in every later leader's log");
    }
  }

  [[nodiscard]] std::size_t leader_count() const { return leaders_.size(); }

private:
  struct commitment {
    group_entry_ptr entry;
    std::uint64_t term = 0;  // it was committed in this term at the latest
  };
  std::map<std::uint64_t, commitment> committed_;
  std::map<std::uint64_t, store_id> leaders_;
};

}  // namespace posthorn::cluster::simulated
