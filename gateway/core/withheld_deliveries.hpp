// Deliveries of replicated queues that reached their connection after their permit had expired. They wait here, and later ones
// of the same permit wait behind them, so a connection that was merely slow changes no order.
//
// Limits    the credit of their consumers.
// Threads   a plain value, of one connection's thread.
#pragma once

#include "broker/queues/delivery_lease.hpp"

#include <algorithm>
#include <iterator>
#include <vector>

namespace posthorn::amqp091 {

class withheld_deliveries {
public:
  struct decided {
    std::vector<delivery> valid, revoked;
  };

  [[nodiscard]] bool empty() const noexcept { return all_.empty(); }

  void add(deliver some) {
    if (some.deliveries.empty()) return;
    const auto same =
        std::find_if(all_.begin(), all_.end(), [&](const deliver& d) { return d.permit == some.permit; });
    if (same == all_.end()) return all_.push_back(std::move(some));
    append(same->deliveries, some.deliveries);
  }

  // Takes out all that need not wait any more. `self` is woken for the others.
  [[nodiscard]] decided take_decided(std::int64_t now, const connection_actor& self) {
    decided out;
    for (auto& some : all_) {
      switch (some.permit->at(now)) {
        case delivery_lease::state::valid: append(out.valid, some.deliveries); break;
        case delivery_lease::state::revoked: append(out.revoked, some.deliveries); break;
        case delivery_lease::state::expired: some.permit->await(self); break;
      }
    }
    std::erase_if(all_, [](const deliver& some) { return some.deliveries.empty(); });
    return out;
  }

  // Takes out those for which `is_meant(delivery)` is true, whatever their permits say.
  template <class Predicate>
  [[nodiscard]] std::vector<delivery> take_if(Predicate is_meant) {
    std::vector<delivery> out;
    for (auto& some : all_) {
      std::copy_if(some.deliveries.begin(), some.deliveries.end(), std::back_inserter(out), is_meant);
      std::erase_if(some.deliveries, is_meant);
    }
    return out;
  }

private:
  static void append(std::vector<delivery>& to, std::vector<delivery>& from) {
    std::move(from.begin(), from.end(), std::back_inserter(to));
    from.clear();
  }

  std::vector<deliver> all_;  // has one entry for each permit
};

}  // namespace posthorn::amqp091
