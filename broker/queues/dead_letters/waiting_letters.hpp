// Which dead letters of a queue go with its next batch, when the disk is nearly full.
//
// A letter is written in the transaction that erases its message. All of a queue's at once would take more room than there is
// before they give any back, so some go first, and the others wait with their erasures. Those whose message was never written
// give nothing back: they go alone, so that nothing else waits for them.
//
// Ownership   a plain value of the queue's actor, beside the `outgoing` that has the letters themselves.
#pragma once

#include "broker/queues/writing/outgoing.hpp"
#include "mailbox/queue/mailbox_effects.hpp"

#include <cstddef>
#include <set>
#include <vector>

namespace posthorn {

class waiting_letters {
public:
  // The letters that were added to `all` since the last call come of the message at `source`.
  void note(const outgoing& all, sequence source) { sources_.resize(all.writes.transfers.size(), source); }

  // Takes the letters that go with a batch that has these erasures. The others stay in `all`, and their erasures wait with
  // them.
  outgoing take_some(outgoing& all, std::vector<sequence_range>& erasures);
  outgoing take_all(outgoing& all, std::vector<sequence_range>& erasures);
  // The letters that were taken last are on disk; or they stand in front of the others again, and fewer go next time.
  void on_written();
  void on_unwritten();

  [[nodiscard]] bool some_wait() const noexcept { return !sources_.empty(); }
  // The last batch left letters behind whose messages were never written: the publishers of these wait for the letters.
  [[nodiscard]] bool publishers_wait() const noexcept { return publishers_wait_; }

private:
  static constexpr std::size_t size_most = std::size_t{256} << 10;

  std::vector<sequence> sources_;    // the messages of the letters that wait, one for each letter
  std::vector<sequence> under_way_;  // the messages of the letters that were taken
  std::set<sequence> erased_later_;  // messages whose letters wait
  bool publishers_wait_ = false;
  std::size_t size_max_ = size_most;  // octets of letters in one batch
};

}  // namespace posthorn
