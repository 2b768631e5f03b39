// The trash of a node lists what operators have purged, moved and deleted, until they undo the action or the
// entry expires.
//
// Owns      the list. The messages are in the store, and the actor of their queue changes list and store together.
// Threads   any.
// Limits    beyond `entries_max`, the oldest entries are erased early.
#pragma once

#include "base/downtime.hpp"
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
  // After a filtered action, an entry may have one range for each message. Each batch erases up to this many
  // ranges, and the last batch erases the entry.
  static constexpr std::size_t ranges_at_once = 1024;

  // An exclusive lock on an entry, held while filling, undoing or erasing it. It is released with its last
  // copy.
  using claim = std::shared_ptr<const trash_id>;

  // The id is the time in milliseconds, or slightly more, because headers of moved messages refer to it and
  // survive a restart.
  [[nodiscard]] claim claim_new(std::int64_t date);
  // Returns `unreachable` if the entry does not exist, and `refused` if it is already claimed.
  [[nodiscard]] result<claim> claim_entry(trash_id id);
  // Returns true while any entry is claimed.
  [[nodiscard]] bool is_in_use() const;

  void add(const trash_entry& part);
  void remove(trash_id id);
  // Removes the entries of a mailbox that has been erased.
  void remove_all_of(mailbox_id mailbox);
  // Makes the entries of a deleted virtual host expire at once.
  void expire_all_of(std::string_view vhost);

  [[nodiscard]] std::optional<trash_entry> find(trash_id id) const;
  // Visits all entries, the oldest first. The visitor must not call this object.
  void for_each(const std::function<void(const trash_entry&)>& visit) const;
  // Returns when the entry has been kept for `keeping_time`, apart from the node's stops.
  [[nodiscard]] static std::int64_t expiry_of(const trash_entry& entry, const downtime& stops) noexcept;
  // Returns the entries that have expired, and those in excess of `entries_max`.
  [[nodiscard]] std::vector<trash_id> due(std::int64_t now, const downtime& stops) const;

private:
  [[nodiscard]] claim make_claim(trash_id id);

  mutable std::mutex mutex_;
  std::map<trash_id, trash_entry> entries_;
  std::map<trash_id, std::weak_ptr<const trash_id>> claims_;
  trash_id last_{};
};

// Erases an entry and its messages. `done` is called once, on any thread, when that is durable or has failed.
void erase_bin_entry(broker& node, const message_trash::claim& which, std::function<void(result<void>)> done);
// Erases the expired entries, or all entries when disk space is low. Called once a second; does not block.
void sweep_bin(broker& node);

}  // namespace posthorn
