// Whole nodes in one thread, on virtual time: real brokers and all of cluster/ but its sockets. At each step, the seed chooses
// among the cluster's threads and the actors that have work.
//
// Errors    `run_until` throws once the timeline has a failure.
#pragma once

#include "actors/simulation.hpp"
#include "broker/broker.hpp"
#include "cluster/cluster_node.hpp"
#include "cluster/node_environment.hpp"
#include "cluster/simulator/disk.hpp"
#include "cluster/simulator/network.hpp"

namespace posthorn::cluster::simulated {

class world;

// One run of a node's process. It stays as a record when the process has ended.
class process final : public node_environment {
public:
  process(world& all, std::size_t at);

  const std::size_t place;
  std::unique_ptr<broker> node;  // null: it is no member yet, or has ended
  std::shared_ptr<cluster_node> part;
  node_links* wires = nullptr;
  bool is_ready = false;  // clients may come
  ms actors_stand_until{0};
  // The table of promises speaks of nodes that live and are connected. This one was not, last at that time.
  ms troubled_at{0};
  std::optional<ms> alone_since;  // it runs, and hears no other node

  // False: it has not become a member in a few seconds, and has ended.
  bool start();
  void crash();
  [[nodiscard]] bool runs() const { return wires != nullptr && !wires->is_frozen; }
  [[nodiscard]] bool has_lease(group_id group) const;
  [[nodiscard]] ms next_work_of_actors() const;
  void step_actors();
  void set_clock();
  void set_wall_clock(ms by) { actors_.set_wall_clock(by); }

  result<std::shared_ptr<cluster_directory>> open_directory(const std::filesystem::path&,
                                                            const std::string& name) override;
  result<std::unique_ptr<tcp_links>> open_links(const cluster_settings& settings, node_identity self,
                                                logger) override;
  directory_writer start_writer(std::shared_ptr<cluster_directory>, links&, logger,
                                std::function<void(const std::string&)>) override;
  std::uint64_t draw_seed() override;
  result<void> await(std::future<result<void>> answer) override;
  group_settings limits() override;
  replica_store_limits store_limits() override;

private:
  struct disk_turn {
    directory_write what;
    std::vector<task> answers;
  };
  void sync_later(ms pause);
  void on_line(node_context::severity how, const std::string& line);
  void watch_leads();
  [[nodiscard]] bool stands(caf::resumable* job) const;

  world& all_;
  const ms wall_ahead_;
  simulation actors_;
  caf::scheduler::test_coordinator* scheduler_ = nullptr;
  std::shared_ptr<other_nodes> member_;
  std::shared_ptr<cluster_directory> directory_;
  std::deque<disk_turn> turns_;  // the first is being written
};

class world {
public:
  struct machine {
    std::unique_ptr<disk> drive = std::make_unique<disk>();
    process* running = nullptr;
    bool is_blank = false;  // it was wiped, and some group has not made up for that yet
  };

  static constexpr std::size_t machines_max = 7;

  world(std::uint64_t seed, std::size_t count);
  ~world();
  world(const world&) = delete;
  world& operator=(const world&) = delete;

  timeline time;
  network net;
  std::vector<machine> machines;
  // These hold for the nodes that start from now on.
  std::string defect;
  group_settings limits{.entry_size_max = 8 * 1024};
  replica_store_limits store_limits{};
  std::uint64_t memory_max = 1 << 20, store_size_max = 32 << 20;
  unsigned groups_per_node = 1;
  ms down_after{5000};
  std::function<void(process&)> on_ready, on_ending;
  // Is called for each line that a node logs. May be empty.
  std::function<void(log_severity, const std::string&)> on_line;
  ms disks_troubled_at{-1}, unquiet_at{0};
  // The winners stand here by their lines in the log, which name group and term.
  std::map<std::string, std::size_t> elections;

  // It returns false if the time is over first.
  bool run_until(ms limit, const std::function<bool()>& is_done);
  void run_for(ms span) {
    run_until(span, [] { return false; });
  }
  // This one returns false instead of throwing.
  bool advance(ms limit, const std::function<bool()>& is_done);
  // Runs until a node passes the fault point, and returns its place; nullopt if the time is over first. That node has
  // finished its current step, and nothing else has run since, so the caller can crash any node there.
  std::optional<std::size_t> run_to_point(std::string_view point, ms limit);
  void note_point(std::size_t place, std::string_view point);
  void after(ms delay, task work) { events_.emplace(time.now + delay, std::move(work)); }

  // The others run while it waits to be a member.
  void start(std::size_t place);
  void start_all();
  void crash(std::size_t place);
  void wipe(std::size_t place);
  void freeze(std::size_t place, bool is_frozen);
  void cut(std::size_t from, std::size_t to);
  void isolate(std::size_t place);
  void heal();
  // Ends every fault.
  void mend();

  [[nodiscard]] process& at(std::size_t place) const { return *machines[place].running; }
  // Null: no node has a lease.
  [[nodiscard]] process* leader_of(group_id group) const;
  // Every group that a running node knows has a leader.
  [[nodiscard]] bool has_leaders() const;
  // Every group has a leader and all of its voters, which are members and answer.
  [[nodiscard]] bool is_whole() const;

private:
  bool step(ms end);
  void note_troubles();
  [[nodiscard]] bool is_connected(const process& one) const;
  [[nodiscard]] bool is_isolated(std::size_t place) const;

  std::vector<std::shared_ptr<process>> processes_;
  std::multimap<ms, task> events_;
  std::size_t steps_at_once_ = 0;
  std::string awaited_point_;
  std::optional<std::size_t> point_reached_by_;
};

}  // namespace posthorn::cluster::simulated
