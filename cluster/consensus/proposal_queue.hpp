// Queues one node's changes until they are in the log; a pure state machine. One batch is in flight at a
// time, and is resent until the log contains it. Changes that arrive meanwhile form the next batch. The log
// accepts each batch number only once, so each change is applied once and in order.
#pragma once

#include "cluster/consensus/peer_message.hpp"

#include <chrono>
#include <deque>
#include <optional>

namespace posthorn::cluster {

class proposal_queue {
public:
  using time = std::chrono::milliseconds;
  static constexpr time wait_max{5000};
  static constexpr std::size_t waiting_size_max = std::size_t{500} * 1024 * 1024;

  proposal_queue(store_id self, std::uint64_t run, std::size_t batch_size)
      : self_(self), run_(run), batch_size_(batch_size) {}

  // Returns false if the queue is full.
  [[nodiscard]] bool add(std::uint64_t ticket, std::string change, time now);
  // Returns the batch to send now to the leader of `term`, or null if there is none or it was sent a moment
  // ago.
  [[nodiscard]] const proposal_batch* due(std::uint64_t term, time now);
  // Reports that the log contains the batch with this number. If that batch was in flight, returns the
  // tickets of the changes that it completed.
  [[nodiscard]] std::vector<std::uint64_t> on_taken(std::uint64_t number, time now);
  // Drops the changes that have made no progress for too long, and returns their tickets.
  [[nodiscard]] std::vector<std::uint64_t> expire(time now);

private:
  struct proposal {
    std::uint64_t ticket = 0;
    std::string change;
    time since{0};
    std::size_t size_sent = 0;
  };
  struct flight {
    proposal_batch batch;  // has one part for each of the first proposals
    std::uint64_t term = 0;
    time again_at{0};
  };

  [[nodiscard]] proposal_batch next_batch();
  void pop(std::size_t count, std::vector<std::uint64_t>& tickets);

  store_id self_;
  std::uint64_t run_;
  std::size_t batch_size_;
  std::deque<proposal> waiting_;
  std::size_t waiting_size_ = 0;
  std::optional<flight> flight_;
  std::uint64_t batch_count_ = 0;
  time progress_at_{0};
};

}  // namespace posthorn::cluster
