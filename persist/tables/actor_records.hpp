// The records of a durable actor in the store: its state, its timers, the events of its history, and the messages that its
// turns send.
//
// Plain values. docs/internals/store.md has how they stand on disk, persist/tables/actor_tables.hpp reads and writes them.
#pragma once

#include "base/result.hpp"
#include "mailbox/kafka/log_write.hpp"
#include "mailbox/message/envelope.hpp"
#include "mailbox/message/ids.hpp"
#include "mailbox/queue/deduplication.hpp"
#include "mailbox/queue/trash_entry.hpp"
#include "persist/tables/actor_state.hpp"

#include <cstddef>
#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace posthorn {

// In octets. Neither a path nor a timer's name is empty; a path has no zero octet. Together they fit into a key.
inline constexpr std::size_t actor_path_size_max = 400;
inline constexpr std::size_t timer_name_size_max = 100;
// The size of one state, of one event, and of the message of a timer, in bytes.
inline constexpr std::size_t actor_value_size_max = std::size_t{256} << 20;

// A message appended to another mailbox. That mailbox must belong to a durable queue or an actor, or its messages are
// erased after the next start: the first message to a new actor comes with the actor's first state.
struct transfer {
  mailbox_id to{};
  sequence at{};
  envelope_ptr message;
  std::int64_t expires_at = 0;  // milliseconds since 1970; 0: never
  bool transient = false;       // The next start erases it. A Raft group has no such messages.
};

struct state_write {
  actor_state now;
  // The actor is removed, with its state, timers, history and entries, and the messages of its mailbox. Only path and
  // mailbox are looked at.
  bool forget = false;
  // The store already lists this actor as living, with this mailbox, which saves a read of the tables. This flag is not stored.
  bool is_update = false;
};

// Stands in front of `timer_record::due` when that is a date of the wall clock, and not the end of a duration: the two do
// not go on alike, so that each kind has an order of its own.
inline constexpr std::int64_t by_date = std::int64_t{1} << 62;

// One path and name have at most one timer; setting it again replaces it.
struct timer_record {
  std::string path, name;
  std::int64_t due = 0;     // milliseconds since 1970; with `by_date` added, by the wall clock
  std::int64_t period = 0;  // milliseconds; 0: once
  envelope_ptr message;     // may be null
};

struct timer_write {
  timer_record timer;
  bool cancel =
      false;  // only path and name are looked at; without a name, all timers of the path are cancelled
};

// One event of an actor's history. Numbers grow; the actor chooses them.
struct actor_event {
  std::string path;
  std::uint64_t number = 0;
  std::vector<std::byte> bytes;

  friend bool operator==(const actor_event&, const actor_event&) = default;
};

// A keyed value that belongs to an actor: an entry of one of its maps, or its value in an index.
struct actor_entry {
  // A key is one of these two bytes and a name. That of a map continues with a zero byte and the map's key.
  static constexpr char index_tag = 'i', map_tag = 'm';
  // See persist/tables/encrypted_map.hpp.
  static constexpr char encrypted_map_tag = 'h';
  // The first comes before the name of a sorted list. The second is the whole key of the change feed's last revision.
  static constexpr char row_tag = 'l', revision_tag = 'v';
  // See durable/outputs/output_log.hpp.
  static constexpr char output_tag = 'o';
  // In bytes. `key_size_max` limits the keys of maps and the values of indexes.
  static constexpr std::size_t name_size_max = 32, key_size_max = 200;

  std::string key;
  std::vector<std::byte> value{};

  friend bool operator==(const actor_entry&, const actor_entry&) = default;
};

struct entry_write {
  // The values are stored.
  enum class action : std::uint8_t { put = 0, erase = 1, erase_prefix = 2 };

  std::string path;
  actor_entry entry;
  action what = action::put;
};

// Selects living actors, in the order of their paths.
struct actor_selection {
  std::string prefix{}, after{};
  std::size_t count_max = 100;
  // If an index is named, `prefix` must contain the whole kind and its '/'.
  std::string index{}, value{};
  std::function<bool(std::string_view)> accepts{};  // gets a path; null accepts all
};

// Selects a range of an index. The *position* of an actor is its sort key, if the index has them, and then its id.
struct index_scan {
  std::string prefix{};  // the path of the kind, with its '/'
  std::string index{}, value{};
  std::size_t sort_key_size = 0;  // An actor's entry has this many bytes after `value`.
  std::string from{}, before{};   // positions; an empty one is no bound
  bool is_descending = false;
  std::size_t count_max = 100;

  [[nodiscard]] bool covers(std::string_view position) const noexcept {
    return position >= from && (before.empty() || position < before);
  }
  // Returns true if `a` comes first.
  [[nodiscard]] bool precedes(std::string_view a, std::string_view b) const noexcept {
    return is_descending ? b < a : a < b;
  }
};

// How far an actor's mailbox was used by a turn that leaves the stored state as it is. The actor is known already.
struct mailbox_use {
  std::string path;
  mailbox_id mailbox{};
  sequence used{};
};

// A message that an exchange has seen, or has forgotten again.
struct seen_write {
  mailbox_id exchange{};
  seen_messages::change what;
};

// The messages that this node has last taken from one outbox of another node. It is written together with them, so that none is
// taken twice: ADR 16.
struct receipt {
  mailbox_id outbox{};
  node_number from{};
  std::uint64_t number = 0;           // counts the receipts of this outbox
  std::vector<sequence_range> taken;  // sequences in the outbox

  friend bool operator==(const receipt&, const receipt&) = default;
};

// A value that belongs to a mailbox, and is copied and erased with it. The store does not know what it means.
struct mailbox_record {
  mailbox_id of{};
  std::string key;    // up to 64 octets
  std::string value;  // empty: the record is erased
};

// These are written in one transaction with a mailbox's batch, whole or not at all. Writing it again changes nothing, as
// long as nothing newer of the same actor was written in between. Forgotten actors are forgotten first, so that one turn
// may replace an actor; then comes the rest, in the order of the fields.
struct atomic_writes {
  std::vector<transfer> transfers;
  std::vector<state_write> states;
  std::vector<timer_write> timers;
  std::vector<actor_event> events;
  // (path, number): events up to this number, which a snapshot (the state) has made needless.
  std::vector<std::pair<std::string, std::uint64_t>> prune_events;
  std::vector<mailbox_use> uses;
  std::vector<seen_write> seen;
  std::vector<trash_entry> binned{};  // parts of entries that come into the bin
  std::vector<trash_id> unbinned{};   // entries of the batch's mailbox that leave it
  std::vector<receipt> receipts{};
  std::vector<mailbox_record> records{};
  std::vector<entry_write> entries{};
  std::vector<kafka::log_write> logs{};

  // Returns true if it may make an actor's data larger, so that it has to wait on a full disk.
  [[nodiscard]] bool has_turn() const noexcept {
    return !states.empty() || !events.empty() || !entries.empty();
  }
  [[nodiscard]] bool changes_actors() const noexcept {
    return has_turn() || !timers.empty() || !prune_events.empty() || !uses.empty();
  }
};

[[nodiscard]] result<void> check_actor_path(std::string_view path);

// `refused`, with what is wrong: a store never writes such a thing, so whoever builds `atomic_writes` out of what
// others ask for looks here first.
[[nodiscard]] result<void> check(const atomic_writes& writes);

}  // namespace posthorn
