// All that the broker knows of durable actors. durable/actor_registry.hpp implements it, and describes the details.
//
// Threads   any.
#pragma once

#include "access/access_registry.hpp"
#include "broker/interfaces/actor_names.hpp"
#include "mailbox/routing/topology.hpp"

#include <filesystem>
#include <functional>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn {

class metrics_text;
class supervisor;
struct kind_meter;
struct node_context;
struct problem;
struct queue_port;
struct recovered_store;

// The messages of the actors that sleep although they have some.
struct sleeping_messages {
  std::uint64_t ready = 0, delayed = 0;
  std::int64_t head_since = 0;  // when the oldest ready one arrived; 0 if there is none
};

class actor_directory {
public:
  using ports = std::vector<std::shared_ptr<queue_port>>;

  actor_directory() = default;
  virtual ~actor_directory() = default;
  actor_directory(const actor_directory&) = delete;
  actor_directory& operator=(const actor_directory&) = delete;

  // Routing. A pointer is null if the name leads nowhere. `find`, `port_for` and the routes wake actors.
  [[nodiscard]] virtual bool knows(std::string_view name) const = 0;
  [[nodiscard]] virtual bool has_kind(std::string_view kind) const = 0;
  [[nodiscard]] virtual std::shared_ptr<queue_port> find(std::string_view name) = 0;
  // Returns the actor's own port if this node leads its Raft group.
  [[nodiscard]] virtual std::shared_ptr<queue_port> find_led(std::string_view name) = 0;
  [[nodiscard]] virtual queue_ptr definition_of(std::string_view name) = 0;
  [[nodiscard]] virtual std::shared_ptr<queue_port> port_for(const queue_definition& queue) = 0;
  [[nodiscard]] virtual ports route(const topology& where, const envelope& message, const passage& with) = 0;
  // Returns the choice of the router that the routing key names.
  [[nodiscard]] virtual ports route_by_router(const envelope& message) = 0;

  // Monitoring.
  [[nodiscard]] virtual std::shared_ptr<queue_port> find_awake(std::string_view name) const = 0;
  virtual void each_awake(
      const std::function<void(const std::string& name, const queue_port& port)>& visit) const = 0;
  [[nodiscard]] virtual sleeping_messages messages_asleep() const = 0;
  virtual void each_meter(
      const std::function<void(const std::string& kind, kind_meter& meter)>& visit) const = 0;
  [[nodiscard]] virtual ports dead_letter_queues() const = 0;
  virtual void add_metrics(metrics_text& out) const = 0;
  virtual void find_problems(std::vector<problem>& out) const = 0;

  // The supervisor of all kinds, and that of the mailboxes of clients.
  [[nodiscard]] virtual const std::shared_ptr<supervisor>& tree() const noexcept = 0;
  [[nodiscard]] virtual const std::shared_ptr<supervisor>& clients() const noexcept = 0;
  // Adds the kinds that the catalog stores, and follows their changes. Call it after the tree has started.
  virtual void start() = 0;
  // While memory is low, fewer actors stay awake.
  virtual void on_memory_low(bool is_low) = 0;
  // Stops the threads of activities. Call it after the tree has stopped.
  virtual void stop_threads() = 0;

  static std::string path_of(std::string_view name) { return std::string{actor_path_prefix}.append(name); }
  static std::string_view name_of(std::string_view path) { return path.substr(actor_path_prefix.size()); }
};

// durable/ defines the following functions. They are needed before the directory exists.

// Sets `node.durable` and `node.actors`. `memory_max` is the budget in bytes for the actors that are awake.
void open_actor_directory(node_context& node, const recovered_store& recovered,
                          const std::filesystem::path& data_directory, std::uint64_t memory_max);

// Makes a formerly standalone node the owner of the kinds that have actors or manifests in its store.
result<void> claim_stored_kinds(const node_context& node, access_registry& access,
                                access_registry::touched& touched);

// See `service_host::check_definition`.
result<boost::json::object> check_builtin_definition(std::string_view kind, std::string_view name,
                                                     const boost::json::object& given,
                                                     const boost::json::object* present);

// An actor's mailbox as an exchange is bound to it. Its port leads to the actor whether it sleeps or not.
[[nodiscard]] queue_ptr actor_definition(node_context& node, mailbox_id id, std::string name);
// The same with an id that follows from the name, and so outlasts a forgotten actor and holds on every node.
[[nodiscard]] queue_ptr actor_definition(node_context& node, std::string name);

}  // namespace posthorn
