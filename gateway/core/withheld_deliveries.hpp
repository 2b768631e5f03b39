// Deliveries of replicated queues that reached their connection after their delivery lease had expired. They
// wait here, as do later deliveries under the same lease, so that a connection that was merely slow keeps the
// order.
//
// Limits    the credit of their consumers.
// Threads   a plain value, of one connection's thread.
#pragma once

#include "broker/queues/clients/delivery_lease.hpp"

#include <algorithm>
#include <iterator>
#include <vector>

namespace posthorn::gateway {

class withheld_deliveries {
public:
  struct decided {
    std::vector<delivery> valid, revoked;
    std::vector<credit_report> reports;  // They follow both.
  };

  [[nodiscard]] bool empty() const noexcept { return all_.empty(); }

  void add(deliver some) {
    if (is_empty(some)) return;
    const auto same =
        std::find_if(all_.begin(), all_.end(), [&](const deliver& d) { return d.permit == some.permit; });
    if (same == all_.end()) return all_.push_back(std::move(some));
    append(same->deliveries, some.deliveries);
    append(same->reports, some.reports);
  }

  // Removes and returns the deliveries whose lease is valid or revoked. `self` is woken later for the others.
  [[nodiscard]] decided take_decided(std::int64_t now, const connection_actor& self) {
    decided out;
    for (auto& some : all_) {
      switch (some.permit->at(now)) {
        case delivery_lease::state::valid: append(out.valid, some.deliveries); break;
        case delivery_lease::state::revoked: append(out.revoked, some.deliveries); break;
        case delivery_lease::state::expired: some.permit->await(self); continue;
      }
      append(out.reports, some.reports);
    }
    std::erase_if(all_, is_empty);
    return out;
  }

  // Removes and returns the deliveries for which `is_meant(delivery)` is true, regardless of their leases.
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
  static bool is_empty(const deliver& some) noexcept {
    return some.deliveries.empty() && some.reports.empty();
  }
  template <class Item>
  static void append(std::vector<Item>& to, std::vector<Item>& from) {
    std::move(from.begin(), from.end(), std::back_inserter(to));
    from.clear();
  }

  std::vector<deliver> all_;  // one entry for each lease
};

}  // namespace posthorn::gateway
