// Lets a workflow's step take one commit instead of two, if its run and its activity share a journal.
//
// The activity does not write the reply of a call. It sets the request aside, and offers the reply to the run in memory.
// The batch with the run's turn then also erases the request, so the store has either the request or the outcome.
//
//   open --the run's batch is durable--> committed: the activity forgets the request
//   open --the run drops the offer, or takes too long--> declined: the activity writes the reply and the erasure
//
// A run may still commit an offer that has expired. It then gets the reply twice, and ignores the second one.
#pragma once

#include "broker/queues/writing/outgoing.hpp"
#include "mailbox/queue/mailbox.hpp"

#include <atomic>
#include <cstdint>
#include <list>
#include <memory>
#include <optional>
#include <vector>

namespace posthorn {

// The run's side of an offer. Destroying it declines the offer, unless that is committed.
//
// Threads   one at a time.
class result_offer {
public:
  enum class stage : std::uint8_t { open, committed, declined };
  struct sender {
    std::weak_ptr<queue_port> port;
    mailbox_id mailbox{};
    std::atomic<bool> has_news{false};
    std::atomic<std::size_t> erasing_count{0};  // Runs have claimed this many offers, and may erase them.
  };
  struct outcome {
    std::shared_ptr<const std::atomic<stage>> is;
    sequence reply{};
  };

  result_offer(std::shared_ptr<sender> from, std::shared_ptr<std::atomic<stage>> is, sequence request,
               const outgoing::parcel& reply);
  ~result_offer();
  result_offer(const result_offer&) = delete;
  result_offer& operator=(const result_offer&) = delete;

  // Returns false if the offer is decided. Otherwise, a rebuild of the activity waits for the run's batch.
  [[nodiscard]] bool claim() noexcept;
  [[nodiscard]] const loaded_message& reply() const noexcept { return reply_.front(); }
  // Adds the erasure of the request to the run's next batch.
  static outcome accept(std::shared_ptr<result_offer> offer, outgoing& batch);

private:
  void decide(stage how);

  const std::shared_ptr<sender> from_;
  const std::shared_ptr<std::atomic<stage>> is_;
  const sequence request_;
  const std::weak_ptr<queue_port> run_;
  const std::vector<loaded_message> reply_;
  bool is_erasing_ = false;
};

// The offers of one queue of an activity.
//
// Threads   the actor's. Times are in milliseconds, by the node's clock for durations.
class result_offers {
public:
  result_offers(queue_port& port, mailbox& box);

  // Takes `sent` and the request, unless the turn has done more than reply to an actor of this journal.
  [[nodiscard]] bool offer(const delivery& request, outgoing& sent, std::int64_t now);
  // Ends the offers that are decided or have expired. Returns true if the activity has to write a batch with its state.
  [[nodiscard]] bool settle(effects& fx, outgoing& to, std::int64_t now);
  // Returns nullopt if no offer is open, and the activity's state is saved.
  [[nodiscard]] std::optional<std::int64_t> next_due() const;
  // The mailbox is about to be rebuilt, and then delivers the requests again.
  void cancel();
  [[nodiscard]] bool are_being_erased() const noexcept { return self_->erasing_count != 0; }

private:
  struct waiting_offer {
    std::shared_ptr<std::atomic<result_offer::stage>> is;
    sequence request{};
    std::int64_t due = 0;
    outgoing sent;
  };

  queue_port& port_;
  mailbox& box_;
  const consumer_id holder_;
  const std::shared_ptr<result_offer::sender> self_ = std::make_shared<result_offer::sender>();
  std::list<waiting_offer> waiting_;  // The oldest is first.
  std::optional<std::int64_t> save_due_;
};

}  // namespace posthorn
