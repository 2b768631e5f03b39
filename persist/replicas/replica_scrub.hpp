// Knows which replicas of a store are damaged, and looks for damage in the background
// (docs/internals/store.md#damage).
//
// A pass checks all pages of the file, and then reads every group with its segments. It works in steps of
// about 1 MiB, each in its own read transaction, so it does not prevent the reuse of free pages.
//
// Threads   any. The passes run on a thread of their own.
#pragma once

#include "persist/lmdb/page_check.hpp"
#include "persist/replicas/replicas.hpp"

#include <chrono>
#include <condition_variable>
#include <filesystem>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <thread>
#include <utility>
#include <vector>

namespace posthorn {

struct scrub_pace {
  std::chrono::milliseconds step_pause{125};
  // Between two passes, the scrub rests nine times as long as the last one took, within these bounds.
  std::chrono::milliseconds rest_min{10'000}, rest_max{std::chrono::hours{24}};
};

class replica_scrub {
public:
  replica_scrub(const replica_writer& writer, MDB_env* environment, std::filesystem::path directory)
      : writer_{writer}, environment_{environment}, directory_{std::move(directory)} {}
  ~replica_scrub();
  replica_scrub(const replica_scrub&) = delete;
  replica_scrub& operator=(const replica_scrub&) = delete;

  // Reads every group now, on the caller's thread, except for its segment files.
  void check_groups();
  void start(const scrub_pace& pace = {});
  // The group is read before the pass continues. An urgent check makes no pauses.
  void request(group_id group, bool is_urgent);
  // Returns the groups that were read without damage since the last call. The index of a digest is 0 if the group changed
  // meanwhile, so that it cannot be compared.
  [[nodiscard]] std::map<group_id, group_digest> take_digests();

  // Records that a read of the group has failed. Errors other than `corrupted` are ignored.
  void note(group_id group, const error& failure);
  // Clears the group's damage. Call this when its content has been erased or repaired.
  void forget(group_id group);
  // Returns the first error of each damaged group.
  [[nodiscard]] std::map<group_id, std::string> damaged_groups() const;
  // Returns true if the first error of the group concerns a segment file.
  [[nodiscard]] bool has_damaged_segment(group_id group) const;
  // Returns the error if a page of the file is damaged. Nothing should be written to the store then.
  [[nodiscard]] std::optional<std::string> damaged_page() const;

  // The damage that caused the file to be rebuilt at startup, or empty. It is set before other threads run.
  std::string rebuilt_because;

private:
  struct group_read {
    bool is_urgent = false, has_begun = false, skips_segments = false;
    std::string next{};
    group_digest digest{};
    std::int64_t begun_at = 0;   // a date in milliseconds
    std::string last_failure{};  // of the slice `next`
  };

  void run(const scrub_pace& pace);
  // Both return false when they have reached the end, or damage.
  bool read_on(group_id group, group_read& progress);
  bool check_more_pages(page_position& position);
  [[nodiscard]] std::vector<group_id> stored_groups() const;
  void drop_old_file_if_sound();

  const replica_writer& writer_;
  MDB_env* const environment_;
  const std::filesystem::path directory_;
  std::thread thread_;

  mutable std::mutex mutex_;  // guards the following
  std::condition_variable wakeup_;
  bool is_stopping_ = false;
  std::map<group_id, bool> requested_;  // true: it is urgent
  std::map<group_id, group_digest> digests_;
  std::map<group_id, error> damaged_;
  std::optional<std::string> damaged_page_;
};

}  // namespace posthorn
