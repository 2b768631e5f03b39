// The interface of a node's store for its journal groups. The store receives only committed changes, and
// writes them shortly afterwards.
//
// Threads   the cluster's. No call blocks on the disk. Each `done` is called on that thread, never within the
//           call.
#pragma once

#include "mailbox/message/ids.hpp"
#include "persist/replicas/group_succession.hpp"

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

namespace posthorn::cluster {

// A node has read all of its replica of a group, and found no damage. Equal replicas have equal checks at the
// same index.
struct replica_check {
  group_id group{};
  std::uint64_t index = 0;  // 0 if the group changed during the read, so the fields below cannot be compared
  std::uint64_t messages = 0, hash = 0;

  friend bool operator==(const replica_check&, const replica_check&) = default;
};

// Names the bytes of a segment from `position` on.
struct patch_request {
  mailbox_id partition{};
  std::int64_t base = 0;
  std::uint64_t generation = 0, position = 0;
};

struct patch_progress {
  enum class phase : std::uint8_t { checking, needs_bytes, repaired, failed };
  phase at = phase::failed;
  patch_request wanted{};
  unsigned failure_count = 0;  // the number of responses that have failed to repair this record
};

class replica_store {
public:
  replica_store() = default;
  virtual ~replica_store() = default;
  replica_store(const replica_store&) = delete;
  replica_store& operator=(const replica_store&) = delete;

  // The group's entries up to this index are durable in the store, so the log may discard them. A restart
  // resumes after this index.
  [[nodiscard]] virtual std::uint64_t stored_index(group_id group) const = 0;
  // Applies the committed `change`, which ends at `index`. It is null for an internal entry of the group. Its
  // messages and records are readable at once. The change is accepted even if `has_room` is false.
  virtual void carry_out(group_id group, std::uint64_t index, std::shared_ptr<const std::string> change) = 0;
  // Calls `done` when everything applied so far is readable, including the states, timers and histories of
  // actors.
  virtual void when_readable(group_id group, std::function<void()> done) = 0;
  // Returns false while 16 MiB are waiting to be written.
  [[nodiscard]] virtual bool has_room() const = 0;
  // Returns true if the disk has no space for new messages.
  [[nodiscard]] virtual bool is_full() const = 0;
  // Returns how long requests have been waiting since the store last finished one.
  [[nodiscard]] virtual std::chrono::milliseconds stalled_for() const { return {}; }
  // `told` is called when a stored index has grown, or `has_room` or `is_full` may have changed.
  virtual void on_progress(std::function<void()> told) = 0;

  // A copy consists of slices, each of which replaces its range of keys. The copy corresponds to the stored
  // index that the source had before the first slice was read. Later slices may be newer; applying the
  // entries after that index makes the copy consistent.
  struct slice {
    std::string data;
    std::string next;  // names the next slice; empty: this is the last
  };
  // Like `erase`, but keeps the intact messages of streams and segments of partitions, which never change once
  // they are committed. `done` gets their description, which is empty if nothing is left.
  virtual void begin_copy(group_id group, std::function<void(std::string)> done) = 0;
  // The first slice has the empty name. The slices leave out what the receiver has `kept`, which is not null.
  virtual void read_slice(group_id group, std::string name, std::shared_ptr<const std::string> kept,
                          std::function<void(slice)> done) = 0;
  // `done` gets false if there is no free space or the data cannot be decoded.
  virtual void write_slice(group_id group, std::string data, std::function<void(bool)> done) = 0;
  virtual void end_copy(group_id group, std::uint64_t index, std::function<void()> done) = 0;

  // Makes these unreplicated mailboxes of the node the group's content at index 1, in place. Nothing may
  // write to them any more. The group also gets the names of ended runs in these ranges.
  virtual void adopt(group_id group, std::vector<mailbox_id> mailboxes, std::vector<std::string> name_ranges,
                     std::function<void()> done) = 0;
  // Erases the group's content, because the node is no longer a replica of it.
  virtual void erase(group_id group, std::function<void()> done) = 0;

  // Makes everything durable that was applied to the group so far.
  virtual void write_out(group_id group, std::function<void()> done) = 0;
  // Makes the content of a group that has stopped the content of its successors at index 1, in place.
  virtual void pass_on(group_succession plan, std::function<void()> done) = 0;

  // Returns what is wrong with each damaged replica. A replica stays damaged until it is erased or patched.
  [[nodiscard]] virtual std::map<group_id, std::string> damaged_groups() const = 0;
  virtual void mark_damaged(group_id group, std::string why) = 0;
  // Reads the replica in the background, as the store also does periodically by itself. An urgent check runs
  // without pauses.
  virtual void check(group_id group, bool is_urgent) = 0;
  // Returns the checks that have ended without damage since the last call.
  [[nodiscard]] virtual std::vector<replica_check> take_checks() = 0;

  // Each call runs one step of a repair in place. It gets the bytes that the previous step has asked for, if any.
  using patcher = std::function<void(std::string, std::function<void(const patch_progress&)>)>;
  // Returns null if the damage is not in a segment.
  [[nodiscard]] virtual patcher begin_patch(group_id /*group*/) { return nullptr; }
  // `done` gets no bytes if this store lacks them.
  virtual void read_patch(const patch_request& /*wanted*/, std::function<void(std::string)> done) {
    std::exchange(done, nullptr)({});
  }
};

}  // namespace posthorn::cluster
