// All state of a node's worker hub. Call any of its parts, then `settle`, and apply the effects in `out`.
//
// Threads   a plain value.
#pragma once

#include "durable/workers/dispatcher/dispatcher.hpp"
#include "durable/workers/dispatcher/worker_pool.hpp"

namespace posthorn::workers {

class hub_state {
public:
  explicit hub_state(node_number self) : out{.self = self} {}
  hub_state(const hub_state&) = delete;
  hub_state& operator=(const hub_state&) = delete;

  void set_services(const service_map& stored);
  // One side alone may see a link go down and up. Its `reset` then makes the other side start anew, too.
  void on_peer_up(node_number peer);
  void on_peer_down(node_number peer);
  void on_links_ended();
  void on_peer_message(node_number from, hub_message message);
  // Returns the id of the worker, or 0 if it is unknown, or already has a connection to this node.
  [[nodiscard]] worker_id attach_direct(worker_info info, std::shared_ptr<worker_connection> connection);
  [[nodiscard]] bool has_peer(node_number node) const { return peers_.contains(node); }
  // See `worker_hub::sees_all_workers`.
  void on_time(bool sees_all_workers = true);
  [[nodiscard]] std::int64_t next_due() const;
  // Passes messages between the parts until none is left.
  void settle();

private:
  void deliver(node_number from, hub_message message);
  void deliver_own_messages();
  void forget(node_number peer);

  std::set<node_number> peers_;
  std::set<node_number> contacted_;  // Only these need a `reset`, so a cluster without workers sends nothing.

public:
  hub_effects out;
  release_table releases{out};
  worker_pool pool{out, peers_};
  dispatcher tasks{out, releases, pool};
};

}  // namespace posthorn::workers
