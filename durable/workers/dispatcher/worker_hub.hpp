// Connects the tasks of this node's actors with the workers of the whole cluster. `worker_hub_of` returns it.
//
// Threads   any.
#pragma once

#include <array>

#include "base/result.hpp"
#include "durable/workers/dispatcher/task_router.hpp"

namespace posthorn {
class gateway_links;
class metrics_text;
struct node_context;
struct problem;
struct service_manifest;
}  // namespace posthorn

namespace posthorn::workers {

struct credit_limit {
  std::size_t tasks = 1, bytes = 0;
};
using worker_credit = std::array<credit_limit, 3>;  // by `lane`, for each kind

// Reads the field "credit" of a `hello` or `credit` item. Throws `invalid_item`.
[[nodiscard]] worker_credit credit_in(const item& from);

struct worker_info {
  std::shared_ptr<const service_manifest> manifest{};
  std::string name{}, sdk{}, user{}, address{};
  worker_credit credit{};
  // When its process started, by the node's clock for durations; 0 if unknown.
  std::int64_t started_at = 0;
  // A secret with which the process may open direct connections to other nodes. It is empty if it may not.
  std::string join_key{};
  // A direct connection has the id of its worker here, and no credit of its own.
  worker_id joins = 0;

  [[nodiscard]] const std::string& display_name() const noexcept { return name.empty() ? address : name; }
};

struct worker_report {
  worker_id id = 0;
  worker_info info{};
  std::int64_t connected_at = 0;
  bool is_draining = false;
  std::array<std::size_t, 3> open{};  // tasks, by `lane`
  std::uint64_t ended = 0;
  std::int64_t active_at = 0;  // when it connected or last had a task, by the node's clock for durations
  std::int64_t idle_for = 0;   // milliseconds since then; 0 while it has a task
};

struct backlog_report {
  std::string service{}, release{};
  std::size_t tasks = 0;  // they wait for a worker or for credit
};

// The connection of a worker. Its functions are called like those of `task_owner`.
class worker_connection {
public:
  virtual ~worker_connection() = default;
  [[nodiscard]] virtual bool push(item next) = 0;
  virtual void wake() = 0;
};

class worker_hub : public task_router {
public:
  // Returns the manifest of another node's worker, or null unless this is its key.
  [[nodiscard]] virtual std::shared_ptr<const service_manifest> manifest_to_join(
      worker_id worker, std::string_view key) const = 0;
  // The manifest must be registered. Returns 0 if the node is stopping, or cannot take this direct connection.
  [[nodiscard]] virtual worker_id attach(worker_info info, std::shared_ptr<worker_connection> connection) = 0;
  // Takes the items of a frame: result, miss, end, read, credit and drain. After an error, the connection has to close.
  [[nodiscard]] virtual result<void> receive(worker_id from, std::vector<item> items) = 0;
  // Its open tasks are `lost` if the worker is to blame and was not draining. Otherwise they are `interrupted`.
  virtual void detach(worker_id worker, bool is_to_blame) = 0;

  // The stored services of the access registry have changed, and the kinds are built.
  virtual void on_services_changed() = 0;
  // Null ends the relay between nodes.
  virtual void set_links(gateway_links* links) = 0;
  // Turns and queries then have no timeout, so that a debugger can stop a worker.
  virtual void lift_timeouts() = 0;

  // These two cover this node alone.
  [[nodiscard]] virtual std::vector<worker_report> workers() const = 0;
  [[nodiscard]] virtual std::vector<backlog_report> backlog() const = 0;
  // Returns true if the release has a worker on some node. An empty name stands for all releases.
  [[nodiscard]] virtual bool has_workers(std::string_view service, std::string_view release) const = 0;
  // Returns false if this node has no link to a member that may be running.
  [[nodiscard]] virtual bool sees_all_workers() const = 0;
  virtual void add_metrics(metrics_text& out) const = 0;
  virtual void find_problems(std::vector<problem>& out) const = 0;
  // Is called when the node stops. Later calls of the other functions do nothing.
  virtual void stop() = 0;
};

[[nodiscard]] std::shared_ptr<worker_hub> make_worker_hub(node_context& node);

}  // namespace posthorn::workers
