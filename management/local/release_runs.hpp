// Counts the open runs that this node leads by their release. No index has the release, so it reads their records.
//
// Threads   background jobs, which take turns.
#pragma once

#include "broker/node_context.hpp"
#include "management/views/service_view.hpp"

#include <chrono>
#include <cstddef>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

namespace posthorn {

class release_runs {
public:
  using clock = std::chrono::steady_clock;

  // Counts until `deadline`, and the next call continues there. Returns the last complete count, if there is one.
  [[nodiscard]] std::optional<http::open_runs_count> count(const node_context& node, const std::string& kind,
                                                           clock::time_point deadline);

private:
  struct scan {
    clock::time_point begun = clock::now();
    clock::duration work{};
    std::size_t state_index = 0;
    std::string after{};
    std::map<std::string, std::uint64_t> by_release{};
  };
  struct workflow_scans {
    std::vector<group_id> led{};
    std::optional<scan> running{}, complete{};
  };

  [[nodiscard]] static result<void> advance(const node_context& node, const std::string& kind,
                                            const std::vector<group_id>& led, clock::time_point deadline,
                                            scan& one);

  std::mutex mutex_;  // guards what follows
  std::map<std::string, workflow_scans> by_kind_;
};

}  // namespace posthorn
