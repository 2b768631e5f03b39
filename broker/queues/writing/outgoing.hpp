// Messages and records that become durable together with a mailbox's own batch, in one transaction or not at all: the dead
// letters of a queue, and everything that the turns of a durable actor send and change.
//
// Each message gets its sequence in the mailbox it goes to before it is written; that mailbox hears of it when it is
// durable, from the journal. A sequence whose message is never written stays unused, which does no harm.
//
// Ownership   a plain value of the actor that sends; shared with the committer, and not changed, while it is written.
#pragma once

#include "broker/queues/queue_port.hpp"
#include "broker/telemetry/flow_meter.hpp"
#include "persist/tables/actor_records.hpp"

#include <functional>
#include <memory>
#include <span>
#include <string_view>
#include <vector>

namespace posthorn {

// Clients of a door that wait for answers without a queue.
class direct_answers {
public:
  direct_answers() = default;
  virtual ~direct_answers() = default;
  direct_answers(const direct_answers&) = delete;
  direct_answers& operator=(const direct_answers&) = delete;

  // Any thread.
  [[nodiscard]] virtual bool is_address(std::string_view name) const noexcept = 0;
  // A client that is gone gets nothing.
  virtual void answer(std::string_view address, const envelope_ptr& message) const = 0;
};

struct outgoing {
  struct capacity_claim;
  struct parcel {
    std::shared_ptr<queue_port> to;
    arrived messages;
    capacity_claim* claimed = nullptr;  // `messages.claim` owns it.
  };

  // It erases messages of another mailbox of the same journal. On a full disk, a turn with one waits for room.
  struct foreign_erasure {
    mailbox_id mailbox{};
    journal_batch batch;
    std::function<void()> when_written;  // It may be null.
    std::shared_ptr<queue_port>
        port{};  // It is needed if the mailbox is a queue, which may be deleted meanwhile.
  };

  atomic_writes writes;
  std::vector<foreign_erasure> erasures;
  std::vector<parcel> parcels;
  // Messages that passed exchanges with a recent history; these exchanges belong to `histories`.
  std::vector<remember::passage_of> passed;
  std::weak_ptr<vhost_port> histories;
  // Answers to clients that wait for them without a queue, and who takes these.
  std::vector<envelope_ptr> answers;
  std::shared_ptr<const direct_answers> answers_to;
  flow_batch flows;                           // is counted when the messages are handed over
  std::vector<std::function<void()>> traces;  // These run when the messages are handed over.
  std::shared_ptr<outgoing> creation;         // see `queue_port::create_actor_with`
  bool stores_transient = false;              // Only `add_in_order` sets it, while it runs.

  [[nodiscard]] bool empty() const noexcept {
    return parcels.empty() && passed.empty() && answers.empty() && traces.empty() && writes.states.empty() &&
           writes.timers.empty() && writes.events.empty() && writes.prune_events.empty() &&
           writes.uses.empty() && writes.seen.empty() && writes.binned.empty() && writes.unbinned.empty() &&
           writes.receipts.empty() && writes.records.empty() && writes.entries.empty() &&
           writes.logs.empty() && erasures.empty();
  }
  // False: the mailbox is closed. `now` in milliseconds since 1970. `from` is the journal that will write this; a message
  // for a mailbox of another journal goes into an outbox.
  [[nodiscard]] bool add(const journal& from, queue_port& to, const envelope_ptr& message, std::int64_t now);
  // The same for a caller that has encrypted the message on another thread. `encrypted` may be null.
  [[nodiscard]] bool add(const journal& from, queue_port& to, const envelope_ptr& message, std::int64_t now,
                         const envelope_ptr& encrypted);
  // Adds messages that the mailbox has admitted. They keep their order, also if only some are persistent, and a stream
  // shows no later message before them. `encrypted` is empty, or has an entry for each message. `claim` lives until
  // the mailbox or its outbox counts them. Returns false if the mailbox is closed.
  [[nodiscard]] bool add_in_order(const journal& from, queue_port& to, std::span<const envelope_ptr> messages,
                                  std::span<const envelope_ptr> encrypted, std::int64_t now,
                                  std::shared_ptr<void> claim = nullptr);
  // Like `add`, but the message goes through an outbox even within one journal. Only for a node of a cluster.
  [[nodiscard]] bool add_through_outbox(const journal& from, const queue_port& to,
                                        const envelope_ptr& message, std::int64_t now);
  // Counts the message that was just added as `coming` in the mailbox or outbox that gets it, until it arrives.
  void claim_capacity(const envelope& message);
  // The queue gets the message like a publish after the batch is durable, and may reject it. It is not
  // stored with the batch. A proxy drops the message if it cannot reach its mailbox.
  void pass(queue_port& to, const envelope_ptr& message);
  // The message passed these exchanges, which have a recent history: they hear of it when it is durable.
  void note_passage(const std::shared_ptr<vhost_port>& vhost, std::span<const std::string_view> exchanges,
                    const envelope_ptr& message);
  // Puts everything in `later` behind what is here.
  void append(outgoing&& later);
  // Everything is durable: tells the mailboxes and exchanges that it is for.
  void hand_over();

private:
  parcel& parcel_for(queue_port& to);
  // `to` is either the `receiver` or an outbox for it.
  [[nodiscard]] bool add_here(queue_port& to, const queue_port& receiver, const envelope_ptr& message,
                              std::int64_t now, envelope_ptr encrypted = nullptr);
};

// The queues to which a message goes from the exchange that it names, with its own routing key. None if there is no such
// exchange.
[[nodiscard]] std::vector<queue_ptr> route_of(const topology& where, const envelope& message,
                                              const passage& with);

}  // namespace posthorn
