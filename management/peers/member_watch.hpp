// Tracks which members are running, and the last status of each. It sends them this node's alarms, connection
// counts and quota usage, and applies theirs here. It records an event when a node or the majority is lost or
// returns. It also reports which nodes are drained and their zones, and decides whether this node is so much
// busier than another that new clients should go there.
//
// Threads   the getters from any; everything else on the thread of the `peer_executor`.
#pragma once

#include "broker/limits/quota_registry.hpp"
#include "cluster/cluster_node.hpp"
#include "cluster/standby/standby_watch.hpp"
#include "gateway/core/connection_counts.hpp"
#include "management/peers/catch_up.hpp"
#include "management/views/cluster_view.hpp"

#include <atomic>
#include <deque>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <vector>

namespace posthorn::peers {

// `date` is the current time.
[[nodiscard]] http::lag_summary summary_of(const cluster::standby_lag& lag, std::int64_t date);

class member_watch {
public:
  member_watch(broker& running, cluster::cluster_node& part, const std::atomic<bool>& is_drained)
      : broker_{running}, part_{part}, is_drained_{is_drained} {}

  [[nodiscard]] http::cluster_summary summary() const;
  [[nodiscard]] std::vector<http::link_summary> links() const;
  [[nodiscard]] bool has_majority() const;
  [[nodiscard]] bool is_busy() const noexcept { return is_busy_; }
  [[nodiscard]] bool is_catching_up() const;
  // Returns why this node must serve no client, or an empty string.
  [[nodiscard]] std::string fenced_because() const;

  void on_up(node_number who);
  void on_down(node_number who);
  void on_status(node_number from, const cluster::frame& what);
  void on_links(const std::vector<cluster::link_figures>& all);
  // `report` is null if the node did not reply.
  void on_report(node_number from, std::shared_ptr<const http::member_report> report);
  // `counts` is null if the node has no AMQP listener.
  void count_with(gateway::connection_counts* counts);
  // Both send this node's changes to the other members.
  void on_tick();
  void on_own_change();

private:
  struct status {
    bool memory_alarm = false, disk_alarm = false;
    gateway::connection_counts::all_counts counts{};
    cluster::node_standing standing{};
    bool takes_clients = false;
    std::optional<quota_report> quotas{};  // nullopt until the node has reported them

    friend bool operator==(const status&, const status&) = default;
  };
  struct known_member {
    bool is_up = false;
    std::int64_t down_since = 0;
    status told{};
    std::shared_ptr<const http::member_report> report{};
  };

  void tell(node_number whom) const;
  void apply_statuses();
  void apply_quota_reports();
  void keep(const char* kind, node_number who, const char* reason) const;
  void watch_majority();
  void watch_standings();
  void watch_connections();
  void watch_fence();
  void watch_outage();

  broker& broker_;
  cluster::cluster_node& part_;
  const std::atomic<bool>& is_drained_;
  gateway::connection_counts* counts_ = nullptr;
  status own_;
  std::optional<bool> had_majority_;  // nullopt if there has been no majority since the start
  std::map<node_number, cluster::node_standing> standings_;  // as last sent to the cluster's thread
  std::deque<std::uint64_t> recent_counts_;                  // this node's connection count at each tick
  std::atomic<bool> is_busy_ = false;
  bool is_fenced_ = false, disk_hangs_ = false;

  mutable std::mutex catch_up_mutex_;
  mutable catch_up catch_up_;

  mutable std::mutex mutex_;  // guards the two below: the executor writes them, and other threads read them
  std::map<node_number, known_member> known_;
  std::vector<http::link_summary> links_;
};

}  // namespace posthorn::peers
