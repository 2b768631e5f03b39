// The values that a Raft group keeps on disk and sends to its replicas.
#pragma once

#include "cluster/links/links.hpp"

#include <algorithm>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

namespace posthorn::cluster {

struct replica {
  store_id store{};
  bool votes = false;

  friend bool operator==(const replica&, const replica&) = default;
};
using replica_set = std::vector<replica>;

[[nodiscard]] inline bool votes_in(const replica_set& replicas, store_id store) noexcept {
  return std::find(replicas.begin(), replicas.end(), replica{store, true}) != replicas.end();
}
[[nodiscard]] inline bool is_among(const replica_set& replicas, store_id store) noexcept {
  return std::any_of(replicas.begin(), replicas.end(),
                     [store](const replica& one) { return one.store == store; });
}

// Only journal groups distinguish these kinds. The values are stored on disk and must never be reused.
enum class entry_kind : std::uint8_t {
  own = 0,
  change = 1,   // `data` is a change, or a piece of one
  release = 2,  // no leader from before this entry still uses its lease
};

struct group_entry {
  std::uint64_t term = 0;
  std::string data{};      // is empty in the entry with which a leader begins its term
  replica_set replicas{};  // if not empty, the membership from this entry on
  entry_kind kind = entry_kind::own;
  std::uint64_t rest = 0;  // bytes of this change that follow in later entries
  // No leader's lease is longer than the shortest one plus this many milliseconds, until a later entry is committed.
  std::uint16_t lease_extension = 0;

  friend bool operator==(const group_entry&, const group_entry&) = default;
};
using group_entry_ptr = std::shared_ptr<const group_entry>;

// A snapshot replaces all entries up to its index.
struct group_snapshot {
  std::uint64_t index = 0, term = 0;
  replica_set replicas{};
  std::string data{};
  std::uint16_t lease_extension = 0;  // of the entry at `index`
};
using group_snapshot_ptr = std::shared_ptr<const group_snapshot>;

struct group_marks {
  std::uint64_t term = 0;
  store_id vote{};
  std::uint64_t commit = 0;  // may lag on disk: it is only a starting point after a restart
  bool lacks_store = false;  // the replica discarded its data and has no full copy yet
  // If not 0, the replica's last write in this term was damaged, so it may lack entries that it has
  // acknowledged.
  std::uint64_t doubted_term = 0;
};

// The state from which a replica starts.
struct group_state {
  group_marks marks{};
  group_snapshot_ptr snapshot{};
  std::vector<group_entry_ptr> entries{};  // follow the snapshot, or begin at index 1
};

// A change of a `group_state`, which becomes durable as a whole or not at all.
struct group_write {
  group_id group{};
  group_marks marks{};
  group_snapshot_ptr snapshot{};
  bool replaces_log = false;  // the snapshot came from a leader: all entries are discarded
  std::uint64_t first = 0;    // `entries` replace the log from this index on
  std::vector<group_entry_ptr> entries{};
};

struct raft_note {
  // The values are sent between nodes and must never be reused.
  enum class kind : std::uint8_t {
    append = 0,     // `entries` follow the one at `index`
    appended = 1,   // the log matches up to `index`; or it lacks `rejected`, and may match up to `index`
    ask_vote = 2,   // the candidate's log ends at `index`
    vote = 3,       // the voter's log ends at `index`
    take_over = 4,  // the leader, whose log ends at `index`, transfers leadership
    piece = 5,      // `data` is at `offset` in the snapshot of `index`; empty data offers the snapshot
    fetch = 6,      // asks for that piece
  };
  kind what = kind::append;
  store_id peer{};  // the receiver of an outgoing note, or the sender of an incoming one
  std::uint64_t term = 0, index = 0, index_term = 0;
  std::uint64_t commit = 0, rejected = 0;
  std::uint64_t acknowledged = 0;  // entries that the receiver has reported as durable to this leader
  bool is_trial = false;           // a pre-vote, which is not binding
  bool is_handed_over = false;     // the candidate asks with the consent of the leader
  bool is_granted = false;
  std::vector<group_entry_ptr> entries{};
  std::uint64_t offset = 0, size = 0;
  replica_set replicas{};
  std::string data{};
  std::uint64_t first_index = 0;  // in a piece: where the leader's log begins
  // The remaining fields are for journal groups. A leader sets `needed_from` to say which entries some
  // replica still needs; a follower sets the other fields in its response.
  std::uint64_t needed_from = 0;
  // The follower was still in this term after it got the leader's frame with this timestamp.
  std::uint64_t echo = 0;
  bool lacks_store = false;
  bool may_have_lost_entries = false;  // this rejection also takes back what the follower has acknowledged
};

}  // namespace posthorn::cluster
