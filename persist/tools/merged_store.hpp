// Makes one ordinary store of the pieces that the nodes of a cluster give (persist/tools/backup_pieces.hpp). It has no replicas, and its
// times are those of the wall clock. All outboxes are in it with their receipts, and its first start empties them.
//
// Threads   belongs to one.
// Errors    `overloaded`: there is no room. `corrupted`: a piece is none.
#pragma once

#include "persist/store.hpp"

#include <cstdint>
#include <filesystem>
#include <map>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace posthorn {

struct copied_definitions {
  std::map<std::string, recovered_vhost> vhosts;
  std::vector<access_record> access;

  // Adds those of one piece.
  result<void> add(std::string_view data);
};

class merged_store {
public:
  // It grows in the folder `scratch`, under a name that no store has. What an interrupted one has left there is removed.
  // `refused`: another one is growing there.
  static result<std::unique_ptr<merged_store>> begin(const std::filesystem::path& scratch);
  // Removes the folder.
  ~merged_store();
  merged_store(const merged_store&) = delete;
  merged_store& operator=(const merged_store&) = delete;

  // Takes a piece of any part but the definitions. That node's clock turns its times into dates by adding `clock_ahead`.
  result<void> add(node_number from, std::int64_t clock_ahead, std::string_view part, std::string data);
  // Closes the store, which is whole then, and moves it into that directory, on the same disk.
  result<void> finish(const copied_definitions& all, const std::filesystem::path& directory);

  // Those in outboxes count, too.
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
  std::uint64_t message_count_ = 0;
};

}  // namespace posthorn
