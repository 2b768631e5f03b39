// Replicates those durable classic queues of this node that still have one replica, although no policy asks for
// that: queues from before an upgrade, or from when the cluster was smaller. It takes them in rounds, one at a time:
//
//   measuring  until every other node that keeps queues has said how much room it has
//   pausing    for a moment, in which each chosen queue stops delivering if it has no unacked delivery
//   proposing  until the cluster metadata has given the paused queues to new groups (adoptions.hpp does the rest)
//   copying    until these groups have all their replicas
//
// A paused queue delivers nothing until its group does, so no message is delivered twice. The problem
// `unreplicated` lists the queues that wait.
//
// Threads   the cluster's.
// Limits    A group adopts only when it is founded, and never ends. So rounds that are not full get rarer.
#pragma once

#include "broker/queues/queue_port.hpp"
#include "cluster/groups/journal_groups.hpp"
#include "cluster/schema/shared_schema.hpp"

#include <chrono>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <vector>

namespace posthorn::cluster {

class conversions {
public:
  struct parts {
    node_context& node;
    links& network;
    shared_schema& schema;
    const schema_group& group;
    journal_groups& groups;
  };
  explicit conversions(parts with) : with_{with} {}
  conversions(const conversions&) = delete;
  conversions& operator=(const conversions&) = delete;

  // Call it when the broker is running.
  void serve(broker& running);
  // Call it once a second.
  void on_tick();
  // Call it after the cluster thread has stopped.
  void detach() { round_.reset(); }

private:
  using port_list = std::vector<std::shared_ptr<queue_port>>;
  enum class phase : std::uint8_t { measuring, pausing, proposing, copying };
  struct round {
    phase at = phase::measuring;
    std::chrono::milliseconds since{0};  // when the pausing began
    std::size_t awaited_count = 0;       // answers of other nodes, or of the cluster metadata
    std::uint64_t room = UINT64_MAX;     // the least that another node has; 0 if one has not answered
    std::string tightest{};              // the name of that node
    port_list ports{};
    bool is_full = false;  // it has left idle queues to the next round
    std::set<group_id> groups{};
  };

  [[nodiscard]] port_list find_waiting() const;
  [[nodiscard]] std::vector<member> other_keepers() const;
  void list_problem(const port_list& waiting);
  void measure(const port_list& waiting);
  void go_on();
  void pause();
  void end_pausing();
  void propose();
  void on_decided();
  [[nodiscard]] bool are_copies_complete() const;

  parts with_;
  broker* broker_ = nullptr;
  std::optional<round> round_;
  std::string obstacle_;  // why the latest round has left queues out
  mailbox_id last_asked_{};
  std::optional<std::chrono::milliseconds> waiting_since_;
  std::chrono::milliseconds rest_{0}, next_round_at_{0};
};

}  // namespace posthorn::cluster
