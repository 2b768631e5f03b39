// One node's part in a cluster: wires the links, consensus, the cluster metadata and the access to other
// nodes' queues to a broker.
//
//   auto part = cluster_node::prepare(cluster, settings);   // changes `settings`
//   auto running = broker::start(settings);                 // waits until the node is a member
//   ...                                                     // others post their `listen` to the links
//   part->serve(**running);
//   ...
//   (*running)->stop();                                     // stops the links, too
//
// Ownership   shared with the broker. Every listener of the links must outlive the broker's `stop`.
// Threads     any, unless a function says otherwise.
#pragma once

#include "cluster/consensus/schema_group.hpp"
#include "cluster/links/links.hpp"
#include "cluster/settings.hpp"

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>

namespace posthorn {

class broker;
struct broker_settings;

namespace cluster {

class journal_groups;
class recovery_commands;
class remote_actors;
class standby_watch;
class successions;
class node_environment;

class cluster_node {
public:
  // `on_removed` is called on the cluster thread when the node has left the cluster or was removed from it.
  // Only a simulator passes `around`.
  static std::shared_ptr<cluster_node> prepare(cluster_settings cluster, broker_settings& settings,
                                               std::function<void()> on_removed = {},
                                               std::shared_ptr<node_environment> around = {});
  cluster_node() = default;
  virtual ~cluster_node() = default;
  cluster_node(const cluster_node&) = delete;
  cluster_node& operator=(const cluster_node&) = delete;

  // If set, it is called during the broker's start, when the store has been read and the node begins to wait
  // for the others.
  std::function<void()> on_waiting;

  // Lets other nodes use the broker, and returns when the broker has the cluster metadata. If no majority
  // responds within a few seconds, a node that was already a member continues with the metadata in its store.
  void serve(broker& running);
  // Like `serve`, but does not block: `on_ready` is called on the cluster thread.
  virtual void begin_serving(broker& running, std::function<void()> on_ready) = 0;

  // The following may be used once the broker has started.
  [[nodiscard]] virtual links& network() noexcept = 0;
  [[nodiscard]] virtual schema_group& group() noexcept = 0;
  [[nodiscard]] virtual journal_groups& groups() noexcept = 0;
  [[nodiscard]] virtual standby_watch& standbys() noexcept = 0;
  // Calls `journal_groups::vacate` once the node's departure is recorded in the cluster metadata. Call it on
  // the cluster thread.
  virtual void vacate(std::function<void(const result<void>&)> done) = 0;
  [[nodiscard]] virtual recovery_commands& recovery() noexcept = 0;
  // Splits and recovers groups of durable actors.
  [[nodiscard]] virtual successions& successors() noexcept = 0;
  [[nodiscard]] virtual const cluster_settings& settings() const noexcept = 0;
  // Passes the status that each member, including this one, has reported to the groups and the schema. Call
  // it on the cluster thread.
  virtual void set_standings(std::map<node_number, node_standing> all) = 0;
  // Calls `shared_schema::choose_replicas`. Call it on the cluster thread.
  virtual void choose_replicas(std::map<group_id, std::vector<std::string>> chosen,
                               std::function<void(const result<void>&)> done) = 0;
  // Returns how far that member's wall clock is ahead of this node's, or nullopt if that is unknown.
  [[nodiscard]] virtual std::optional<std::chrono::milliseconds> clock_skew_of(node_number member) const = 0;
  // Reloads the certificate files, blocking on the disk. After an error, the current certificates stay in
  // use.
  virtual result<void> reload_certificates() = 0;
  // The index up to which the broker has applied the metadata log.
  [[nodiscard]] virtual std::uint64_t schema_index() const noexcept = 0;
  // The number of messages that wait in this node's outboxes for other nodes.
  [[nodiscard]] virtual std::uint64_t outbox_count() const noexcept = 0;
  // Returns nullopt if the node has no discovery source.
  [[nodiscard]] virtual std::optional<discovery_figures> discovered() const noexcept = 0;
  // While they are held, the outboxes neither send messages nor receive confirms, and this node accepts
  // nothing from the outboxes of other nodes.
  virtual void hold_outboxes(bool is_held) noexcept = 0;
  // Gives a program access to the actors of other nodes. Valid after `serve`.
  [[nodiscard]] virtual remote_actors& actors() noexcept = 0;
};

}  // namespace cluster
}  // namespace posthorn
