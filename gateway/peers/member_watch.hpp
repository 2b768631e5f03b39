// Knows which members run and what each has said last. It tells them this node's alarms and counts of connections, makes
// theirs hold here, and keeps an event when a node or the majority goes or comes back.
//
// Threads   `summary` and `links` from any; everything else on the desk's.
#pragma once

#include "cluster/cluster_node.hpp"
#include "cluster/standby/standby_watch.hpp"
#include "gateway/amqp091/connection_counts.hpp"
#include "gateway/http/cluster_view.hpp"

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
  member_watch(broker& running, cluster::cluster_node& part) : broker_{running}, part_{part} {}

  [[nodiscard]] http::cluster_summary summary() const;
  [[nodiscard]] std::vector<http::link_summary> links() const;

  void on_up(node_number who);
  void on_down(node_number who);
  void on_status(node_number from, const cluster::frame& what);
  void on_links(const std::vector<cluster::link_figures>& all);
  // Null: the node has not answered.
  void on_report(node_number from, std::shared_ptr<const http::member_report> report);
  // Null: the node has no AMQP door.
  void count_with(amqp091::connection_counts* counts);
  // Tells the others what has changed here.
  void on_tick();

private:
  struct status {
    bool memory_alarm = false, disk_alarm = false;
    amqp091::connection_counts::all_counts counts{};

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
  void keep(const char* kind, node_number who, const char* reason) const;
  void watch_majority();

  broker& broker_;
  cluster::cluster_node& part_;
  amqp091::connection_counts* counts_ = nullptr;
  status own_;
  std::optional<bool> had_majority_;  // nothing: there was none yet since the start

  mutable std::mutex mutex_;  // The desk holds it to change the two below, and others to read them.
  std::map<node_number, known_member> known_;
  std::vector<http::link_summary> links_;
};

}  // namespace posthorn::peers
