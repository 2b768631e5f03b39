// The interface through which one node's management API inspects and controls the cluster.
//
// Threads   plain values; the interface is called on any thread and never blocks. A callback runs once, on a
//           thread that has other work, or not at all if the node stops.
#pragma once

#include "gateway/core/client_report.hpp"
#include "mailbox/message/ids.hpp"
#include "management/views/broker_view.hpp"
#include "management/views/group_summary.hpp"
#include "management/views/standby_summary.hpp"
#include "net/http/message.hpp"

#include <algorithm>
#include <array>
#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace posthorn {
struct actor_selection;
}

namespace posthorn::cluster {
class recovery_commands;
}

namespace posthorn::http {

struct backup_step;

struct link_summary {
  std::string peer, address;
  bool is_connected = false;
  std::chrono::microseconds round_trip{0};
  std::uint64_t bytes_sent = 0, bytes_received = 0, bytes_unacknowledged = 0, reconnects = 0;
  std::map<std::string, std::uint64_t> frames_sent{};  // by topic; only for this node's own links
};

// A virtual host, and a name in it.
using scoped_name = std::pair<std::string, std::string>;

// A node's report about itself in a survey.
struct member_report {
  node_summary totals{};  // counts its own queues and clients
  std::uint64_t schema_index = 0, outbox = 0;
  std::vector<link_summary> links{};
  std::vector<problem_summary> problems{};
  std::map<scoped_name, std::array<rated_counter, 3>> exchanges{};  // in, out and unroutable
  std::vector<group_summary> led_groups{};
};

struct member_summary {
  node_number number{};
  std::string name{}, address{};
  std::uint64_t incarnation = 0;
  bool votes = false, keeps_queues = true, is_self = false, is_running = false;
  std::int64_t down_since = 0;  // milliseconds since 1970; 0 if it is running, or was not seen going down
  std::vector<std::string> alarms{};              // "memory", "disk"
  std::shared_ptr<const member_report> report{};  // null if it did not reply to the last survey
  bool is_standby = false;
  lag_summary lag{};  // only a standby has one
  bool is_drained = false;
  std::string zone{};
  // Its wall clock is this far ahead of this node's. nullopt if that is unknown.
  std::optional<std::chrono::milliseconds> clock_skew{};
};

struct cluster_summary {
  std::string id;
  std::optional<std::string> leader;
  std::uint64_t term = 0;
  std::vector<member_summary> members;  // the oldest comes first
  std::vector<group_summary> groups{};
  // Standbys are not surveyed or relied on, so a standby is among `members` only in its own summary.
  std::vector<member_summary> standbys{};
  bool is_spreading = false;  // leaders or replicas may still move

  // Returns null if no member has this name.
  [[nodiscard]] const member_summary* find(std::string_view name) const {
    const auto found =
        std::find_if(members.begin(), members.end(), [name](const auto& one) { return one.name == name; });
    return found == members.end() ? nullptr : &*found;
  }
  [[nodiscard]] const member_summary* find(std::optional<node_number> number) const {
    const auto found = std::find_if(members.begin(), members.end(),
                                    [number](const auto& one) { return one.number == number; });
    return found == members.end() ? nullptr : &*found;
  }
  [[nodiscard]] const group_summary* find(group_id group) const {
    const auto found =
        std::find_if(groups.begin(), groups.end(), [group](const auto& one) { return one.id == group; });
    return found == groups.end() ? nullptr : &*found;
  }
  // Returns true if the mailbox is lost when `node` is gone for good. While its replicas are unknown, it
  // counts as belonging to the node that created it.
  [[nodiscard]] bool is_lost_without(node_number node, mailbox_id mailbox, group_id in) const {
    const auto* const group = find(in);
    return group == nullptr || group->replicas.empty() ? home_of(mailbox) == node
                                                       : group->is_lost_without(node);
  }
  // The number of voters that may still stop before the cluster metadata loses its majority. It is negative
  // if the majority is already lost.
  [[nodiscard]] int spare_voters() const noexcept {
    int all = 0, running = 0;
    for (const auto& one : members) {
      all += one.votes ? 1 : 0;
      running += one.votes && one.is_running ? 1 : 0;
    }
    return running - (all / 2 + 1);
  }
};

// Whether this node should be given clients and work, and how much work it still has.
struct service_summary {
  bool is_drained = false, has_majority = true;
  bool is_busy = false;  // it sends new clients to a node that has far fewer
  // Groups that it leads, and those no other node could lead.
  std::uint64_t lead_count = 0, heirless_count = 0;
  bool is_catching_up = false;   // its replicas lack entries from before its start
  std::string fenced_because{};  // if not empty, the node serves no client
};

// The names of the nodes that should have each group's replicas. If a list is empty, the cluster decides.
using replica_choices = std::map<group_id, std::vector<std::string>>;

// A forwarded request of a user who authenticated at another node.
struct passed_call {
  std::string user;  // an account name (access/account_name.hpp)
  request asked;
  std::string encoded_identity{};  // or a call token; empty if the rights come from the access registry
};
using passed_handler = std::function<void(passed_call, const responder&)>;

class cluster_view {
public:
  // The timeouts for a node's part of a list, and for a command or for browsing messages.
  static constexpr std::chrono::milliseconds list_time{2000}, order_time{25'000};

  virtual ~cluster_view() = default;

  // These two also work on a standalone node. A drain lasts until the node restarts.
  virtual void drain(bool is_drained) = 0;
  [[nodiscard]] virtual service_summary own_service() const = 0;
  // Returns that field of `own_service` alone, without a pass over the Raft groups.
  [[nodiscard]] virtual std::string fenced_because() const = 0;
  // Returns why this node gets no news of actors, or an empty string.
  [[nodiscard]] virtual std::string cut_off_because() const { return fenced_because(); }

  // Returns false if the node is standalone or still starting. The functions below must not be called then.
  [[nodiscard]] virtual bool is_member() const noexcept = 0;
  [[nodiscard]] virtual node_number self() const noexcept = 0;
  [[nodiscard]] virtual cluster_summary summary() const = 0;
  [[nodiscard]] virtual std::vector<link_summary> own_links() const = 0;
  // Returns nullopt if no node has a durable actor of this name.
  [[nodiscard]] virtual std::optional<node_number> home_of_actor(const std::string& name) const = 0;
  // Returns the cluster's metrics in the Prometheus text format.
  [[nodiscard]] virtual std::string metrics() const = 0;

  // Queries all running nodes. When `done` is called, their reports and queue stats are no older than this
  // call.
  virtual void survey(std::function<void()> done) = 0;
  // Calls `done` after `delay`, or sooner if an HTTP server closes.
  virtual void after(std::chrono::milliseconds delay, std::function<void()> done) = 0;
  // Starts a survey if the last one is a second old. Returns false if the stats are too old to show until it
  // completes.
  virtual bool keep_fresh() = 0;
  // Forwards a request to another node. An error names the node, and says why it did not reply.
  virtual void pass(node_number to, passed_call what, std::chrono::milliseconds within,
                    std::function<void(result<response>)> answer) = 0;
  // Runs the step on node `at`, which may be this one. An error names the node.
  virtual void back_up(node_number at, backup_step step, std::function<void(result<std::string>)> answer) = 0;
  // Adds the clients of the other nodes to this node's.
  virtual void add_clients(std::vector<client_report> own,
                           std::function<void(std::vector<client_report>)> answer) = 0;
  virtual void forget(node_number who, std::function<void(const result<void>&)> done) = 0;
  // Runs `order` on the cluster's thread, and forwards its first response to `answer`.
  virtual void order_recovery(std::function<void(cluster::recovery_commands&, const responder&)> order,
                              responder answer) = 0;
  // `done` is called when the cluster metadata has the plan. The shards are split afterwards.
  virtual void reshard(std::string name, std::uint32_t count,
                       std::function<void(const result<void>&)> done) = 0;
  // Recovers a group of durable actors from this node's replica. The group gets its successor after `done`.
  virtual void recover_actors(group_id group, std::function<void(const result<void>&)> done) = 0;
  // These two block: see `durable_view`, whose work they do at the leaders.
  [[nodiscard]] virtual result<std::vector<std::string>> select_actors(const actor_selection& which) = 0;
  [[nodiscard]] virtual result<std::vector<std::string>> forget_actors(
      const std::vector<std::string>& names) = 0;
  // Transfers the leadership of a group that this node leads. `done` is called when node `to` is the leader.
  virtual void hand_over(group_id group, node_number to, std::function<void(const result<void>&)> done) = 0;
  // Starts rebalancing the groups. `done` is called when the summary shows `is_spreading`.
  virtual void spread(std::function<void(const result<void>&)> done) = 0;
  // `done` is called when the cluster metadata contains the choices. The replicas move afterwards.
  virtual void choose_replicas(replica_choices chosen, std::function<void(const result<void>&)> done) = 0;
};

// Returns the cluster, or null while the node is not a member of one.
[[nodiscard]] inline cluster_view* if_member(cluster_view* cluster) noexcept {
  return cluster != nullptr && cluster->is_member() ? cluster : nullptr;
}

}  // namespace posthorn::http
