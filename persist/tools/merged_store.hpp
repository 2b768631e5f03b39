// Merges the backup pieces of a cluster's nodes (persist/tools/backup_pieces.hpp) into one standalone store.
// It has no replicas, and its times are wall-clock times. It contains all outboxes with their receipts, and
// its first start empties them.
//
// Threads   belongs to one thread.
// Errors    `overloaded`: the disk is full. `corrupted`: a piece is invalid.
#pragma once

#include "persist/store.hpp"

#include <cstdint>
#include <filesystem>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace posthorn {

struct copied_definitions {
  std::map<std::string, recovered_vhost> vhosts;
  std::vector<access_record> access;

  // Adds the definitions in one piece.
  result<void> add(std::string_view data);
};

class merged_store {
public:
  // Builds the store in the directory `scratch`, under a name that no store has, and removes what an
  // interrupted merge left there. Fails with `refused` if another merge is running there.
  static result<std::unique_ptr<merged_store>> begin(const std::filesystem::path& scratch);
  // Removes the folder.
  ~merged_store();
  merged_store(const merged_store&) = delete;
  merged_store& operator=(const merged_store&) = delete;

  // Call this first, or partitions and coordinators lose their records.
  void expect(const copied_definitions& all);
  // Adds a piece of any part except the definitions. Adding `clock_ahead` to a time of node `from` gives a
  // date.
  result<void> add(node_number from, std::int64_t clock_ahead, std::string_view part, std::string data);
  // Completes and closes the store, and moves it into `directory`, which must be on the same disk.
  result<void> finish(const copied_definitions& all, const std::filesystem::path& directory);

  // Includes the messages in outboxes.
  [[nodiscard]] std::uint64_t message_count() const noexcept { return message_count_; }

private:
  merged_store(std::filesystem::path scratch, directory_lock lock)
      : scratch_{std::move(scratch)}, lock_{std::move(lock)} {}

  result<void> add_notes(std::string_view data, std::int64_t clock_ahead);
  result<void> add_slice(std::optional<node_number> owner, std::string data);
  void add_receipt(receipt one);

  const std::filesystem::path scratch_;
  const directory_lock lock_;
  std::unique_ptr<store> store_;
  std::map<std::pair<mailbox_id, node_number>, receipt> receipts_;
  std::set<mailbox_id> topic_mailboxes_;
  std::vector<mailbox_record> transactions_;
  std::uint64_t message_count_ = 0;
};

}  // namespace posthorn
