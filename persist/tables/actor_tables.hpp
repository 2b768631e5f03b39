// The tables of durable actors: `actors`, `state`, `timers` with its index `timer_names`, `history`, and those
// of entry_tables.hpp.
//
// Threads   an object of this class is fixed after `open`; a transaction belongs to its thread.
// Errors    `corrupted`: a record is damaged, or the tables contradict each other. `refused`: a path is none, or a
//           state would take a mailbox or a path away from another.
#pragma once

#include "persist/lmdb/transaction.hpp"
#include "persist/tables/actor_records.hpp"
#include "persist/tables/entry_tables.hpp"
#include "persist/tables/replaced_records.hpp"

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn {

// These functions read and make single keys and values, for code that walks over the tables itself.
namespace actor_keys {

// The key has: when the timer is due (8 octets, big-endian), the path, a zero octet, the name.
[[nodiscard]] std::string timer(std::int64_t due, std::string_view path, std::string_view name);
// The key has: the path, a zero octet, the event's number (8 octets, big-endian).
[[nodiscard]] std::string event(std::string_view path, std::uint64_t number);

}  // namespace actor_keys

[[nodiscard]] result<actor_state> read_state_record(std::span<const std::byte> key,
                                                    std::span<const std::byte> value);
// The actor that a mailbox belongs to, and the last sequence that was used at least: the actor's state may know a later
// one.
struct mailbox_owner {
  std::string path;
  sequence used{};
};
[[nodiscard]] result<mailbox_owner> read_owner_record(std::span<const std::byte> key,
                                                      std::span<const std::byte> value);
[[nodiscard]] result<std::string> read_actor_record(std::span<const std::byte> key,
                                                    std::span<const std::byte> value);
[[nodiscard]] result<timer_record> read_timer_record(std::span<const std::byte> key,
                                                     std::span<const std::byte> value);
[[nodiscard]] result<std::int64_t> read_timer_index(std::span<const std::byte> key,
                                                    std::span<const std::byte> value);
[[nodiscard]] result<actor_event> read_event_record(std::span<const std::byte> key,
                                                    std::span<const std::byte> value);

class actor_tables {
public:
  // Makes those that are missing. The handles live on if the transaction commits.
  result<void> open(const write_transaction& txn);

  // Writes everything but the transfers, and erases no messages of forgotten actors. `writes` was checked.
  result<void> write(write_transaction& txn, const atomic_writes& writes) const;
  // Does the same for a replica, whose tables may be newer than `writes`: nothing is refused, and the last write counts.
  result<void> overwrite(write_transaction& txn, const atomic_writes& writes,
                         const replaced_records& skipped = {}) const;
  // Erases the actor's events from `first` to `last`. If `first` is 0, its state, timers and entries go, too.
  result<void> erase(write_transaction& txn, std::string_view path, std::uint64_t first = 0,
                     std::uint64_t last = UINT64_MAX) const;

  // These are the steps of `write`.
  result<void> put_state(write_transaction& txn, const actor_state& now) const;
  result<void> put_use(write_transaction& txn, const mailbox_use& use) const;
  result<void> set_timer(write_transaction& txn, const timer_record& timer) const;
  result<void> cancel_timer(write_transaction& txn, std::string_view path, std::string_view name) const;
  result<void> cancel_timers(write_transaction& txn, std::string_view path) const;
  result<void> append_event(write_transaction& txn, std::string_view path, std::uint64_t number,
                            std::span<const std::byte> bytes) const;
  result<void> prune_events(write_transaction& txn, std::string_view path, std::uint64_t last,
                            std::uint64_t first = 0) const;

  // Returns true if no actor has the path, and none has the mailbox.
  [[nodiscard]] bool are_unused(MDB_txn* txn, std::string_view path, mailbox_id mailbox) const noexcept;
  [[nodiscard]] result<std::optional<std::string>> path_of(MDB_txn* txn, mailbox_id mailbox) const;
  // Returns a cursor over the table whose keys are the mailboxes of all actors.
  [[nodiscard]] result<cursor> mailboxes(MDB_txn* txn) const { return cursor::open(txn, actors_); }
  // The last mailbox below `end` that belongs to an actor; 0: none does.
  [[nodiscard]] result<mailbox_id> last_mailbox(MDB_txn* txn, mailbox_id end = {UINT64_MAX}) const;
  // `used` comes from the table `actors` if that knows a later one.
  [[nodiscard]] result<std::optional<actor_state>> state_of(MDB_txn* txn, std::string_view path) const;
  // Lists in order the paths of actors with a state that begin with `prefix`, and are behind `after`.
  [[nodiscard]] result<std::vector<std::string>> paths(MDB_txn* txn, std::string_view prefix,
                                                       std::string_view after, std::size_t count_max) const;
  // Leaves out forgotten actors.
  [[nodiscard]] result<std::vector<std::string>> select(MDB_txn* txn, const actor_selection& which) const;
  [[nodiscard]] result<bool> has_timer(MDB_txn* txn, std::string_view path, std::string_view name) const;
  [[nodiscard]] const entry_tables& entries() const noexcept { return entries_; }
  // The actor of a mailbox: nothing if it has none, `corrupted` if its state does not say the same.
  [[nodiscard]] result<std::optional<actor_state>> actor_of(MDB_txn* txn, mailbox_id mailbox) const;
  [[nodiscard]] result<std::vector<timer_record>> timers_due(MDB_txn* txn, std::int64_t until,
                                                             std::size_t count_max, std::int64_t from,
                                                             std::string_view from_path = {}) const;
  [[nodiscard]] result<std::vector<timer_record>> timers_of(MDB_txn* txn, std::string_view path,
                                                            std::size_t count_max) const;
  [[nodiscard]] result<std::optional<std::int64_t>> next_timer_due(MDB_txn* txn, std::int64_t after) const;
  [[nodiscard]] result<std::vector<actor_event>> history(MDB_txn* txn, std::string_view path,
                                                         std::uint64_t from, std::size_t count_max) const;

private:
  [[nodiscard]] result<std::optional<mailbox_owner>> owner_of(MDB_txn* txn, mailbox_id mailbox) const;
  result<void> claim_mailbox(write_transaction& txn, const actor_state& now) const;
  result<void> take_mailbox(write_transaction& txn, const actor_state& now) const;
  result<void> put_state_record(write_transaction& txn, const actor_state& now) const;
  result<void> forget(write_transaction& txn, const actor_state& gone) const;
  result<void> write_timers_and_events(write_transaction& txn, const atomic_writes& writes,
                                       const replaced_records& skipped) const;
  result<void> erase_state(write_transaction& txn, std::string_view path) const;

  table_id actors_ = 0, state_ = 0, timers_ = 0, timer_names_ = 0, history_ = 0;
  entry_tables entries_;
};

}  // namespace posthorn
