// The untyped part of `test_cluster` (posthorn/test_cluster.hpp): time, faults and programs. Nodes are
// numbered from 1. posthorn/ includes this header, so it must not include CAF.
//
// Ownership   owns the nodes and their temporary directories.
// Threads     one: nodes run only inside of its calls. A handler must not call it.
// Errors      `test_failure`, whose text ends with the seed.
#pragma once

#include "broker/telemetry/problems.hpp"
#include "cluster/simulator/test_outcome.hpp"
#include "durable/testing/test_node.hpp"

#include <chrono>
#include <cstdint>
#include <functional>
#include <future>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn::cluster::simulated {
class world;
}

namespace posthorn {

// The settings of a test cluster.
struct test_cluster_settings {
  int nodes = 3;           // from 1 to 7
  std::uint64_t seed = 1;  // determines the order of all steps, the delays, and the faults of a storm
  bool trace = false;      // prints each fault and the nodes' logs to standard error
};

// Counts the faults of a storm.
struct storm_report {
  unsigned crashes = 0;     // of single nodes
  unsigned partitions = 0;  // including those that cut one direction or one link
  unsigned pauses = 0;      // of whole nodes
  unsigned slow_disks = 0;  // periods in which a node's syncs take up to 310 ms
};

// The parts that a program adds to one node.
struct program_parts {
  std::vector<std::shared_ptr<const actor_kind>> kinds{};  // including activities and workflows
  std::vector<router_definition> routers{};                // added after the kinds
};

class raw_test_cluster {
public:
  // Starts the nodes, and runs them until they have formed a cluster.
  explicit raw_test_cluster(const test_cluster_settings& settings);
  // Prints the seed to standard error if an exception that does not name it ends the test.
  ~raw_test_cluster();
  // Not copyable.
  raw_test_cluster(const raw_test_cluster&) = delete;
  // Not assignable.
  raw_test_cluster& operator=(const raw_test_cluster&) = delete;

  // --- time ---

  // Runs until all sends are decided, all Raft groups have leaders, and no message has moved for half a second;
  // for at most ten seconds. Unlike in a `test_node`, virtual time passes, because links and disks have delays.
  void run();
  // Runs for this long.
  void advance(std::chrono::milliseconds time);
  // Runs until `is_done` returns true; it is called every 10 ms. Returns false if `within` has passed first.
  bool run_until(const std::function<bool()>& is_done,
                 std::chrono::milliseconds within = std::chrono::minutes{1});
  // Virtual time, in milliseconds since 1970. The wall clock of each node is 700 ms ahead of the one before it.
  [[nodiscard]] std::int64_t now() const noexcept;

  // --- faults ---

  // Ends the node like kill -9. It stays down until `restart` or `repair`. Does nothing if it is down.
  void crash(int node);
  // Starts the node, and runs until it has added its kinds; for at most ten seconds. If the node is running,
  // it first hands over its leaderships and stops.
  void restart(int node);
  // Stops the node like SIGSTOP. Does nothing if it is down.
  void pause(int node);
  // Ends a pause.
  void resume(int node);
  // Cuts all links between the two sides. Earlier cuts stay, and a node on neither side still reaches both.
  void partition(const std::vector<int>& side, const std::vector<int>& other_side);
  // Restores all links.
  void heal();
  // Ends all faults, and runs until all nodes and replicas work again.
  void repair();
  // Runs for this long with random crashes, partitions, pauses and slow disks. Calls `now_and_then` at random
  // times, with pauses of `interval` on average; it may use the cluster, and an exception from it ends the
  // storm. Afterwards repairs everything, and runs until the cluster is at rest and all outcomes are decided,
  // for at most 30 seconds.
  storm_report storm(std::chrono::milliseconds time, const std::function<void()>& now_and_then = {},
                     std::chrono::milliseconds interval = std::chrono::milliseconds{200});
  // Returns true if the node has added its kinds, and is neither down nor paused.
  [[nodiscard]] bool is_up(int node) const;

  // --- queues and exchanges ---

  // Declares a durable exchange. This call and the next three run the cluster until they are done.
  void declare_exchange(std::string_view name, exchange_type type, const field_table& arguments = {});
  // Declares a durable queue. Only a queue with `.quorum = true` is available while its node is down.
  void declare_queue(std::string_view name, const mailbox_rules& rules = {});
  // Binds `to`, a queue or a durable actor ("kind/id"), to an exchange.
  void bind(std::string_view to, std::string_view exchange, std::string_view routing_key = "",
            const field_table& arguments = {});
  // Gets and acknowledges one message of a queue. Returns null if the queue is empty.
  [[nodiscard]] envelope_ptr take(std::string_view queue);
  // Like `node::control`, through any node. It runs the cluster until the call has ended.
  [[nodiscard]] result<std::string> control(std::string_view operation, std::string_view arguments);

  // --- checks ---

  // Returns true if a state has been committed for the actor. Waits for a leader as `state` does.
  [[nodiscard]] bool has_state(std::string_view name) { return !stored(name).empty(); }
  // Lists the problems of all running nodes, such as failing turns and dead letters.
  [[nodiscard]] std::vector<problem> problems() const;
  // Throws a `test_failure` with `what` and the seed, unless `holds` is true.
  void check(bool holds, std::string_view what) const;
  // The seed of the settings.
  [[nodiscard]] std::uint64_t seed() const noexcept;
  // A hash of all steps so far. The same build, seed and calls give the same number.
  [[nodiscard]] std::uint64_t fingerprint() const noexcept;

protected:
  // Is called for each start of a node, with the node's number.
  using raw_program = std::function<program_parts(int node)>;

  // Adds a program to all nodes, now and after each restart.
  void add_raw(const raw_program& program);
  // Restarts a node with this program instead of all that it had.
  void upgrade_raw(int node, const raw_program& program);
  // Throws unless the cluster has this node.
  void check_node(int node) const;
  // Sends through the node `via`; if that is 0, the seed chooses one that is up.
  [[nodiscard]] test_outcome send_raw(int via, std::string_view exchange, std::string_view to,
                                      const typed_message& message);
  // The same for a request, whose reply must have the type `reply_type`.
  [[nodiscard]] test_outcome ask_raw(int via, std::string_view to, const typed_message& message,
                                     std::chrono::milliseconds within, std::string reply_type,
                                     std::string reply_name);
  // Makes a request with the client of a node, and runs until it has ended. Its deadline is `within`.
  [[nodiscard]] result<envelope_ptr> send_and_wait(
      const std::function<std::future<result<envelope_ptr>>(posthorn::client&)>& request,
      std::chrono::milliseconds within);
  // Runs until the outcome is decided or overdue.
  void wait_raw(const test_outcome& outcome);
  // Returns the committed state of an actor, which is empty if it has none.
  [[nodiscard]] std::vector<std::byte> stored(std::string_view name);
  // The simulated machines, for Posthorn's own tests.
  [[nodiscard]] cluster::simulated::world& machines() noexcept;

private:
  class impl;
  std::unique_ptr<impl> impl_;
};

}  // namespace posthorn
