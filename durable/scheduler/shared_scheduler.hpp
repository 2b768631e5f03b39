// The shell around `actor_scheduler`: its lock, the clock, and the messages to the actors that it evicts. The actor of the
// reminders does what takes longer (durable/backlog_waker.hpp).
//
// Threads   any. No other lock is taken while this one is held.
#pragma once

#include "broker/node_context.hpp"
#include "durable/scheduler/actor_scheduler.hpp"

#include <filesystem>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <type_traits>
#include <vector>

namespace posthorn {

struct queue_port;
class shared_scheduler;

// The entry of one awake actor in the scheduler. The actor's port has it. See `actor_scheduler` for the functions.
class awake_actor {
public:
  explicit awake_actor(std::shared_ptr<shared_scheduler> of) noexcept : of_{std::move(of)} {}

  [[nodiscard]] bool report(const activity_report& news);
  [[nodiscard]] bool freeze();
  void evict_if_resting();
  [[nodiscard]] bool begin_task();
  void end_task();
  [[nodiscard]] bool is_crowded();
  // Sets `release`, when the actor takes a new release of its kind.
  void renew_release();

  // Only the actor uses the following.

  // It is set if the actor had messages while it slept, until its mailbox is made.
  std::unique_ptr<sleeper> slept;
  // An earlier leader, an earlier process or a mailbox that has failed may have started attempts for the messages up to this.
  sequence inherited{};
  std::uint64_t release = 0;  // see `sleeper_facts`
  // A caller waits for one of its messages.
  bool has_caller = false;
  // It has slept as a run that the workers of this generation stopped, and has had no turn since.
  std::optional<std::uint64_t> stopped_by;

private:
  friend class shared_scheduler;
  // Returns `otherwise` if the actor was removed.
  template <class Value, class Change>
  Value change(Value otherwise, const Change& what);

  const std::shared_ptr<shared_scheduler> of_;
  std::optional<actor_scheduler::handle> entry_;  // under the scheduler's lock
  bool has_slept_ = false;                        // the same
};

class shared_scheduler : public std::enable_shared_from_this<shared_scheduler> {
public:
  // `on_due` asks for a call of `on_time`. It is called on any thread, perhaps under the locks of the registry or the hub.
  shared_scheduler(node_context& node, std::uint64_t budget, const std::filesystem::path& directory,
                   std::function<void()> on_due);

  // Calls `what` with the scheduler, under the lock.
  template <class Change>
  auto change(const Change& what) {
    const scope locked{*this};
    return what(core_);
  }

  [[nodiscard]] bool admit(std::string_view kind) {
    return change([&](actor_scheduler& core) { return core.admit(kind, node_.now()); });
  }
  [[nodiscard]] std::vector<kind_load> loads() {
    return change([](const actor_scheduler& core) { return core.loads(); });
  }
  // Returns nullopt unless the actor is listed as one that sleeps with messages.
  [[nodiscard]] std::optional<sleeper> find_sleeper(mailbox_id mailbox) {
    return change([mailbox](actor_scheduler& core) { return core.sleepers().find(mailbox); });
  }

  // The registry calls these three under its own lock. The first returns null unless the actor may have messages.
  [[nodiscard]] std::unique_ptr<sleeper> take_sleeper(mailbox_id mailbox, group_id group);
  void add(queue_port& port, std::uint64_t size, bool is_admitted);
  // `rest` is null unless the actor has messages that this node has to run.
  void remove(awake_actor& which, const sleeper* rest);
  [[nodiscard]] bool may_have_messages(mailbox_id mailbox, group_id group);

  // --- finding the actors that have messages in the store ---

  struct scan {
    group_id group{};
    mailbox_id from{};
  };
  void begin_scan(scan where);
  // The node no longer leads the group.
  void drop_group(group_id group);
  // One page at a time is read without the lock. Returns nullopt if all scans have ended.
  [[nodiscard]] std::optional<scan> begin_page();
  // `found` has actors that were asleep after `begin_page`. `next` is nullopt at the end of the scan.
  void end_page(std::vector<sleeper> found, std::optional<mailbox_id> next);
  [[nodiscard]] bool is_scanning();

  // --- for the actor of the reminders ---

  // No `on_due` comes between these two. The second returns when `on_time` has to be called.
  void begin_round();
  [[nodiscard]] std::int64_t end_round();
  // Returns false while so much of the list waits for the disk that no more should be added.
  bool flush();

private:
  // Holds the lock. It sends the messages after it has released that.
  class scope {
  public:
    explicit scope(shared_scheduler& of) : of_{of} { of.mutex_.lock(); }
    ~scope();
    scope(const scope&) = delete;
    scope& operator=(const scope&) = delete;

  private:
    shared_scheduler& of_;
  };
  friend class awake_actor;

  [[nodiscard]] bool is_unscanned(mailbox_id mailbox, group_id group) const;

  node_context& node_;
  const std::function<void()> on_due_;

  std::mutex mutex_;  // guards what follows
  spill_map entries_;
  actor_scheduler core_;
  std::int64_t called_for_ = actor_scheduler::never;  // `on_time` comes at this time
  std::int64_t flush_after_ = 0;
  std::map<group_id, mailbox_id> scans_;
  std::optional<group_id> page_of_;
  group_id last_scanned_{};
  std::set<mailbox_id> woken_during_page_;
};

}  // namespace posthorn
