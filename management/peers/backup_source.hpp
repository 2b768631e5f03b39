// Runs this node's steps of a cluster backup (management/views/backup_step.hpp): pauses its outboxes, keeps a
// snapshot of its store, and reads pieces from the snapshot.
//
// Ownership   it must be destroyed before the broker stops, because a snapshot is a transaction of the store.
// Threads     its own, which waits for the disk. `on` is called from any other, and replies on that own
//             thread.
// Limits      it keeps up to `backups_max` backups; a new one evicts the one that has been idle longest. An
//             idle backup ends after a minute, because its snapshot keeps the store from reusing freed pages.
#pragma once

#include "cluster/cluster_node.hpp"
#include "management/peers/peer_executor.hpp"
#include "management/views/backup_step.hpp"

#include <chrono>
#include <functional>
#include <map>
#include <memory>
#include <string>

namespace posthorn {
struct node_context;
struct store_snapshot;
}  // namespace posthorn

namespace posthorn::peers {

class backup_source {
public:
  static constexpr std::size_t backups_max = 8;
  // The text of an error completes "the node 'mq1' …".
  using answer = std::function<void(result<std::string>)>;

  backup_source(node_context& node, cluster::cluster_node& part) : node_{node}, part_{part} {}
  ~backup_source();
  backup_source(const backup_source&) = delete;
  backup_source& operator=(const backup_source&) = delete;

  void on(http::backup_step step, answer told);

private:
  using clock = std::chrono::steady_clock;
  struct backup {
    clock::time_point asked_at{};
    clock::time_point held_until{};  // the clock's epoch if the outboxes are not paused
    std::shared_ptr<const store_snapshot> snapshot{};
    std::int64_t clock_ahead = 0;
    std::string piece{};  // the last piece, kept until it has been read completely
  };

  void run(const http::backup_step& step, const answer& told);
  backup& open(std::uint64_t id);
  void take_snapshot(std::uint64_t id, const answer& told);
  [[nodiscard]] result<std::string> read(const http::backup_step& step);
  void end_what_is_over();

  node_context& node_;
  cluster::cluster_node& part_;
  const std::shared_ptr<peer_executor> desk_ = std::make_shared<peer_executor>();
  std::map<std::uint64_t, backup> backups_;
  bool has_timer_ = false;
};

}  // namespace posthorn::peers
