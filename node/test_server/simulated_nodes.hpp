// The nodes of the test server: a test node or a test cluster behind one interface. Places count from 0.
//
// Threads   one. The nodes run only inside of these calls.
// Errors    `test_failure`.
#pragma once

#include "durable/testing/test_node.hpp"

namespace posthorn::test_server {

enum class fault : std::uint8_t { crash, stop, start, pause, resume, isolate, heal };

struct running_node {
  node_context& context;
  broker& whole;
  client& calls;
};

class simulated_nodes {
public:
  virtual ~simulated_nodes() = default;

  [[nodiscard]] virtual std::size_t count() const = 0;
  // Virtual time, in milliseconds since 1970.
  [[nodiscard]] virtual std::int64_t now() const = 0;
  [[nodiscard]] virtual std::uint64_t fingerprint() const = 0;
  // Also returns when a node reaches its fault point.
  virtual void run_until(std::chrono::milliseconds limit, const std::function<bool()>& is_done) = 0;

  // Returns nullopt if the node is down, starting or paused.
  [[nodiscard]] virtual std::optional<running_node> node_at(std::size_t place) = 0;
  // Returns the node whose store has all committed turns of the group, or null if there is none now.
  [[nodiscard]] virtual const node_context* leader_of(group_id group) = 0;

  virtual void inject(fault what, std::size_t place) = 0;
  virtual void fail_at(std::string_view point, unsigned on) = 0;
  // Returns true from reaching a fault point until `fault::crash` is injected.
  [[nodiscard]] virtual bool has_failed() const = 0;
};

// A cluster uses only the seed and the log of the settings.
[[nodiscard]] std::unique_ptr<simulated_nodes> start_nodes(int count, const test_settings& settings);

}  // namespace posthorn::test_server
