// Runs the kinds of test nodes and test clusters in C++ workers, in virtual time: tests/README.md.
//
//   simulated_worker::mode workers;
//   posthorn::test_node node;
//   node.add(account);
//
// Each node gets one worker for each service. A kind without a service gets one of its own name.
// With IN_WORKER=1, the whole test program has such a mode.
#pragma once

#include <chrono>
#include <cstddef>
#include <functional>
#include <vector>

namespace posthorn {
struct actor_kind;
namespace workers {
struct item;
}
}  // namespace posthorn

namespace simulated_worker {

class process;

// It applies to the nodes that start while it exists, and must outlive them.
class mode {
public:
  mode();
  ~mode();
  mode(const mode&) = delete;
  mode& operator=(const mode&) = delete;

  // Ends all workers like SIGKILL, and starts them again after this time. A handler must not call it.
  void crash(std::chrono::milliseconds down_for = {}) const;
  // Drains all workers. They stay away until `start_workers`.
  void stop_workers();
  void start_workers();

  // It is asked when a kind is added, and at each start of a node. The other kinds run in the node.
  std::function<bool(const posthorn::actor_kind&)> serves = [](const posthorn::actor_kind&) { return true; };
  // It gets each item that a worker sends, and may change it.
  std::function<void(posthorn::workers::item&)> on_send;
  std::size_t cached_runs_max = 100;
  std::chrono::milliseconds latency_max{0};  // of the items to a worker
  unsigned crashes_left = 0;                 // Workers crash at random, and lose their last results.
  std::size_t task_count = 0;

private:
  friend class process;

  mode* const outer_;
  std::vector<process*> processes_;
  bool is_stopped_ = false;
};

// Lets virtual time pass in a turn, in the call of an activity, or in a local step. Returns false as soon as the task is
// aborted.
bool sleep(std::chrono::milliseconds time);
// The same for code that ignores an abort. Returns false if its worker or its node has ended.
bool sleep_through(std::chrono::milliseconds time);
// A turn calls this to end its worker like SIGKILL.
void kill_worker();

// While it exists, the local steps of runs in a test node may sleep, too, and can time out.
class timed_steps {
public:
  timed_steps();
  ~timed_steps();
  timed_steps(const timed_steps&) = delete;
  timed_steps& operator=(const timed_steps&) = delete;
};

}  // namespace simulated_worker
