// The main function of a service. The program is a whole node, with the flags, configuration, protocols, cluster,
// signals and exit codes of `posthornd`. With `--worker URL`, it is a worker instead. See docs/services/cpp.md.
//
//   int main(int argc, char** argv) {
//     return posthorn::run(argc, argv, posthorn::service("shop").with(stock(), orders()));
//   }
//
// Threads   call it once in a process. It handles SIGTERM, SIGINT and SIGHUP.
// Restarts  a node that joins or leaves a cluster, or starts after `stop_app`, executes the program again in the same
//           process. `run` does not return then, and `main` starts anew.
#pragma once

#include "posthorn/standard.hpp"

#include "base/result.hpp"
#include "posthorn/app_setting.hpp"
#include "posthorn/service.hpp"

#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <vector>

namespace posthorn {

// A program that uses it in `on_start` includes posthorn/node.hpp.
class node;

// The ports on which a node listens. The system chooses them if the settings say 0.
struct node_ports {
  std::uint16_t amqp = 0;  // It also serves workers.
  std::uint16_t http = 0;  // for the API and the dashboard
};

// These options add settings and hooks to a service.
struct run_options {
  // `--version` prints it before the version of Posthorn.
  std::string version{};
  // The program's own settings.
  std::vector<app_setting> settings{};
  // Other defaults for the settings of the node or the worker, such as {"kafka.listen", "*:9092"}.
  std::map<std::string, std::string> defaults{};
  // Runs on a node after the service is added, and before clients are accepted. It may declare queues, add routers and
  // further kinds, and start consumers or threads. An error or an exception ends the program, but a member of a cluster
  // calls it again after `overloaded` or `unreachable`, and while another member is down.
  // A worker has no node, and does not call it.
  std::function<result<void>(node&)> on_start{};
  // Runs when the node accepts clients, and must return soon. An exception is logged. A worker does not call it.
  std::function<void(node_ports)> on_ready{};
  // Runs once before the node stops or restarts, also after a failed `on_start`. It must end all use of the node, within
  // about 3 seconds. A worker does not call it.
  std::function<void()> on_stop{};
};

// Runs the service until a signal stops it, and returns the exit code for `main`.
[[nodiscard]] int run(int argc, const char* const* argv, const service& all, const run_options& options = {});

// The same for a service that depends on the program's settings: `make_service` is called after they are read. Its error
// or exception counts as an invalid configuration.
[[nodiscard]] int run(int argc, const char* const* argv, const std::function<result<service>()>& make_service,
                      const run_options& options = {});

}  // namespace posthorn
