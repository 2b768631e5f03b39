// A connection that serves: it registers its release, and passes items between its worker and the hub. It
// publishes nothing itself, so alarms do not block it. A direct connection belongs to another node's worker.
// It registers nothing, and is not listed as a worker.
//
// Threads   its connection's, within an event.
// Limits    Items wait while the socket is congested. Credit limits the tasks among them, and `values_size_max`
//           the answers to reads.
#pragma once

#include "durable/workers/dispatcher/worker_hub.hpp"
#include "gateway/worker/item_output.hpp"
#include "gateway/worker/worker_tree.hpp"

namespace posthorn::worker_gateway {

class serving {
public:
  static constexpr const char* no_direct_reason =
      "this node does not know the worker, or already has its connection";

  serving(gateway::connection& client, item_output& out, worker_tree& tree, workers::worker_info info,
          std::chrono::milliseconds silence_max);

  // Calls `on_attached` before the first task is written, or closes the connection.
  void start(std::function<void(workers::worker_id)> on_attached);
  void receive(std::vector<workers::item> items);
  void write_waiting();
  // Closes the connection if the user may not serve this release, or if it was removed.
  void enforce_rights();
  // Closes the connection if the worker is of more use at another node.
  void on_outage(bool predates_outage);
  [[nodiscard]] bool is_direct() const noexcept { return info_.joins != 0; }
  [[nodiscard]] const std::string& join_key() const noexcept { return info_.join_key; }
  void end(gateway::end_cause cause, const std::string& reason = {});

private:
  class outbox;
  static constexpr std::size_t values_size_max = std::size_t{256} << 20;

  [[nodiscard]] bool is_registered() const;
  void join_tree();
  void count_task(const workers::fields& task, flow_batch& flows);
  // Removes the task's `silenceMax`, unless it lowers the worker's limit.
  void apply_silence_max(workers::item& task);
  void send_heartbeats(std::chrono::milliseconds silence_max);

  gateway::connection& client_;
  item_output& out_;
  worker_tree& tree_;
  node_context& node_;
  const workers::worker_info info_;
  const std::shared_ptr<workers::worker_hub> hub_;
  const std::shared_ptr<outbox> outbox_;
  workers::worker_id id_ = 0;                    // 0 unless it is attached
  std::shared_ptr<worker_tree::entry> in_tree_;  // null unless it is attached
  // The worker closes the connection after this long without a frame. 0: no limit.
  std::chrono::milliseconds worker_silence_max_;
  bool is_draining_ = false;
};

}  // namespace posthorn::worker_gateway
