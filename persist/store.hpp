// The node's store: one LMDB environment, its tables, and what can be done with them. docs/internals/store.md has the format.
//
// Durability   `commit` returns when everything in it is on disk: in the log (commit_log.hpp), if it is small, or in the
//              tables. A crash at any moment leaves the state before or after a commit, never between.
// Threads      Whatever writes, and `recover`, belongs to the one thread of the journal's committer (before it starts: to
//              whoever opens the store). Everything const may be called from any thread.
// Errors       `overloaded`: disk or map are full, nothing was written, the same may succeed later. `corrupted`: stop.
//              `refused` (from open): not ours to open; the text says why.
//
// The code stands in parts: store.cpp opens it and writes; store_log.cpp has the log; store_full_disk.cpp writes what a full
// disk still takes; store_reading.cpp and store_actors.cpp read while the node runs, recovery.cpp when it starts, and unread_mailbox.cpp
// what a start has left out; store_partitions.cpp has the segments of partitions.
#pragma once

#include "base/key_ring.hpp"
#include "base/result.hpp"
#include "mailbox/message/ids.hpp"
#include "mailbox/queue/mailbox.hpp"
#include "persist/lmdb/directory_lock.hpp"
#include "persist/lmdb/reader_pool.hpp"
#include "persist/lmdb/store_room.hpp"
#include "persist/lmdb/transaction.hpp"
#include "persist/store/commit_log.hpp"
#include "persist/store/recent_changes.hpp"
#include "persist/store/recovered_store.hpp"
#include "persist/store/unread_mailbox.hpp"
#include "persist/tables/commit_request.hpp"
#include "persist/tables/kept_clock.hpp"
#include "persist/tables/pending_erasures.hpp"
#include "persist/tables/store_tables.hpp"

#include <algorithm>
#include <cstdint>
#include <filesystem>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <string_view>
#include <utility>
#include <vector>

namespace posthorn {

struct run_scan;
struct run_scan_end;
struct recovery_remains;
struct turn_cost;
class actor_reader;
class commit_writer;
class read_ahead;
class recent_actors;
class replicas;
class segment_files;
class segment_output;
class segment_writer;
class unwritten_group;
struct partition_view;

struct store_settings {
  std::filesystem::path directory;
  // Bytes that the store may grow to; 0: as much as the file system has, also when that grows.
  std::uint64_t map_size = 0;
  // Only tests switch it off, to see that they notice.
  bool sync = true;
  // Called in the middle of commits, with the name of the point. For tests that end the process there.
  std::function<void(std::string_view)> at_point{};
  // At the start, the file is read ahead up to this size, in bytes: what memory can hold of it.
  std::uint64_t read_ahead_max = std::uint64_t{1} << 30;
  // Called again and again while `recover` gets on, on its thread.
  std::function<void(const recovery_progress&)> on_progress{};
  // The log's size in octets; nothing: up to 16 MiB, as the disk and the map allow. 0: there is none.
  std::optional<std::uint64_t> log_size{};
  // If the messages take more bytes than this, `recover` leaves those of queues unread.
  std::uint64_t read_at_start_max = UINT64_MAX;
  // Has the master keys, and gets the store's other keys. If it is null, the store opens without any key.
  std::shared_ptr<key_ring> keys{};
  // `recover` reads the messages of up to this many actors.
  std::size_t actors_read_at_start_max = 4096;
  // Called before the first change to a store of an older format, with the directory locked. Its error ends `open`.
  std::function<result<void>()> may_migrate{};
};

struct store_space {
  std::uint64_t disk_free = 0;  // what the file system has for this process
  std::uint64_t disk_size = 0;
  std::uint64_t reusable = 0;  // free pages inside the file
  std::uint64_t file_size = 0;
  std::uint64_t map_size = 0;
  std::uint64_t ahead = 0;    // blocks that the file has behind its end; not in disk_free
  std::uint64_t reserve = 0;  // what new messages leave alone: header store_room.hpp

  // New messages may take so much of the disk and of the map.
  [[nodiscard]] std::uint64_t room_on_disk() const noexcept {
    const auto all = disk_free + ahead + reusable;
    return all - std::min(all, reserve);
  }
  [[nodiscard]] std::uint64_t room_in_map() const noexcept {
    const auto all = map_size - std::min(map_size, file_size) + reusable;
    return all - std::min(all, reserve);
  }
};

// Figures of the log, for operators.
struct log_figures {
  std::uint64_t commits = 0;  // that went there since the start
  std::uint64_t waiting = 0;  // bytes of messages and turns that the tables do not have yet
  std::string fault{};        // why it is out of use; empty: it is not, or there is no room for one
};

class store {
public:
  static constexpr std::uint32_t version = store_version;
  using topology_write = posthorn::topology_write;

  static result<std::unique_ptr<store>> open(const store_settings& settings);
  ~store();
  store(const store&) = delete;
  store& operator=(const store&) = delete;

  // Reads definitions and messages once, checking every record, and clears away what does not survive a restart. Before
  // the first commit. Actors without messages, timers and events are not looked at: they may be many.
  result<recovered_store> recover();
  // Reads the next slice of a mailbox that `recover` has left unread. The batch that it gives clears away what does not survive a
  // restart, and has to be committed before the next call, and before the mailbox is used. `corrupted`: this mailbox is damaged.
  [[nodiscard]] result<journal_batch> read_on(unread_mailbox& what) const;
  // Stores spans of messages that had none (persist/tables/stream_spans.hpp). None of those messages may have been erased
  // since it was read, unless the stream was deleted.
  result<void> add_stream_spans(mailbox_id stream, std::span<const stream_segment> spans);
  // The highest sequence that the tables have of a mailbox; 0: they have none.
  [[nodiscard]] result<sequence> last_stored(mailbox_id mailbox) const;
  // The whole file is brought into memory as long as the answer lives.
  [[nodiscard]] std::unique_ptr<read_ahead> begin_read_ahead() const;

  // Makes all of the request durable, or nothing. A message is committed once: whoever does not know what became of a commit
  // starts again from the store. `refused`: `check` refuses a turn, or it takes a mailbox or a path that is another's; nothing
  // was written.
  result<void> commit(const commit_request& request);
  // Writes into the tables what only the log has. To be called now and then, and before a store is closed that is to be whole
  // without its log. `overloaded`: there is no room; nothing is lost.
  result<void> empty_log();
  // Whether messages that take so many octets fit, and leave the reserve alone. Asked before they are committed.
  // It may empty the log.
  [[nodiscard]] bool has_room_for(std::uint64_t growth);
  // On a full disk: all of these but their new messages, each whole or not at all, in as many transactions as it takes. True
  // for those that are on disk now. Turns and dead letters are refused when they take more room than is left for them.
  // Only the first of several joined writes has a result.
  result<std::vector<bool>> relieve(std::span<const mailbox_write> mailboxes);
  // The definitions of a request on a full disk: its `topologies` and `access`, and nothing else. `overloaded`: they take
  // more room than is left for them.
  result<void> commit_definitions(const commit_request& request);
  // Takes back parts of messages that were written ahead of them, or messages that do not survive a restart. They may be
  // written again.
  result<void> erase_unfinished(std::span<const std::pair<mailbox_id, sequence>> messages);

  // Whether something is gone that still stands in the tables: see pending_erasures. Any thread may ask.
  [[nodiscard]] bool has_pending_erasures() const noexcept { return !erasures_.empty(); }
  // Erases up to `count_max` records of it, in a transaction of its own.
  result<void> erase_pending(std::size_t count_max);

  // Reads messages of one mailbox, in order, within the request's limits but at least one. An empty answer means that
  // the store lost them: `corrupted`.
  [[nodiscard]] result<std::vector<loaded_message>> load(mailbox_id mailbox,
                                                         const load_request& request) const;

  // Counts what the store holds of one mailbox now, for one that is built again while the node runs: what does not survive
  // a restart counts, too. Takes as long as reading all of its messages. `empty` may ask for segments or keys.
  [[nodiscard]] result<recovered_mailbox> survey(mailbox_id mailbox, recovered_mailbox empty = {},
                                                 sequence up_to = sequence_end) const;
  // Returns the counts of the deliveries of these messages, for an actor that `recover` has not read.
  [[nodiscard]] result<past_deliveries> read_deliveries(mailbox_id mailbox, sequence_range where) const;
  // Looks at up to `count_max` mailboxes that have messages in the tables, from `from` on. The path is empty for a
  // mailbox that belongs to no actor.
  [[nodiscard]] result<std::vector<std::pair<mailbox_id, std::string>>> mailboxes_with_messages(
      mailbox_id from, std::size_t count_max) const;

  // The mailboxes of journal groups: persist/replicas/replicas.hpp.
  [[nodiscard]] posthorn::replicas& replicas() const noexcept { return *replicas_; }
  [[nodiscard]] key_ring& keys() const noexcept { return *keys_; }

  // Partitions are read through persist/segments/segment_reader.hpp, which uses this.
  [[nodiscard]] result<partition_view> view_partition(mailbox_id mailbox, bool with_records) const;
  // Passes appends of unreplicated partitions to their files before they are committed. Returns a checksum for each,
  // or 0 if it does not continue its segment.
  [[nodiscard]] result<std::vector<std::uint64_t>> write_ahead(std::span<const kafka::log_write> logs,
                                                               segment_output& to) const;
  // Frees the space of such appends, if they will not be committed.
  void take_back(std::span<const kafka::log_write> logs) const;
  // Dropped segments stay on disk until a caller unlinks them here, or the store is closed.
  [[nodiscard]] segment_files& files() const noexcept;
  [[nodiscard]] bool has_segments() const;

  // Nothing if the actor was never committed, or was forgotten. `refused`: this cannot be a path.
  [[nodiscard]] result<std::optional<actor_state>> read_state(std::string_view path) const;
  // Needs no key, because it does not decrypt `state` and `questions`.
  [[nodiscard]] result<std::optional<actor_state>> read_stored_state(std::string_view path) const;
  // The paths of actors that have a state and begin with `prefix`, in order and behind `after`; up to `count_max`.
  [[nodiscard]] result<std::vector<std::string>> actor_paths(std::string_view prefix, std::string_view after,
                                                             std::size_t count_max) const;
  // Like `actor_paths`, but leaves out forgotten actors, and can use an index.
  [[nodiscard]] result<std::vector<std::string>> select_actors(const actor_selection& which) const;
  // Returns the positions of the first actors in the range. `scan.value` is clear, also in an encrypted store.
  [[nodiscard]] result<std::vector<std::string>> scan_index(index_scan scan) const;
  [[nodiscard]] result<run_scan_end> scan_runs(const run_scan& scan) const;
  // Returns entries of one actor, in the order of their keys.
  [[nodiscard]] result<std::vector<actor_entry>> read_entries(const entry_range& which) const;
  [[nodiscard]] result<bool> has_timer(std::string_view path, std::string_view name) const;
  // The highest id below this one that the mailbox of an actor has; 0: there is none.
  [[nodiscard]] result<mailbox_id> last_actor_mailbox(mailbox_id below) const;
  // Up to `count_max` timers that are due at `until` or before, the earliest first, and not before `from`. See
  // `timer_record::due`. Of those that are due at `from`, it leaves out the paths before `from_path`. Their messages are not
  // decrypted, since most may belong to other leaders.
  [[nodiscard]] result<std::vector<timer_record>> timers_due(std::int64_t until, std::size_t count_max,
                                                             std::int64_t from = 0,
                                                             std::string_view from_path = {}) const;
  // Up to `count_max` timers of one actor, in the order of their names.
  [[nodiscard]] result<std::vector<timer_record>> timers_of(std::string_view path,
                                                            std::size_t count_max) const;
  // When the first of the timers behind `after` is due.
  [[nodiscard]] result<std::optional<std::int64_t>> next_timer_due(std::int64_t after = -1) const;
  // Up to `count_max` events of an actor's history, in order, from the number `from` on.
  [[nodiscard]] result<std::vector<actor_event>> read_history(std::string_view path, std::uint64_t from,
                                                              std::size_t count_max) const;
  // Up to `count_max` events of the tree of actors, the newest first, from the number `from` downwards.
  [[nodiscard]] result<std::vector<tree_event>> read_events(std::uint64_t from, std::size_t count_max) const;

  // The keys that an exchange without replicas has stored, in no particular order.
  [[nodiscard]] result<std::vector<seen_messages::change>> read_seen(mailbox_id exchange) const;
  // Its number is 0 if nothing was taken from that outbox yet.
  [[nodiscard]] result<receipt> read_receipt(mailbox_id outbox, node_number from) const;

  // Nothing: no node has kept any, and the times in the store are those of the wall clock.
  [[nodiscard]] result<std::optional<kept_clock>> read_clock() const;
  result<void> write_clock(const kept_clock& clock);

  // Counting the reusable pages reads the list of free pages; the rest costs next to nothing.
  [[nodiscard]] store_space space(bool with_reusable) const;
  [[nodiscard]] log_figures figures_of_log() const;
  // How long the disk took to sync each commit that went into the log. Any thread.
  [[nodiscard]] const duration_counts& sync_times() const noexcept { return log_.sync_times(); }
  // Another process may read, too (persist/tools/backup.hpp). If it was killed, what it was reading would keep pages from being
  // used again. To be called now and then.
  void forget_dead_readers() const noexcept;

private:
  friend class replica_writer;

  // The limits of one transaction, beside what it is given to write.
  struct commit_limits {
    std::optional<std::uint64_t> growth_max{};  // octets that the store may grow by; none: any number
    std::size_t erased_max = erased_at_once_max;
  };

  explicit store(directory_lock lock, const store_settings& settings);

  // `fill` writes into a transaction of its own, which commits if that succeeds. Otherwise nothing was written. Whatever
  // `fill` opens of the transaction is closed when it returns.
  template <class Fill>
  result<void> write(const Fill& fill) {
    auto txn = write_transaction::begin(environment_.get());
    if (!txn) return txn.error();
    auto written = fill(*txn);
    return end_write(std::move(*txn), std::move(written));
  }
  result<void> end_write(write_transaction txn, result<void> written);
  result<void> with_full_disk_named(result<void> written);
  result<void> commit_within(const commit_limits& limits, const commit_request& request);
  result<void> open_log();
  // False: it is for the tables.
  [[nodiscard]] bool write_into_log(const commit_request& request);
  [[nodiscard]] bool admits_turns(std::span<const mailbox_write> mailboxes, const turn_cost& cost);
  void add_recent_turn(const atomic_writes& turn, std::uint64_t epoch);
  // How much the tables may grow when they get the content of the log, and turns of this cost.
  [[nodiscard]] std::uint64_t recent_growth(turn_cost added) const;
  // An empty path stands for all actors.
  [[nodiscard]] result<actor_reader> read_actors(std::string_view path = {}) const;
  // Returns the last sequence that the mailbox's actor has used, or 0 if it has no actor.
  [[nodiscard]] result<sequence> used_by_actor(mailbox_id mailbox) const;
  // All that only the log has, as a part of a transaction.
  result<void> write_recent(commit_writer& writer, write_transaction& txn);
  void on_log_taken_over();
  // Takes the partitions' section of a log entry.
  result<void> add_recent_topics(std::string change);
  [[nodiscard]] result<std::uint64_t> durable_size(mailbox_id partition, kafka::segment_name segment) const;
  // Erases the segments and records that belong to no mailbox, and the bytes that no table records.
  result<void> tidy_partitions(recovered_store& recovered);
  result<void> relieve_at_once(std::span<const mailbox_write> mailboxes, std::uint64_t growth_max);
  result<void> erase_unfinished(std::span<const std::pair<mailbox_id, sequence>> messages,
                                const std::function<void()>& on_slice);

  result<void> read_all(const read_transaction& txn, recovered_store& out, recovery_remains& remains);
  result<void> restore_deliveries(past_deliveries_table::content known, recovered_store& out);
  result<void> add_ownerless(const recovery_remains& remains);

  directory_lock lock_;
  store_settings settings_;
  std::shared_ptr<key_ring> keys_ = settings_.keys ? settings_.keys : std::make_shared<key_ring>();
  environment_ptr environment_;
  mutable reader_pool readers_{environment_};
  store_room room_;
  store_tables tables_;
  pending_erasures erasures_;
  std::unique_ptr<segment_writer> segments_;
  std::shared_ptr<posthorn::replicas> replicas_;

  commit_log log_;
  unsigned flood_commits_left_ = 0;  // so many small ones go past the log
  std::uint64_t next_epoch_ = 0;     // the store has it when the log is taken over
  // Only the thread that commits changes them; others read under the mutex.
  mutable std::mutex recent_mutex_;
  recent_changes recent_;
  std::shared_ptr<recent_actors> recent_actors_;    // null if the log has no turn
  std::size_t last_actor_count_ = 0;                // of the turns that the tables took last
  std::unique_ptr<unwritten_group> recent_topics_;  // the appends to segments and the records in the log
  std::uint64_t logged_commits_ = 0;
  std::string log_fault_;
};

}  // namespace posthorn
