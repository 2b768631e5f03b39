// This part of `consensus` serves a replica whose last write was damaged or torn. It cannot tell whether it had acknowledged
// that write, so a committed entry may now be on less than a majority. Its term and vote are certain, because they are never
// in the last write (cluster_directory.cpp). docs/internals/adr/0013-consensus.md has the rule.
#include "cluster/consensus/consensus.hpp"

#include <algorithm>

namespace posthorn::cluster {

void consensus::on_gone(store_id voter) {
  if (is_in_doubt()) voter_ends_[voter] = {};
}

// A leader of a later term had all that was committed before, and so has every log with one of its entries. Otherwise a lost
// entry that was committed is in the log of some other voter.
bool consensus::may_elect(log_end candidate) const {
  if (candidate.first > doubted_term_) return true;
  return std::all_of(replicas().begin(), replicas().end(), [this, candidate](const replica& one) {
    if (!one.votes || one.store == self_) return true;
    const auto found = voter_ends_.find(one.store);
    return found != voter_ends_.end() && found->second <= candidate;
  });
}

bool consensus::passes_doubt(const raft_note& note) {
  if (note.what == raft_note::kind::take_over) return true;
  const bool asks = note.what == raft_note::kind::ask_vote;
  const log_end theirs{note.index_term, note.index};
  if (note.lacks_store) {
    // That voter never leads, so no other replica can get its entries.
    on_gone(note.peer);
  } else if (asks || note.index != 0 || note.is_granted) {
    auto& known = voter_ends_.try_emplace(note.peer, theirs).first->second;
    known = std::min(known, theirs);
  }
  if (!asks) return !note.is_granted || may_elect(own_end());
  if (may_elect(theirs)) return true;
  // The candidate may be in doubt too, and then needs this answer.
  send({.what = raft_note::kind::vote,
        .peer = note.peer,
        .term = note.is_trial ? std::max(term(), note.term) : term(),
        .is_trial = note.is_trial});
  return false;
}

// A leader that has committed an entry of its own term knows of every commit.
void consensus::check_caught_up(const raft_note& append) {
  const auto matched = append.index + append.entries.size();
  const auto matched_term = append.entries.empty() ? append.index_term : append.entries.back()->term;
  const bool has_all = append.term == term() && term_of(matched) == matched_term &&
                       std::max(append.commit, append.acknowledged) <= matched &&
                       term_of(append.commit) == append.term;
  if (has_all || own_end().first > doubted_term_) end_doubt();
}

void consensus::end_doubt() {
  expects(is_in_doubt(), "only a doubt can end");
  doubted_term_ = 0;
  voter_ends_.clear();
  write({});
}

}  // namespace posthorn::cluster
