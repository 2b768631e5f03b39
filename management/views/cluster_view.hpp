// The cluster, as the management API of one of its nodes shows and asks it.
//
// Threads   plain values; the interface is called on any thread and never waits. Answers come once, on a thread that has
//           other work, or not at all if the node stops.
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
};

// A virtual host, and a name in it.
using scoped_name = std::pair<std::string, std::string>;

// A node tells this about itself in a survey.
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
  std::int64_t down_since = 0;                    // milliseconds since 1970; 0: it runs, or nobody saw it go
  std::vector<std::string> alarms{};              // "memory", "disk"
  std::shared_ptr<const member_report> report{};  // null: it has not answered the last survey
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
  // Nobody asks these or counts on them, so a standby is among `members` only in its own summary.
  std::vector<member_summary> standbys{};
  bool is_spreading = false;  // leads or replicas may yet move

  // Null: no member has this name.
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
  // A mailbox is lost when that node is gone for good. As long as nobody has told of its replicas, it counts as its founder's.
  [[nodiscard]] bool is_lost_without(node_number node, mailbox_id mailbox, group_id in) const {
    const auto* const group = find(in);
    return group == nullptr || group->replicas.empty() ? home_of(mailbox) == node
                                                       : group->is_lost_without(node);
  }
  // So many more voters may stop before the schema cannot change any more; below 0, it cannot now.
  [[nodiscard]] int spare_voters() const noexcept {
    int all = 0, running = 0;
    for (const auto& one : members) {
      all += one.votes ? 1 : 0;
      running += one.votes && one.is_running ? 1 : 0;
    }
    return running - (all / 2 + 1);
  }
};

// Says whether this node should be given clients and work, and how much of it is left.
struct service_summary {
  bool is_drained = false, has_majority = true;
  bool is_busy = false;                              // it sends new clients to a node that has far fewer
  std::uint64_t lead_count = 0, heirless_count = 0;  // no other node could take so many of its leads
  bool is_catching_up = false;                       // its replicas lack entries from before its start
  std::string fenced_because{};                      // unless this is empty, the node serves no client
};

// Has the names of the nodes that are to have each group's replicas. With none, the cluster decides.
using replica_choices = std::map<group_id, std::vector<std::string>>;

// A call of a user who has logged in at another node.
struct passed_call {
  std::string user;
  request asked;
};
using passed_handler = std::function<void(passed_call, const responder&)>;

class cluster_view {
public:
  // A node has so long for its part of a list, and so long for an order or a look at messages.
  static constexpr std::chrono::milliseconds list_time{2000}, order_time{25'000};

  virtual ~cluster_view() = default;

  // These two also work on a node alone. A drain lasts until the node starts anew.
  virtual void drain(bool is_drained) = 0;
  [[nodiscard]] virtual service_summary own_service() const = 0;

  // False: the node is alone, or still starts. Nothing below is called then.
  [[nodiscard]] virtual bool is_member() const noexcept = 0;
  [[nodiscard]] virtual node_number self() const noexcept = 0;
  [[nodiscard]] virtual cluster_summary summary() const = 0;
  [[nodiscard]] virtual std::vector<link_summary> own_links() const = 0;
  // Nothing: no node has a durable actor of this name.
  [[nodiscard]] virtual std::optional<node_number> home_of_actor(const std::string& name) const = 0;
  // Gives its metrics in the text format of Prometheus.
  [[nodiscard]] virtual std::string metrics() const = 0;

  // Asks all running nodes. When `done` is called, their reports and the figures of their queues are no older than this call.
  virtual void survey(std::function<void()> done) = 0;
  // Calls `done` when the time is over, or sooner if a door closes.
  virtual void after(std::chrono::milliseconds delay, std::function<void()> done) = 0;
  // Starts a survey if the last one is a second old. False: the figures are too old to be shown until it is over.
  virtual bool keep_fresh() = 0;
  // An error names the node, and says why it has not answered.
  virtual void pass(node_number to, passed_call what, std::chrono::milliseconds within,
                    std::function<void(result<response>)> answer) = 0;
  // That node, which may be this one, does the step. An error names it.
  virtual void back_up(node_number at, backup_step step, std::function<void(result<std::string>)> answer) = 0;
  // Adds the clients of the other nodes to this node's.
  virtual void add_clients(std::vector<client_report> own,
                           std::function<void(std::vector<client_report>)> answer) = 0;
  virtual void forget(node_number who, std::function<void(const result<void>&)> done) = 0;
  // Runs `order` on the cluster's thread. The first answer that it gives goes on to `answer`.
  virtual void order_recovery(std::function<void(cluster::recovery_commands&, const responder&)> order,
                              responder answer) = 0;
  // This node leads the group. `done` is called when the other one does.
  virtual void hand_over(group_id group, node_number to, std::function<void(const result<void>&)> done) = 0;
  // `done` is called when the summary says that the groups are being spread.
  virtual void spread(std::function<void(const result<void>&)> done) = 0;
  // `done` is called when the schema has the choices. The replicas follow.
  virtual void choose_replicas(replica_choices chosen, std::function<void(const result<void>&)> done) = 0;
};

// Gives the cluster, or null while the node belongs to none.
[[nodiscard]] inline cluster_view* if_member(cluster_view* cluster) noexcept {
  return cluster != nullptr && cluster->is_member() ? cluster : nullptr;
}

}  // namespace posthorn::http
