// Sends the dead letters of one mailbox on: their copies go to where the dead-letter exchange leads now, in the transaction
// that erases them in the mailbox. A letter that has no way goes to the kept messages (kept_queue.hpp), unless its queue has
// asked for `at_least_once`. Until it has a place, it waits in its mailbox and is tried again.
//
// Ownership   a part of the mailbox's actor; mailbox and port outlive it.
// Threads     the actor's.
#pragma once

#include "base/result.hpp"
#include "broker/queues/writing/batch_writer.hpp"
#include "broker/queues/writing/outgoing.hpp"
#include "mailbox/queue/mailbox.hpp"

#include <cstdint>
#include <map>
#include <string>

namespace posthorn {

class dead_letter_sender {
public:
  dead_letter_sender(queue_port& port, mailbox& box, const batch_writer& writer) noexcept
      : port_{port}, node_{port.origin->node}, box_{box}, writer_{writer} {}

  // Puts the copies into `next`. Returns false if the dead letter stays in the mailbox, and no copy goes. The copies of a
  // refused publish go as far as they can. `now` in milliseconds since 1970.
  bool send(dead_letter& dead, const mailbox_rules& rules, outgoing& next, effects& fx, std::int64_t now);

  // Returns true if letters wait, and not only for a queue that is being declared.
  [[nodiscard]] bool some_find_no_place() const noexcept { return lacks_way_; }

private:
  void wait(const dead_letter& dead, const mailbox_rules& rules, bool is_queue_coming, std::int64_t now);
  void make_queue(const mailbox_rules& rules);

  queue_port& port_;
  node_context& node_;
  mailbox& box_;
  const batch_writer& writer_;
  bool lacks_way_ = false;                 // a dead letter waits for want of a way, and the log says so
  std::int64_t awaits_queue_since_ = 0;    // 0 unless letters wait for the declaration of the kept queue
  std::map<sequence, std::string> texts_;  // why letters died that wait for a way
};

}  // namespace posthorn
