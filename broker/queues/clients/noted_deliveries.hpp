// Deliveries that wait until it is written that they are handed out, and all behind them, so that nobody gets anything out of
// turn. A message that ends the node again and again is known by these notes [amqp 49].
//
// Ownership   a part of the mailbox's actor.
#pragma once

#include "mailbox/queue/mailbox.hpp"

#include <cstdint>
#include <vector>

namespace posthorn {

class noted_deliveries {
public:
  // Takes from `fx` the deliveries that have to wait until this batch is written.
  void hold_back(effects& fx, std::uint64_t batch) {
    if (!fx.notes && waiting_.empty()) [[likely]]
      return;
    hold_back_some(fx, batch);
  }
  // The batches up to this one are written, or will not be. Puts the deliveries that waited for them behind those in `fx`;
  // false: there were none.
  bool release(effects& fx, std::uint64_t batch) { return !waiting_.empty() && release_some(fx, batch); }
  // Back into the mailbox: the consumer, or all of them, never got these, and is not to blame.
  void give_back(consumer_id consumer, mailbox& box);
  void give_all_back(mailbox& box);
  [[nodiscard]] bool empty() const noexcept { return waiting_.empty(); }
  // The mailbox is gone.
  void clear() { waiting_.clear(); }

private:
  struct waiting_delivery {
    std::uint64_t batch = 0;  // the one that it waits for
    delivery what;
  };

  void hold_back_some(effects& fx, std::uint64_t batch);
  bool release_some(effects& fx, std::uint64_t batch);

  std::vector<waiting_delivery> waiting_;
};

}  // namespace posthorn
