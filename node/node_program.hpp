// The code that a program adds to posthornd. posthorn/run.cpp implements it for a service.
//
// Threads   each function is called on the thread that has called `run_program`.
#pragma once

#include "base/result.hpp"
#include "node/config/settings.hpp"

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

namespace posthorn {

class broker;
struct worker_settings;
namespace cluster {
class cluster_node;
}

// The parts of a running node. A program may use them until its `stop` returns.
struct node_handles {
  broker& running;
  std::shared_ptr<cluster::cluster_node> part;  // null on a standalone node
  std::function<void()> ask_to_exit;            // It may be called on any thread, and does not wait.
};

struct node_program {
  program_description description{};
  // Runs before the node accepts clients. A member of a cluster calls it again after `overloaded` or `unreachable`.
  std::function<result<void>(const node_handles&)> start = [](const node_handles&) { return result<void>{}; };
  // Runs when the node accepts clients. It gets the ports of AMQP and HTTP.
  std::function<void(std::uint16_t, std::uint16_t)> ready = [](std::uint16_t, std::uint16_t) {};
  // Runs once before the node stops, if `start` was called.
  std::function<void()> stop = [] {};

  // A program with a service also has the following. `prepare` runs before all other functions.
  std::function<result<void>(const settings&)> prepare{};
  std::function<result<void>(const worker_settings&)> serve{};  // --worker
  std::function<bool(const std::string& source)> check{};       // --check; returns true if all runs pass
};

}  // namespace posthorn
