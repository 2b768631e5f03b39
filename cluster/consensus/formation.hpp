// A pure state machine that makes nodes with the same node list form exactly one cluster.
//
// A node founds the cluster when a majority of the list, including itself, has given it a promise for its
// current round. A node has one promise and keeps it on disk. After promising, it neither becomes a candidate
// nor promises again until its candidate has moved to a later round. A candidate moves on when it sees a
// better candidate, which releases split promises; a founder never moves on.
//
// With discovery, lists change and differ between nodes. A node's list then consists of the discovered nodes
// and all nodes that have connected to it, each store counted once, and its length is taken to be at least
// the expected number of nodes. Any two majorities of that number have a store in common.
#pragma once

#include "cluster/consensus/cluster_directory.hpp"
#include "cluster/consensus/peer_message.hpp"

#include <algorithm>
#include <chrono>
#include <map>
#include <optional>

namespace posthorn::cluster {

class formation {
public:
  // How long a majority waits for the rest of the list, which may include a store that has data.
  static constexpr std::chrono::milliseconds grace{2000};
  // Gives the members of an existing cluster time to register again with a discovery source that has lost its
  // data.
  static constexpr std::chrono::milliseconds grace_of_discovery{4000};

  struct decision {
    bool founds = false;
    cluster_id joins{};
    std::optional<error> failure{};
  };

  // A standby only joins: it is never a candidate and never promises. With an `expected_count`, the list is
  // supplied by `on_discovered`.
  formation(const store_standing& self, const std::vector<std::string>& list, bool has_content,
            bool is_standby = false, std::size_t expected_count = 0);

  void on_discovered(const std::vector<std::string>& addresses);
  void on_dialed(const std::string& address, store_id store);
  void on_status(const node_identity& from, const formation_status& status);
  void on_cluster(const node_identity& from, cluster_id cluster);
  void on_down(store_id store) { peers_.erase(store); }

  // May change `status()`. The promise in it must be durable before the status is sent to another node.
  [[nodiscard]] decision decide(std::chrono::milliseconds now);
  [[nodiscard]] const formation_status& status() const noexcept { return status_; }
  // Explains to an operator what the node is waiting for.
  [[nodiscard]] std::string obstacle() const;

private:
  struct peer {
    std::string name;
    cluster_id cluster{};
    formation_status status{};
    std::string address{};
  };

  void make_list();
  [[nodiscard]] std::size_t whole_count() const { return std::max(list_.size(), expected_count_); }
  [[nodiscard]] const peer* peer_at(store_id store) const;
  [[nodiscard]] std::optional<error> look_for_cluster();
  [[nodiscard]] std::size_t present_count() const;
  [[nodiscard]] std::size_t promise_count() const;
  [[nodiscard]] store_id best_candidate() const;
  [[nodiscard]] bool is_promise_void() const;
  void set_standing(bool stands);

  store_id self_;
  std::string name_;
  bool is_standby_;
  std::map<std::string, store_id> list_;  // the store last reached at each address, or 0
  std::size_t expected_count_;
  std::map<std::string, store_id> found_;  // like `list_`, for the discovered addresses
  std::map<store_id, peer> peers_;
  formation_status status_;
  cluster_id joins_{};
  std::optional<std::chrono::milliseconds> majority_since_;
};

}  // namespace posthorn::cluster
