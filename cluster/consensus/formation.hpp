// How nodes with the same list come to exactly one cluster, as a value.
//
// A node founds the cluster when a majority of the list, itself included, has promised it so for its current round. A node
// has one promise, keeps it on disk, and neither stands nor promises again until the candidate has gone on to a later round. A
// candidate does that when it sees a better one, so split promises come free; a founder never does.
//
// With discovery, lists change and differ. Then a node's list is made of what was found and of all nodes that have come to it,
// each store once, and is taken to be at least as long as the expected number. Any two majorities of that number share a store.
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
  // A majority waits so long for the rest of the list, since a store with content may be among it.
  static constexpr std::chrono::milliseconds grace{2000};
  // Members of a cluster that stands have time to list themselves again in a source that has lost all.
  static constexpr std::chrono::milliseconds grace_of_discovery{4000};

  struct decision {
    bool founds = false;
    cluster_id joins{};
    std::optional<error> failure{};
  };

  // A standby only joins: it neither stands nor promises. With an `expected_count`, the list comes by `on_discovered`.
  formation(const store_standing& self, const std::vector<std::string>& list, bool has_content,
            bool is_standby = false, std::size_t expected_count = 0);

  void on_discovered(const std::vector<std::string>& addresses);
  void on_dialed(const std::string& address, store_id store);
  void on_status(const node_identity& from, const formation_status& status);
  void on_cluster(const node_identity& from, cluster_id cluster);
  void on_down(store_id store) { peers_.erase(store); }

  // This may change the status, whose promise has to be durable before anybody hears of it.
  [[nodiscard]] decision decide(std::chrono::milliseconds now);
  [[nodiscard]] const formation_status& status() const noexcept { return status_; }
  // It says to an operator what the node waits for.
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
  std::map<std::string, store_id> list_;  // each address has the store to which it has last led, or 0
  std::size_t expected_count_;
  std::map<std::string, store_id> found_;  // is the same for what discovery has found
  std::map<store_id, peer> peers_;
  formation_status status_;
  cluster_id joins_{};
  std::optional<std::chrono::milliseconds> majority_since_;
};

}  // namespace posthorn::cluster
