// A node's store, as its journal groups need it. It gets only what is committed, and writes that a moment later.
//
// Threads   the cluster's. No call waits for the disk, and each `done` is called there, never within the call.
#pragma once

#include "mailbox/message/ids.hpp"

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

namespace posthorn::cluster {

// A node has read all of its replica of a group, and found no damage. Equal replicas have equal checks at the same index.
struct replica_check {
  group_id group{};
  std::uint64_t index = 0;  // 0: the group changed meanwhile, so the following cannot be compared
  std::uint64_t messages = 0, hash = 0;

  friend bool operator==(const replica_check&, const replica_check&) = default;
};

class replica_store {
public:
  replica_store() = default;
  virtual ~replica_store() = default;
  replica_store(const replica_store&) = delete;
  replica_store& operator=(const replica_store&) = delete;

  // The group's entries up to this index are durable here, so the log may forget them. A start goes on behind it.
  [[nodiscard]] virtual std::uint64_t stored_index(group_id group) const = 0;
  // `change` was committed, and ends at `index`; it is null for an entry of the group's own. Messages and records can be read at
  // once. It is taken even without room.
  virtual void carry_out(group_id group, std::uint64_t index, std::shared_ptr<const std::string> change) = 0;
  // Calls `done` when the states, timers and histories of actors, and all else that was carried out so far, can be read too.
  virtual void when_readable(group_id group, std::function<void()> done) = 0;
  // False: 16 MiB wait for the store.
  [[nodiscard]] virtual bool has_room() const = 0;
  // The disk takes no new messages.
  [[nodiscard]] virtual bool is_full() const = 0;
  // `told` is called when a stored index has grown, or `has_room` or `is_full` may have changed.
  virtual void on_progress(std::function<void()> told) = 0;

  // A copy consists of slices, each of which replaces its range of keys. It stands for the stored index that the source had
  // before the first slice was read; later slices may be newer, which the entries behind that index put right.
  struct slice {
    std::string data;
    std::string next;  // names the next slice; empty: this is the last
  };
  // The first slice has the empty name.
  virtual void read_slice(group_id group, std::string name, std::function<void(slice)> done) = 0;
  // False: there is no room, or the data cannot be read.
  virtual void write_slice(group_id group, std::string data, std::function<void(bool)> done) = 0;
  virtual void end_copy(group_id group, std::uint64_t index, std::function<void()> done) = 0;

  // These mailboxes of the node's own, to which nobody writes any more, become the group's content at index 1, as they lie.
  virtual void adopt(group_id group, std::vector<mailbox_id> mailboxes, std::function<void()> done) = 0;
  // The node is no replica of the group any more.
  virtual void erase(group_id group, std::function<void()> done) = 0;

  // Returns what is wrong with each damaged replica. A replica stays damaged until it is erased.
  [[nodiscard]] virtual std::map<group_id, std::string> damaged_groups() const = 0;
  virtual void mark_damaged(group_id group, std::string why) = 0;
  // Reads the replica in the background, as the store also does by itself now and then. An urgent check makes no pauses.
  virtual void check(group_id group, bool is_urgent) = 0;
  // Returns the checks that have ended without damage since the last call.
  [[nodiscard]] virtual std::vector<replica_check> take_checks() = 0;
};

}  // namespace posthorn::cluster
