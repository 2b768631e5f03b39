// One node's part in a cluster: puts links, consensus, the schema and the ways to other nodes' queues together, around a broker.
//
//   auto part = cluster_node::prepare(cluster, settings);   // changes `settings`
//   auto running = broker::start(settings);                 // waits until the node is a member
//   ...                                                     // others post their `listen` to the links
//   part->serve(**running);
//   ...
//   (*running)->stop();                                     // stops the links, too
//
// Ownership   shared with the broker. Whoever listens to the links outlives the broker's `stop`.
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
class node_environment;

class cluster_node {
public:
  // `on_removed` is called on the cluster's thread when the node has left or was forgotten. Only a simulator
  // gives `around`.
  static std::shared_ptr<cluster_node> prepare(cluster_settings cluster, broker_settings& settings,
                                               std::function<void()> on_removed = {},
                                               std::shared_ptr<node_environment> around = {});
  cluster_node() = default;
  virtual ~cluster_node() = default;
  cluster_node(const cluster_node&) = delete;
  cluster_node& operator=(const cluster_node&) = delete;

  // If set, it is called within the broker's start, when the store is read and the node begins to wait for the others.
  std::function<void()> on_waiting;

  // Other nodes may use the broker from now on. Returns when it has the cluster's schema. A node that was a member before goes
  // on with what its store has if no majority answers in a few seconds.
  void serve(broker& running);
  // Does the same without waiting: `on_ready` is called on the cluster's thread.
  virtual void begin_serving(broker& running, std::function<void()> on_ready) = 0;

  // The following may be used once the broker has started.
  [[nodiscard]] virtual links& network() noexcept = 0;
  [[nodiscard]] virtual schema_group& group() noexcept = 0;
  [[nodiscard]] virtual journal_groups& groups() noexcept = 0;
  [[nodiscard]] virtual standby_watch& standbys() noexcept = 0;
  // Does `journal_groups::vacate` once the schema knows of it. On the cluster's thread.
  virtual void vacate(std::function<void(const result<void>&)> done) = 0;
  [[nodiscard]] virtual recovery_commands& recovery() noexcept = 0;
  [[nodiscard]] virtual const cluster_settings& settings() const noexcept = 0;
  // Tells groups and schema what the members, this one included, have said of themselves. On the cluster's thread.
  virtual void set_standings(std::map<node_number, node_standing> all) = 0;
  // Does `shared_schema::choose_replicas`. On the cluster's thread.
  virtual void choose_replicas(std::map<group_id, std::vector<std::string>> chosen,
                               std::function<void(const result<void>&)> done) = 0;
  // Returns how far that member's wall clock is ahead of this node's, or nullopt if that is unknown.
  [[nodiscard]] virtual std::optional<std::chrono::milliseconds> clock_skew_of(node_number member) const = 0;
  // Reads the certificate files again and waits for the disk. After an error, the certificates in use stay.
  virtual result<void> reload_certificates() = 0;
  // The broker has followed the schema's log up to here.
  [[nodiscard]] virtual std::uint64_t schema_index() const noexcept = 0;
  // So many messages wait in this node's outboxes for other nodes.
  [[nodiscard]] virtual std::uint64_t outbox_count() const noexcept = 0;
  // Nothing: the node has no source of discovery.
  [[nodiscard]] virtual std::optional<discovery_figures> discovered() const noexcept = 0;
  // While they are held, they neither send nor hear that anything has arrived, and this node takes nothing from those of others.
  virtual void hold_outboxes(bool is_held) noexcept = 0;
  // A program reaches the actors of other nodes by this, after `serve`.
  [[nodiscard]] virtual remote_actors& actors() noexcept = 0;
};

}  // namespace cluster
}  // namespace posthorn
