// The records that a replicated mailbox stores for its next leader: the outcome of each node's publishes
// (mailbox/queue/counted_publishes.hpp), and whether it ever had a consumer. Confirms and nacks are sent to
// the nodes from here.
//
// Ownership   a part of the logic of a leader-side port. Other mailboxes have none.
// Threads     the actor's.
#pragma once

#include "broker/queues/replication/ack_linger.hpp"
#include "broker/queues/replication/counted_copies.hpp"
#include "broker/queues/writing/outgoing.hpp"
#include "mailbox/queue/counted_publishes.hpp"

#include <map>
#include <span>
#include <vector>

namespace posthorn {

struct salvaged_state;

class leader_records {
public:
  leader_records(const queue_port& port, const recovered_mailbox& recovered);

  // Keeps only the new messages in the batch. Returns false if the publishes are not numbered; their
  // connection then gets its confirms as on a standalone node.
  // It clears `from` in a batch that is counted: see salvaged_state.hpp.
  [[nodiscard]] bool admit(publish_batch& publishes);
  // Takes the settlements of counted publishes out of `settlements`, and sends all that are recorded.
  void answer(worker_actor::pointer self, std::vector<settlement>& settlements, bool is_deleted);

  [[nodiscard]] ack_linger& linger() noexcept { return linger_; }
  void note_consumer() noexcept { had_consumer_ = true; }
  [[nodiscard]] bool had_consumer() const noexcept { return had_consumer_; }

  // The next batch has something to record, even if it has nothing else.
  [[nodiscard]] bool wants_batch() const noexcept {
    return publishes_.has_decided() || had_consumer_ != is_consumer_recorded_;
  }
  // Adds the records for a batch that settles these publishes.
  void add_to(outgoing& with, std::span<const settlement> in_batch);
  void on_written() { publishes_.on_written(); }
  // The batch's records were not written, and are removed from the next batch.
  void on_unwritten(outgoing& next);
  // A handler has failed: the rebuilt mailbox gets the counted publishes again that have no answer yet.
  void salvage(salvaged_state& into) const;

private:
  mailbox_id mailbox_;
  bool is_stream_;  // Any other mailbox rejects a publish only when it is full.
  counted_publishes publishes_;
  counted_copies copies_;
  ack_linger linger_;
  std::map<node_number, connection_actor> handles_;
  bool had_consumer_ = false, is_consumer_recorded_ = false;
};

}  // namespace posthorn
