// A queue's side of its `transaction_hold`s.
//
// Ownership   a part of the queue's logic, from its first transaction on.
// Threads     the actor's.
#pragma once

#include "broker/queues/queue_port.hpp"
#include "broker/queues/reservations/transaction_hold.hpp"
#include "mailbox/queue/mailbox.hpp"
#include "mailbox/queue/sequence_set.hpp"

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

namespace posthorn {

// Reserves capacity for the hold's publishes. If they do not fit, it rejects the hold and returns nullopt.
[[nodiscard]] std::optional<transaction_hold::granted> admit_publishes(queue_port& port, mailbox& box,
                                                                       transaction_hold& hold);

class queue_holds {
public:
  using hold_ptr = std::shared_ptr<transaction_hold>;
  struct parts {
    queue_port& port;
    mailbox& box;
    mailbox::store_reader read;
    std::function<void(consumer_id, const held_answer&)> apply;  // It applies an answer for this holder.
    std::function<void(std::function<void()>)> when_erased;
  };

  explicit queue_holds(parts with) : with_{std::move(with)} {}

  // Locks the messages of prepared transactions. Call it before any consumer gets or claims a message.
  void restore(const std::vector<hold_ptr>& holds, effects& out);
  void on_changed(const hold_ptr& hold, effects& out);
  // Calls the holds that are granted or applied by now. The queue must have published its counts.
  void notify();
  // The queue has requeued these messages without telling their consumer, which may get them again. The next
  // transaction that answers one is refused. Otherwise the redelivery could reach the client after its commit.
  void on_deliveries_lost(consumer_id by, const std::vector<sequence_range>& which);
  void on_consumer_ended(consumer_id id) { lost_.erase(id); }
  // The queue is deleted, or has failed.
  void reject_all(const refusal& why);

  [[nodiscard]] bool empty() const noexcept { return active_.empty(); }
  // Returns true if a hold waits until its messages are written.
  [[nodiscard]] bool awaits_write() const noexcept;
  // Returns true while a batch of the transaction manager may erase messages.
  [[nodiscard]] bool has_sealed() const noexcept;

private:
  enum class phase : std::uint8_t { granting, held, applying, applied };
  struct active_hold {
    hold_ptr hold;
    phase is = phase::held;
    bool is_restored = false;
    sequence last_unwritten{};
    transaction_hold::granted grant{};
  };

  [[nodiscard]] std::vector<active_hold>::iterator find(const hold_ptr& hold);
  [[nodiscard]] bool take_lost(const transaction_hold& hold);
  void open(const hold_ptr& hold);
  void lock_again(const hold_ptr& hold);
  void apply(active_hold& one);
  void forget(active_hold& one, effects& out) const;
  void abort(const active_hold& one, effects& out) const;

  parts with_;
  std::vector<active_hold> active_;
  std::map<consumer_id, sequence_set> lost_;
};

}  // namespace posthorn
