// Runs the programs of the configuration file and of `posthorn workers run` below /processes in the node's
// tree (docs/operating/workers.md). The management API is in a lower layer, and cannot reach this
// class.
//
// Owns      one thread, which starts with the first program.
// Threads   `open` and `stop` are called by one thread, the others by any. It must outlive the broker's actors.
#pragma once

#include "base/result.hpp"
#include "node/config/log.hpp"
#include "node/config/settings.hpp"

#include <chrono>
#include <memory>
#include <string>
#include <vector>

namespace posthorn {

class broker;

class worker_processes {
public:
  explicit worker_processes(node_log& log);
  ~worker_processes();
  worker_processes(const worker_processes&) = delete;
  worker_processes& operator=(const worker_processes&) = delete;

  // `url` is the address for workers, or the reason why this node accepts none.
  void open(broker& node, result<std::string> url);
  // Starts the new programs, drains the missing ones, and replaces those that have changed.
  void configure(std::vector<process_setting> wanted);
  // Takes over the connection of a `posthorn workers run`.
  void serve_command(int descriptor);

  // Returns an upper bound for the time that the processes may take to drain.
  [[nodiscard]] std::chrono::milliseconds stop_timeout() const noexcept;
  // Drains all processes, and returns when they have ended. The broker must still run.
  void stop();

private:
  class state;
  std::unique_ptr<state> state_;
};

}  // namespace posthorn
