// Takes the committed changes of a store's journal groups, keeps them in memory, and writes them when it is told to.
//
// Threads   the first part may be called from any, and waits for no disk. The second belongs to the committer, as all writing does.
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

// All is written but messages. Of these the oldest go, as long as one of the first two fields asks for it.
struct flush_request {
  change_serial due = UINT64_MAX;
  std::size_t kept_max = SIZE_MAX;  // octets of changes that may stay in memory
  std::size_t size_max = SIZE_MAX;  // the transaction ends with the change by which it reaches so many octets
};

struct flush_report {
  bool has_more = false, lacked_room = false;
};

class replica_writer {
public:
  using group_map = std::map<group_id, unwritten_group>;

  explicit replica_writer(store& of);

  // `change` may be null.
  result<change_serial> carry_out(group_id group, std::uint64_t index,
                                  std::shared_ptr<const std::string> change, std::int64_t clock_ahead);

  // False: the store has no replica, and no definition names a group.
  [[nodiscard]] bool is_used() const noexcept { return is_used_.load(std::memory_order_acquire); }
  [[nodiscard]] bool is_short_of_room() const noexcept { return is_short_.load(std::memory_order_relaxed); }
  // Octets of memory that a flush can free.
  [[nodiscard]] std::size_t waiting_size() const noexcept {
    return waiting_size_.load(std::memory_order_relaxed);
  }
  // So many messages of changes have reached the tables since the start.
  [[nodiscard]] std::uint64_t written_count() const noexcept {
    return written_count_.load(std::memory_order_relaxed);
  }
  [[nodiscard]] std::uint64_t stored_index(group_id group) const;
  [[nodiscard]] bool has_turns_up_to(group_id group, change_serial last) const;
  // `look` copies what it needs of the unwritten changes. These and the snapshot are of one moment.
  [[nodiscard]] result<store_snapshot> snapshot(const std::function<void(const group_map&)>& look = {}) const;

  [[nodiscard]] replica_scrub& scrub() noexcept { return scrub_; }

  // --- the committer's ---

  result<void> open();
  // Without room it writes what it can, and says so in the report.
  result<flush_report> flush(flush_request request = {});
  // Takes the room for all that waits and for `margin` octets at least, or notes that it is short.
  void take_room(std::uint64_t margin);
  // To be called about once a second, while backups are to wait for this store.
  result<void> serve_backups();

  // Each of the following comes behind the changes that were carried out, and the group gets none while it runs.
  // `refused`: the data is no slice.
  result<void> write_slice(group_id group, std::shared_ptr<const std::string> data, std::int64_t clock_ahead);
  result<void> end_copy(group_id group, std::uint64_t index);
  // Does nothing if the group has an index already.
  result<void> adopt(group_id group, std::span<const mailbox_id> mailboxes);
  result<void> erase(group_id group);
  // Makes ordinary queues and actors of all replicas, for a node that runs alone. It comes before `store::recover`.
  result<void> dissolve();
  // For such a node, once its outboxes are empty: the outboxes of its next cluster may use the same sequences again.
  result<void> forget_receipts();
  // Gives the ids behind `last_own` to all mailboxes that a cluster has counted, in a store without replicas, pending erasures and
  // commits in its log. Without `last_own`, it only ends the move of a mailbox that was cut off. The store is opened anew afterwards.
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

  store& store_;
  std::optional<read_ahead> whole_file_;
  backup_gate gate_;
  bool lacked_room_ = false;  // the last flush did

  mutable std::mutex mutex_;
  group_map groups_;
  change_serial last_serial_ = 0;

  std::atomic<std::size_t> waiting_size_{0};
  std::atomic<std::uint64_t> written_count_{0};
  std::atomic<bool> is_used_{false}, is_short_{false};
  replica_scrub scrub_;  // comes last, since its thread reads the others
};

}  // namespace posthorn
