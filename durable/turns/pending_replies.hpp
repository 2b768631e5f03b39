// The queries and orders of one durable actor. They bypass its mailbox, but wait for its journal:
//
//   a query runs     when the messages that came before it are written, so that it overtakes no idle mailbox
//   a reply leaves   when the turns that it may have seen are committed, and the leader's lease is valid
//
// A query is confirmed together with its reply, so the node that sent it repeats it at the next leader.
//
// Ownership   a part of the logic of the actor's mailbox.
// Threads     the actor's.
// Limits      the publish budget of the senders bounds what waits here.
#pragma once

#include "durable/kinds/actor_command.hpp"
#include "durable/turns/message_handler.hpp"

#include <cstdint>
#include <list>
#include <map>
#include <memory>

namespace posthorn {

class pending_replies {
public:
  // Batches are counted from 1.
  using batch_number = std::uint64_t;

  // Moves the queries out of `publishes`. They run when the batch `last_message` is written, or the batch
  // `next` if `publishes` has other messages, too.
  void take_queries(publish_batch& publishes, const message_handler& handler, batch_number last_message,
                    batch_number next);
  // Callers send these periodically, so they would fill the mailbox of an actor that cannot start.
  static void reject_receipts(publish_batch& publishes);
  // Runs the queries that are due, and returns true if there were any.
  bool run(message_handler& handler, batch_number written, batch_number last_turn, std::int64_t now);
  void add(std::shared_ptr<actor_command> order, batch_number after) {
    orders_.emplace_back(after, std::move(order));
  }
  // Sends the replies that are due.
  void release(journal& of, batch_number written);
  // The queries that wait for workers run again, because the actor has a new handler.
  void recall_from_workers();
  // Rejects all queries, because the actor's mailbox is rebuilt.
  void reject_all();

  [[nodiscard]] bool empty() const noexcept {
    return waiting_.empty() && answered_.empty() && in_workers_.empty() && orders_.empty();
  }

private:
  struct queries {
    batch_number after = 0;
    connection_actor from;
    std::vector<arrival> messages{};
    outgoing replies{};

    void settle(bool is_rejected) const;
  };

  // An empty list needs no memory, and most actors have no queries.
  std::list<queries> waiting_, answered_;
  std::map<std::uint64_t, queries> in_workers_;  // one query each, by its number
  std::list<std::pair<batch_number, std::shared_ptr<actor_command>>> orders_;
};

}  // namespace posthorn
