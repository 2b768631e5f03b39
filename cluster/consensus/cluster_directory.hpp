// The folder `cluster` of a data directory: the store's identity, and the Raft log of its groups
// (docs/internals/store.md).
//
// Threads   `as_opened`, `is_short`, `is_waiting`, `announce`, `reload` and `take_reloaded` on any thread.
//           All other functions on one thread at a time; they block on the disk.
#pragma once

#include "cluster/consensus/flat_log.hpp"

#include <atomic>
#include <functional>
#include <mutex>
#include <utility>

namespace posthorn::cluster {

struct store_standing {
  std::string name{};
  store_id store{};
  std::uint64_t salt = 0;  // goes into the checksums of the log
  std::uint64_t incarnation = 0;
  cluster_id cluster{};
  store_id promised_to{};
  std::uint64_t promised_round = 0;
  bool is_founder = false;
  bool is_removed = false;
  bool is_outdated = false;  // it lost entries that it had acknowledged, and never votes again
};

// One batch of disk writes. `standing` is written first.
struct directory_write {
  std::optional<store_standing> standing{};
  std::vector<group_write> groups{};

  void add(directory_write later);
};

// Starts a write without waiting. `done` is called later on the cluster's thread, in the order of the writes.
using directory_writer = std::function<void(directory_write, std::function<void()> done)>;

// This sentence tells an operator what to do with a store that cannot be a member any more.
inline constexpr const char* start_empty_advice =
    "Move the data directory away and start the node with an empty one, under the same name and with "
    "--cluster-nodes: it joins as a new member, gets its replicas back, and loses the messages that were "
    "stored only on it";

class cluster_directory {
public:
  // Durably increments the start count. An empty folder is initialized from `fresh`, which must have a name,
  // an id and a salt.
  static result<std::shared_ptr<cluster_directory>> open(std::shared_ptr<log_folder> folder,
                                                         const store_standing& fresh, std::size_t file_size);
  cluster_directory(std::shared_ptr<log_folder> folder, store_standing standing, std::size_t file_size)
      : folder_(std::move(folder)),
        standing_(std::move(standing)),
        log_(*folder_, standing_.salt, file_size) {}

  [[nodiscard]] const store_standing& as_opened() const noexcept { return standing_; }
  // Returns true if the log contained the group at startup, or if `take` was called for it since.
  [[nodiscard]] bool knows(group_id group) const { return recovered_.contains(group); }
  // Moves out the group's state as it was recovered from the log at startup.
  [[nodiscard]] group_state take(group_id group) { return std::exchange(recovered_[group], {}); }
  // An empty write only tries to get free space. After `overloaded`, the next call must retry the same write.
  [[nodiscard]] result<void> write(const directory_write& what);
  // Returns true if the log is writing its last file and the disk has no space for another.
  [[nodiscard]] bool is_short() const noexcept { return is_short_; }
  // The last write has failed, and waits for free space.
  [[nodiscard]] bool is_waiting() const noexcept { return is_waiting_; }
  // Announces that a later write will contain this compaction of a journal group. A log that is out of space
  // applies it at once, to free a file.
  void announce(group_id group, group_snapshot_ptr compaction);
  // These two restart a replica in a running process. The replica stops writing, calls `reload`, and starts a
  // write, which may be empty. When that write is done, `take_reloaded` returns the group's durable state.
  void reload(group_id group);
  [[nodiscard]] group_state take_reloaded(group_id group);

private:
  result<void> refresh_reloaded();
  result<void> write_all(const directory_write& what);
  result<void> append(const std::vector<group_write>& writes);
  result<void> append_block(const std::vector<group_write>& block);

  std::shared_ptr<log_folder> folder_;
  store_standing standing_;
  flat_log log_;
  group_states recovered_;
  std::size_t appended_count_ = 0;  // how much of a write was durable when the rest failed
  std::map<group_id, std::pair<std::uint64_t, store_id>>
      votes_;                     // the term and the vote that were written last
  bool has_vote_at_end_ = false;  // the last write changed a term or a vote
  std::atomic<bool> is_short_{false}, is_waiting_{false};
  std::mutex announced_mutex_;
  std::map<group_id, group_snapshot_ptr> announced_;
  std::mutex reloaded_mutex_;
  std::map<group_id, std::optional<group_state>> reloaded_;  // nullopt until a write has succeeded
};

// Reads the identity of the store in a data directory, without changing anything.
[[nodiscard]] result<store_standing> read_standing(const std::filesystem::path& data_directory);

struct stored_group_log {
  store_id owner{};
  group_state log{};
};
// Reads the log of one group in a data directory, without counting a start.
[[nodiscard]] result<stored_group_log> read_group_log(const std::filesystem::path& data_directory,
                                                      group_id group);

// Returns a random id from the operating system, never 0.
[[nodiscard]] std::uint64_t draw_id();

}  // namespace posthorn::cluster
