// A journal makes the changes of mailboxes durable. Queues, streams, exchanges that keep messages and durable actors know this
// interface only, and neither who writes behind it nor to how many disks.
//
// Owns      a batch, from `write` until its answer. The mailbox itself belongs to its actor.
// Made by   the node, before the first mailbox. One journal serves many mailboxes, and outlives them all.
// Receives  write_batch  from the actor of a mailbox, which waits for the answer before it writes again. There are three:
//             journal_written    the batch is durable, and other mailboxes have what it had for them
//             journal_unwritten  a part of the batch found no room, and never becomes durable: it may be written again
//             journal_lead_lost  another node leads the mailbox now. The batch may still become durable there, so the mailbox
//                                is thrown away, and nobody is told what became of the messages in it
// Sends     arrived      to the mailboxes for which a batch had messages, when these are durable
// Threads   any may call any function.
//
// The node's own journal is in committer.hpp; it never answers journal_lead_lost.
#pragma once

#include "base/result.hpp"
#include "broker/messages.hpp"
#include "mailbox/message/ids.hpp"
#include "mailbox/queue/mailbox.hpp"

#include <functional>
#include <vector>

namespace posthorn {

// A read throws this when the journal's lead is over, since the store may lack messages by then that the mailbox counts on.
// broker/queues/replication/leadership_guard.hpp catches it.
struct lead_is_over {};

class journal {
public:
  journal() = default;
  virtual ~journal() = default;
  journal(const journal&) = delete;
  journal& operator=(const journal&) = delete;

  // The node's own journal belongs to none.
  [[nodiscard]] virtual group_id group() const noexcept { return {}; }
  // Its lead has ended: it writes and answers nothing any more.
  [[nodiscard]] virtual bool is_over() const noexcept { return false; }
  // The answer comes to `batch.from`, if there is one, as a message.
  virtual void write(write_batch batch) = 0;
  // Calls `then` on any thread, once it is certain that no other node has committed anything since this call
  // began. It is never called if the lead ends first.
  virtual void when_leading(std::function<void()> then) { then(); }
  // Returns true if no other node can be the leader at this moment.
  [[nodiscard]] virtual bool has_lease() const { return true; }
  // Returns true if its group had no disk space a moment ago. A batch without `from` is written all the same.
  [[nodiscard]] virtual bool is_full() { return false; }
  // How much the next batch of a mailbox may hold, so that nobody waits long for another's.
  [[nodiscard]] virtual batch_limits batch_max() const noexcept = 0;
  // Whether a consumer may have a message before it is durable. Where another node may take over and never hear of the
  // message, it must not. The turns of workers are an exception (ADR 41).
  [[nodiscard]] virtual bool hands_out_unwritten() const noexcept = 0;

  // Reads durable messages of one mailbox back, in order, as store::load does.
  [[nodiscard]] virtual result<std::vector<loaded_message>> load(mailbox_id mailbox,
                                                                 const load_request& request) const = 0;
  // Counts all durable messages of one mailbox into `empty`, as store::survey does: the mailbox can be made anew from it.
  // A lead counts only up to `empty.used`, since later ones come to the mailbox as `arrived`.
  [[nodiscard]] virtual result<recovered_mailbox> survey(mailbox_id mailbox,
                                                         recovered_mailbox empty) const = 0;
};

}  // namespace posthorn
