// Knows which releases have workers in the cluster. It chooses the release for a task, and when the current one falls back.
//
// 1. A node concludes that a release has no worker only while it sees the workers of all running members.
// 2. Another release takes over when the current one has had no worker for `absence_max`.
// 3. It takes over at once if it was redeployed: the process of one of its workers started after the current release
//    became current, and the last worker of that release has drained. The worker's node compares the times.
//
// Threads   a plain value. Times are in milliseconds.
#pragma once

#include <set>

#include "access/service_manifest.hpp"
#include "durable/workers/dispatcher/hub_effects.hpp"

namespace posthorn::workers {

class release_table {
public:
  // A release keeps its tasks for this long without a worker, also after the start of the node.
  static constexpr std::int64_t absence_max = 60'000;
  // A fallback is repeated after this time. It also waits this long for the workers of a node that has come up.
  static constexpr std::int64_t fallback_pause = 5000;

  explicit release_table(hub_effects& out) : out_{out} {}

  void set_services(const service_map& stored);
  // These two count the workers that take new tasks.
  void add_worker(const worker_offer& which, bool is_local);
  void remove_worker(const worker_offer& which, bool is_local);
  // These two count the workers that only finish their tasks.
  void begin_drain(const worker_offer& which);
  void end_drain(const worker_offer& which);
  // Spares a node that has just started the wait for releases whose workers have long gone.
  void on_peer_up(node_number peer);
  void on_retired(const item& which);
  // Returns true if a release has stopped waiting for its workers.
  [[nodiscard]] bool on_time(bool sees_all_workers = true);
  [[nodiscard]] std::int64_t next_due() const noexcept { return next_due_; }

  // Returns the release for a task that asks for `wanted`, which may be empty.
  [[nodiscard]] std::string_view choose(std::string_view service, std::string_view wanted) const;

  [[nodiscard]] std::uint64_t generation(std::string_view service) const;
  void watch(grant_id grant, const std::string& service, std::uint64_t seen,
             std::shared_ptr<task_owner> owner);
  void end_watch(grant_id grant);

private:
  struct release_state {
    std::size_t workers = 0, draining = 0;
    std::multiset<std::int64_t> local_starts{};  // of the processes of this node's workers
    std::int64_t absent_since = 0, awaited_for = absence_max;
    bool is_awaited = true, had_workers = false;
    bool has_lost_remote = false;  // That worker may still run behind a failed link.
  };
  struct service_state {
    std::string current{};
    std::int64_t current_since = 0;  // when this node learned of it
    bool has_drained = false;        // since then, the last worker of the current release has begun to drain
    std::vector<std::string> stored{};  // the names of its releases, the oldest first
    std::map<std::string, release_state, std::less<>> releases{};
    std::uint64_t generation = 0;
    std::map<grant_id, std::shared_ptr<task_owner>> watches{};
  };

  void update(service_state& service, const stored_service& stored);
  void advance_generation(service_state& service);
  [[nodiscard]] static const std::string* fallback_of(const service_state& service);
  [[nodiscard]] static const std::string* redeployed_of(const service_state& service);
  [[nodiscard]] std::int64_t fallback_time(const service_state& service) const;
  void find_next_due();

  hub_effects& out_;
  std::map<std::string, service_state, std::less<>> services_;
  std::map<grant_id, service_state*> watched_;
  std::uint64_t last_generation_ = 0;
  std::int64_t next_due_ = never_due, no_fallback_before_ = 0, postponed_until_ = 0;
};

}  // namespace posthorn::workers
