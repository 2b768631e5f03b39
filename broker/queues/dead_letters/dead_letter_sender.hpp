// Sends the dead letters of one mailbox on: their copies go to where the dead-letter exchange leads now, in the transaction
// that erases them in the mailbox.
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

  // Puts the copies into `next`. A dead letter that `waits` stays in the mailbox until all of its copies can go: then this is
  // false. The copies of others go as far as they can. `now` in milliseconds since 1970.
  bool send(dead_letter& dead, const mailbox_rules& rules, outgoing& next, effects& fx, std::int64_t now);

private:
  void make_queue(const mailbox_rules& rules);
  [[nodiscard]] bool send_copies(dead_letter& dead, const mailbox_rules& rules, outgoing& next,
                                 bool all_or_none, std::int64_t now);
  [[nodiscard]] result<envelope_ptr> copy_of(dead_letter& dead, const mailbox_rules& rules,
                                             std::int64_t now) const;

  queue_port& port_;
  node_context& node_;
  mailbox& box_;
  const batch_writer& writer_;
  bool lacks_way_ = false;         // a dead letter was kept for want of a way, and the log says so
  bool has_told_of_kind_ = false;  // the log says that letters for an actor without its kind are dropped
  std::map<sequence, std::string> texts_;  // why letters died that wait for a way
};

}  // namespace posthorn
