// `/live` has one picture for all who want the same and may see the same. It is made when somebody is due to
// get it, and never without somebody who looks.
//
// Owns      the pictures of now, and the trees that are followed.
// Threads   its owner's.
#pragma once

#include "gateway/core/client_report.hpp"
#include "management/api/call.hpp"
#include "management/live/live_client.hpp"
#include "management/live/live_subscription.hpp"
#include "management/live/live_tree.hpp"
#include "management/live/live_updates.hpp"
#include "management/live/live_view.hpp"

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

// Who looks.
struct live_viewer {
  std::shared_ptr<const user> who;
  std::shared_ptr<const access_registry> access;
};

class live_snapshots {
public:
  // Rows of `failures`.
  static constexpr std::size_t failures_max = 1000;

  // `ask_clients` asks for the node's clients, and has the answer given to `on_clients` on the owner's thread.
  live_snapshots(const node_parts& node, const live_view& live, std::function<void()> ask_clients)
      : node_{node}, live_{live}, ask_clients_{std::move(ask_clients)} {}

  // A new moment, in milliseconds since 1970. `changed`: the paths of actors to which something has happened since the last one;
  // `some_missed`: they are not all.
  void begin(std::int64_t now, const std::set<std::string>& changed, bool some_missed);
  // Somebody looks at the tree, or at failures in it.
  [[nodiscard]] bool follows_actors() const noexcept { return !trees_.empty(); }
  void on_clients(std::vector<client_report> all);

  // Null: there is none yet. A fault: there is none for this user, or no such thing.
  using outcome = live_outcome;
  [[nodiscard]] outcome picture_of(const live_subscription& want, const live_viewer& viewer);

private:
  using made = std::shared_ptr<const live_snapshot>;
  struct followed_tree {
    live_tree tree;
    std::int64_t wanted_at = 0, looked_at = 0;
  };

  // The clock may be set back.
  [[nodiscard]] bool is_due(std::int64_t last, std::int64_t interval) const noexcept {
    return now_ - last >= interval || now_ < last;
  }
  [[nodiscard]] outcome make(const live_subscription& want, const live_viewer& viewer);
  [[nodiscard]] result<live_tree*> tree_of(const std::string& path, live_figure figure, std::size_t cells);
  [[nodiscard]] outcome tree(const live_subscription& want);
  [[nodiscard]] outcome failures();
  [[nodiscard]] outcome actor(const live_subscription& want) const;
  [[nodiscard]] result<std::string> path_on_slot(const std::string& group, std::uint32_t slot) const;
  // The place of the message that an actor fails on.
  [[nodiscard]] std::optional<std::uint64_t> head_of_mailbox(const std::string& path) const;
  [[nodiscard]] made health();
  [[nodiscard]] outcome queues(const live_subscription& want, const live_viewer& viewer) const;
  [[nodiscard]] made streams(const live_subscription& want, const live_viewer& viewer) const;
  [[nodiscard]] made exchanges(const live_subscription& want, const live_viewer& viewer) const;
  [[nodiscard]] made kinds(const live_subscription& want, const live_viewer& viewer) const;
  [[nodiscard]] made connections(const live_subscription& want, const live_viewer& viewer);

  const node_parts& node_;
  const live_view& live_;
  const std::function<void()> ask_clients_;

  std::int64_t now_ = 0;
  std::map<std::string, outcome> pictures_;     // of this moment
  std::map<std::string, followed_tree> trees_;  // by path, figure and number of cells
  std::set<std::string> unable_;                // paths
  std::uint64_t unable_version_ = 0;
  std::map<std::string, std::int64_t> failing_since_;
  made failures_;         // the last picture of them; null: none
  live_health before_{};  // for the time of a sync
  double sync_us_ = 0;
  std::vector<client_report> clients_;
  bool are_clients_known_ = false;
  std::int64_t clients_asked_at_ = 0;
};

}  // namespace posthorn::http
