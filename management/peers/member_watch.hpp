// Knows which members run and what each has said last. It tells them this node's alarms, counts of connections and use of quotas, makes
// theirs hold here, and keeps an event when a node or the majority goes or comes back. It also says who is drained and in
// which zone, and decides whether this node is so much busier than another that new clients should go there.
//
// Threads   the questions from any; everything else on the desk's.
#pragma once

#include "broker/quota_registry.hpp"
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

// `date` is now.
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
  // Null: the node has not answered.
  void on_report(node_number from, std::shared_ptr<const http::member_report> report);
  // Null: the node has no AMQP door.
  void count_with(amqp091::connection_counts* counts);
  // Both tell the others what has changed here.
  void on_tick();
  void on_own_change();

private:
  struct status {
    bool memory_alarm = false, disk_alarm = false;
    amqp091::connection_counts::all_counts counts{};
    cluster::node_standing standing{};
    bool takes_clients = false;
    std::optional<quota_report> quotas{};  // nothing: it has said nothing yet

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

  broker& broker_;
  cluster::cluster_node& part_;
  const std::atomic<bool>& is_drained_;
  amqp091::connection_counts* counts_ = nullptr;
  status own_;
  std::optional<bool> had_majority_;                         // nothing: there was none yet since the start
  std::map<node_number, cluster::node_standing> standings_;  // the cluster's thread was told these
  std::deque<std::uint64_t> recent_counts_;                  // of the own connections, one for each tick
  std::atomic<bool> is_busy_ = false;
  bool is_fenced_ = false;

  mutable std::mutex catch_up_mutex_;
  mutable catch_up catch_up_;

  mutable std::mutex mutex_;  // The desk holds it to change the two below, and others to read them.
  std::map<node_number, known_member> known_;
  std::vector<http::link_summary> links_;
};

}  // namespace posthorn::peers
