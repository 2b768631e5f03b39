// Applies the committed changes of a store's Raft groups in memory, and flushes them to the tables on
// request.
//
// Threads   the first group of functions may be called from any thread, and does not wait for the disk. The
//           second runs on the committer, like all writes.
// Errors    those of the store.
#pragma once

#include "persist/lmdb/read_ahead.hpp"
#include "persist/replicas/replica_copy.hpp"
#include "persist/replicas/replica_scrub.hpp"
#include "persist/store/backup_gate.hpp"

#include <atomic>
#include <functional>
#include <map>
#include <mutex>

namespace posthorn {

// A flush writes everything except messages. It writes messages oldest first: those of the changes up to
// `due`, and more while over `kept_max` bytes remain in memory.
struct flush_request {
  change_serial due = UINT64_MAX;
  std::size_t kept_max = SIZE_MAX;  // bytes of changes that may stay in memory
  std::size_t size_max = SIZE_MAX;  // the transaction ends with the change that brings it to this many bytes
};

struct flush_report {
  bool has_more = false, lacked_room = false;
};

class actor_reader;
class recent_actors;
class segment_audit;
struct recent_actor;

class replica_writer {
public:
  using group_map = std::map<group_id, unwritten_group>;

  // This many rows take the committer a few milliseconds, for which other groups wait.
  static constexpr std::size_t rows_at_once = 1024;

  explicit replica_writer(store& of);

  // `change` may be null.
  result<change_serial> carry_out(group_id group, std::uint64_t index,
                                  std::shared_ptr<const std::string> change, std::int64_t clock_ahead);

  // Returns false if the store has no replica and no definition names a group.
  [[nodiscard]] bool is_used() const noexcept { return is_used_.load(std::memory_order_acquire); }
  [[nodiscard]] bool is_short_of_room() const noexcept { return is_short_.load(std::memory_order_relaxed); }
  // The bytes of memory that a flush can free.
  [[nodiscard]] std::size_t waiting_size() const noexcept {
    return waiting_size_.load(std::memory_order_relaxed);
  }
  // The part of it that goes to segment files.
  [[nodiscard]] std::size_t waiting_log_size() const noexcept {
    return waiting_log_size_.load(std::memory_order_relaxed);
  }
  // The number of messages that were flushed to the tables since the start.
  [[nodiscard]] std::uint64_t written_count() const noexcept {
    return written_count_.load(std::memory_order_relaxed);
  }
  // The number of replaced groups that rows of the tables still name. `relabel` lowers it.
  [[nodiscard]] std::size_t succession_count() const noexcept {
    return succession_count_.load(std::memory_order_relaxed);
  }
  [[nodiscard]] std::uint64_t stored_index(group_id group) const;
  [[nodiscard]] bool has_turns_up_to(group_id group, change_serial last) const;
  // Readers see a turn as soon as it is applied, if it passes `is_small_turn`. They see the others once they are written.
  [[nodiscard]] bool has_shown_turns() const noexcept {
    return has_shown_turns_.load(std::memory_order_acquire);
  }
  [[nodiscard]] result<actor_reader> read_actors(std::string_view path) const;
  // Returns false if the actor has no such turn that is unwritten. `visit` runs under a lock.
  bool visit_recent_actor(std::string_view path, const std::function<void(const recent_actor&)>& visit) const;
  // Returns true if these turns are so many that they should be written now.
  [[nodiscard]] bool has_many_turns() const;
  // `look` copies what it needs of the unwritten changes. They are consistent with the returned snapshot.
  [[nodiscard]] result<store_snapshot> snapshot(const std::function<void(const group_map&)>& look = {}) const;

  [[nodiscard]] replica_scrub& scrub() noexcept { return scrub_; }

  // --- only for the committer ---

  result<void> open();
  // If the store is full, writes what it can and sets `lacked_room` in the report.
  result<flush_report> flush(flush_request request = {});
  // Reserves space for all unwritten changes, and at least `margin` bytes. If that fails, `is_short_of_room`
  // becomes true.
  void take_room(std::uint64_t margin);
  // Call this about once a second for as long as backups should wait for this store.
  result<void> serve_backups();

  // Each of the following takes effect after the changes applied so far. No change may be applied to the
  // group while it runs. Fails with `refused` if the data is not a slice.
  result<void> write_slice(group_id group, std::shared_ptr<const std::string> data, std::int64_t clock_ahead);
  // See `clear_for_copy`. A damaged replica keeps nothing without an audit.
  result<std::string> begin_copy(group_id group, const segment_audit* audit = nullptr);
  result<void> end_copy(group_id group, std::uint64_t index);
  // Does nothing if the group has an index already. `name_ranges` has paths of persist/tables/name_rows.hpp.
  result<void> adopt(group_id group, std::span<const mailbox_id> mailboxes,
                     std::span<const std::string> name_ranges = {});
  result<void> erase(group_id group);
  // Erases up to `count_max` actors or mailboxes of a group that has at least that many actors, and sets its index
  // to 0. Returns false if it has fewer. Call it until then before `erase` and `begin_copy`, whose one transaction
  // would keep all changed pages in memory.
  result<bool> erase_some_actors(group_id group, std::size_t count_max = rows_at_once);
  // Writes all of the group's changes to the tables.
  result<void> write_out(group_id group);
  // See `replica_transaction::copy_partition`.
  result<void> copy_partition(mailbox_id from, group_id group, mailbox_id to);
  // Gives a group's content to its successors. Call it until it returns true, which takes one call unless the plan
  // is partial.
  result<bool> pass_on(const group_succession& plan, std::size_t count_max = rows_at_once);
  // Relabels up to `count_max` rows that name a replaced group. It changes no group's content.
  result<void> relabel(std::size_t count_max = rows_at_once);
  // Turns all replicas into ordinary queues and actors, for a standalone node. Call it before
  // `store::recover`.
  result<void> dissolve();
  // Call this on a standalone node once its outboxes are empty: the outboxes of its next cluster may reuse
  // the same sequences.
  result<void> forget_receipts();
  // Assigns ids after `last_own` to all mailboxes whose ids came from a cluster. The store must have no
  // replicas, no pending erasures and no commits in its log. Without `last_own`, it only completes the
  // interrupted move of a mailbox. The store has to be reopened afterwards.
  result<void> renumber(std::optional<mailbox_id> last_own);

private:
  using filler = std::function<result<void>(replica_transaction&)>;

  result<void> write(const filler& fill, std::optional<std::uint64_t> growth_max = {});
  result<void> write_extracts(const std::vector<group_extract>& extracts,
                              std::optional<std::uint64_t> growth_max);
  result<void> write_if_room(const std::vector<group_extract>& extracts);
  result<void> flush_without_room();
  [[nodiscard]] change_serial last_to_write(const flush_request& request, flush_report& report) const;
  [[nodiscard]] std::vector<group_extract> extract(change_serial last,
                                                   std::optional<group_id> only = {}) const;
  result<void> restart_at(group_id group, std::uint64_t index, const filler& fill);
  void count_waiting();
  void show_turn(const atomic_writes& turn);
  [[nodiscard]] std::shared_ptr<recent_actors> show_remaining_turns();
  result<void> count_successions();
  // Returns the size of all streams.
  std::uint64_t complete_spans();

  store& store_;
  std::optional<read_ahead> whole_file_;
  backup_gate gate_;
  bool lacked_room_ = false;  // the last flush ran out of space

  mutable std::mutex mutex_;
  group_map groups_;
  change_serial last_serial_ = 0;
  std::shared_ptr<recent_actors> recent_;  // the small turns in `groups_`; null if there are none
  std::size_t last_actor_count_ = 0;       // of the object that `recent_` has replaced

  std::atomic<std::size_t> waiting_size_{0}, waiting_log_size_{0}, succession_count_{0};
  std::atomic<std::uint64_t> written_count_{0};
  std::atomic<bool> is_used_{false}, is_short_{false}, has_shown_turns_{false};
  replica_scrub scrub_;  // declared last, because its thread reads the other members
};

}  // namespace posthorn
