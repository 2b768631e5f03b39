// The actor of one queue: moves messages between its mailbox, the journal and the connections of its consumers.
//
// Owns      the mailbox, and who consumes from it, which stand in its port: a killed actor's successor finds them there
//           (actors/worker.hpp). Nobody else touches either.
// Started   by the supervisor of its vhost's queues: with the first message that comes for it (an idle queue that was only
//           declared has no actor and no mailbox: 2.2 KB in all instead of 4.8), or at once if the store held messages of
//           it, which come in as a `recovered_mailbox`, or if it expires by itself.
// Receives  publish_batch    from a connection  -> settled, as each becomes durable or need not
//           consume, cancel_consumer, fetch_message, purge_queue, await_erased, inspect_queue, delete_queue
//                            from a connection  -> reply, in the order of the requests and among the deliveries
//           share_limit      from a connection  -> reply, when its consumers share the limit of their channel
//           answer_held, release_holders from a connection -> nothing; an empty answer_held from a channel_limit: look again
//           journal_written, journal_unwritten, journal_lead_lost from the journal, answering `write_batch`
//           arrived          from the journal: what other actors sent, when it is durable
//           take_over        from the cluster: the consumers that an earlier leader had (claims.hpp)
//           change_rules     from the vhost: policies say something else by now
//           queue_removed_now, queue_not_removed from the vhost, answering `queue_removal`
//           finish_queue     from its supervisor, when it is to stop
// Sends     deliver          to a connection, never beyond the credit that it gave
//           write_batch      to the journal, one at a time, with the copies of its dead letters for other queues
//           queue_removal    to the vhost: deleted, or auto-deleted by losing its last consumer
// Stops     when it has finished, or was removed; and for good when the lead of a replicated queue is over.
#pragma once

#include "broker/queues/port_factory.hpp"
#include "broker/queues/queue_port.hpp"

#include <memory>

namespace posthorn {

// `port` outlives it.
[[nodiscard]] std::unique_ptr<mailbox_logic> make_queue_logic(queue_port& port,
                                                              const recovered_mailbox& recovered);

}  // namespace posthorn
