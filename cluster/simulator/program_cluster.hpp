// A simulated world whose nodes run a user's programs. All waiting goes through `run_until`, so that the faults
// of a storm go on while a test waits for a reply.
//
// Errors   `test_failure`, whose text ends with the seed.
#pragma once

#include "cluster/simulator/fault_schedule.hpp"
#include "cluster/simulator/hosted_program.hpp"

namespace posthorn::cluster::simulated {

class program_cluster {
public:
  using program = std::function<program_parts(int node)>;

  // Forms the cluster.
  explicit program_cluster(const test_cluster_settings& settings);
  ~program_cluster();
  program_cluster(const program_cluster&) = delete;
  program_cluster& operator=(const program_cluster&) = delete;

  world all;
  const std::uint64_t seed;
  const std::string replay;              // ends the text of each failure
  std::optional<fault_schedule> faults;  // during a storm

  [[noreturn]] void fail(const std::string& what) const;
  // Calls `work`, and adds the seed to the text of its exception.
  void naming_seed(const std::function<void()>& work) const;

  // Calls `is_done` after each step, so it must be fast and must not use the cluster.
  bool run_until(ms limit, const std::function<bool()>& is_done);
  void run_for(ms span);
  // Calls `is_done` every few milliseconds, outside of the world's steps.
  bool poll_until(ms limit, const std::function<bool()>& is_done);

  void add(const program& more);
  // Starts the node, unless it runs.
  void start(std::size_t place);
  // Runs until the node has handed over its leaderships; for at most a second.
  void hand_over(std::size_t place);
  // With `instead`, the node's programs are replaced.
  void restart(std::size_t place, const program& instead = {});
  void repair();

  // Throws unless there is such a node.
  [[nodiscard]] std::size_t place_of(int node) const;
  [[nodiscard]] bool is_up(std::size_t place) const;
  // Returns the client of a node that has added its kinds, even if it is paused; otherwise null.
  [[nodiscard]] client* client_at(std::size_t place) const;

private:
  struct node_slot {
    std::vector<program> programs;
    program_parts for_next_start;
    std::unique_ptr<hosted_program> host;  // null until the process is ready
  };

  [[nodiscard]] program_parts parts_of(const std::vector<program>& programs, std::size_t place) const;
  void throw_failures();
  [[nodiscard]] bool is_healthy() const;
  void crash_all();

  std::vector<node_slot> nodes_;  // by place
  const int exceptions_at_start_ = std::uncaught_exceptions();
  mutable bool has_named_seed_ = false;  // by a failure since the world last ran
  bool is_stepping_ = false;
};

}  // namespace posthorn::cluster::simulated
