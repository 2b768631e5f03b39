// The bin of a node lists what operators have emptied, moved and deleted, until they undo it or its time is over.
//
// Owns      the list. The messages are in the store, and the actor of their queue changes list and store together.
// Threads   any.
// Limits    beyond `entries_max`, the oldest entries are erased early.
#pragma once

#include "base/result.hpp"
#include "mailbox/queue/trash_entry.hpp"

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string_view>
#include <vector>

namespace posthorn {

class broker;

class message_trash {
public:
  static constexpr std::chrono::milliseconds keeping_time = std::chrono::hours{24};
  static constexpr std::size_t entries_max = 10'000;
  // A filter may leave an entry with a range for each message. One batch erases so many, and the last one the entry.
  static constexpr std::size_t ranges_at_once = 1024;

  // Whoever fills, undoes or erases an entry holds a claim on it, so that nobody else does. It ends with its last copy.
  using claim = std::shared_ptr<const trash_id>;

  // The id is a date in milliseconds, or a little more: headers of moved messages name it, and outlive a restart.
  [[nodiscard]] claim claim_new(std::int64_t date);
  // `unreachable`: there is no such entry. `refused`: another has the claim.
  [[nodiscard]] result<claim> claim_entry(trash_id id);

  void add(const trash_entry& part);
  void remove(trash_id id);
  // The mailbox is erased, with all that it had in the bin.
  void remove_all_of(mailbox_id mailbox);
  // The virtual host is deleted: its entries are due at once.
  void expire_all_of(std::string_view vhost);

  [[nodiscard]] std::optional<trash_entry> find(trash_id id) const;
  // Visits all entries, the oldest first. The visitor must not call the bin.
  void for_each(const std::function<void(const trash_entry&)>& visit) const;
  // The entries that came before this time, and those that are too many.
  [[nodiscard]] std::vector<trash_id> due(std::int64_t before) const;

private:
  [[nodiscard]] claim make_claim(trash_id id);

  mutable std::mutex mutex_;
  std::map<trash_id, trash_entry> entries_;
  std::map<trash_id, std::weak_ptr<const trash_id>> claims_;
  trash_id last_{};
};

// Erases an entry and its messages. `done` is called once, on any thread, when that is durable or has failed.
void erase_bin_entry(broker& node, const message_trash::claim& which, std::function<void(result<void>)> done);
// Erases the entries whose time is over, and all of them when the disk is low. Called once a second; waits for nothing.
void sweep_bin(broker& node);

using message_bin [[deprecated("use message_trash")]] = message_trash;

}  // namespace posthorn
