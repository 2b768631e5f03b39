// `/live` shares one snapshot among all browsers with the same subscription and the same visibility. A
// snapshot is built only when it is due for some subscriber.
//
// Owns      the current snapshots.
// Threads   its owner's.
#pragma once

#include "gateway/core/client_report.hpp"
#include "management/api/core/call.hpp"
#include "management/live/live_client.hpp"
#include "management/live/live_subscription.hpp"
#include "management/live/live_supervision.hpp"
#include "management/live/live_tables.hpp"
#include "management/live/live_updates.hpp"
#include "management/live/live_view.hpp"
#include "management/live/peer_readings.hpp"

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <variant>
#include <vector>

namespace posthorn::http {

class live_snapshots {
public:
  // `ask_clients` requests the node's clients, and must pass the reply to `on_clients` on the owner's thread.
  live_snapshots(const node_parts& node, const live_view& live, std::function<void()> ask_clients)
      : node_{node}, live_{live}, ask_clients_{std::move(ask_clients)}, supervision_{node, live} {}

  // Begins a new tick at `now`, in milliseconds since 1970. `changed` has the paths of actors with events
  // since the last tick. `some_missed` means that this set is incomplete.
  void begin(std::int64_t now, const std::set<std::string>& changed, bool some_missed);
  // Returns true if there is a subscription to the tree, or to its failures.
  [[nodiscard]] bool follows_actors() const noexcept { return supervision_.follows_actors(); }
  void on_clients(std::vector<client_report> all);

  // Null if there is no snapshot yet. An error if the user may not see the subject, or it does not exist.
  using outcome = live_outcome;
  [[nodiscard]] outcome picture_of(const live_subscription& want, const live_viewer& viewer);

private:
  using made = std::shared_ptr<const live_snapshot>;

  // The clock may be set back.
  [[nodiscard]] bool is_due(std::int64_t last, std::int64_t interval) const noexcept {
    return now_ - last >= interval || now_ < last;
  }
  [[nodiscard]] outcome make(const live_subscription& want, const live_viewer& viewer);
  [[nodiscard]] made health(const live_subscription& want, const live_viewer& viewer);
  [[nodiscard]] outcome connections(const live_subscription& want, const live_viewer& viewer);

  const node_parts& node_;
  const live_view& live_;
  const std::function<void()> ask_clients_;
  live_supervision supervision_;
  peer_readings peers_;

  std::int64_t now_ = 0;
  std::map<std::string, outcome> pictures_;  // the snapshots of this tick
  live_health before_{};                     // the previous sample, to compute the sync latency
  double sync_us_ = 0;
  std::vector<client_report> clients_;
  bool are_clients_known_ = false;
  std::int64_t clients_asked_at_ = 0;
};

}  // namespace posthorn::http
