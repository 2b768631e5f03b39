// The records that a replicated mailbox leaves for its next leader: what became of the publishes of each node
// (mailbox/queue/counted_publishes.hpp), and whether it ever had a consumer. The nodes get their answers from here.
//
// Ownership   a part of the logic behind a led port. Other mailboxes have none.
// Threads     the actor's.
#pragma once

#include "broker/queues/counted_copies.hpp"
#include "broker/queues/outgoing.hpp"
#include "mailbox/queue/counted_publishes.hpp"

#include <map>
#include <span>
#include <vector>

namespace posthorn {

struct salvaged_state;

class leader_records {
public:
  leader_records(const queue_port& port, const recovered_mailbox& recovered);

  // Leaves the messages that are new. False: they are not counted, and their connection is answered as on a node alone.
  // It clears `from` in a batch that is counted: see salvaged_state.hpp.
  [[nodiscard]] bool admit(publish_batch& publishes);
  // Takes the settlements of counted publishes out of `settlements`, and sends all that are recorded.
  void answer(worker_actor::pointer self, std::vector<settlement>& settlements, bool is_deleted);

  void note_consumer() noexcept { had_consumer_ = true; }
  [[nodiscard]] bool had_consumer() const noexcept { return had_consumer_; }

  // The next batch has something to record, even if it has nothing else.
  [[nodiscard]] bool wants_batch() const noexcept {
    return publishes_.has_decided() || had_consumer_ != is_consumer_recorded_;
  }
  // Adds the records for a batch that settles these publishes.
  void add_to(outgoing& with, std::span<const settlement> in_batch);
  void on_written() { publishes_.on_written(); }
  // The records of the batch do not hold, and are taken out of what is written next.
  void on_unwritten(outgoing& next);
  // A handler has failed: the rebuilt mailbox gets the counted publishes again that have no answer yet.
  void salvage(salvaged_state& into) const;

private:
  mailbox_id mailbox_;
  counted_publishes publishes_;
  counted_copies copies_;
  std::map<node_number, connection_actor> handles_;
  bool had_consumer_ = false, is_consumer_recorded_ = false;
};

}  // namespace posthorn
