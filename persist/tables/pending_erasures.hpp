// Messages that are gone, but whose records still stand in the store. A purge, or the end of a long queue, would keep every
// commit waiting if it erased them all at once; so a range of them is recorded as gone in one step, and erased in slices.
// The ranges stand in the table `graves`: docs/internals/store.md.
//
// What a deleted exchange had seen (table `seen`) is erased in the same way. That is noted in memory only, because the next
// start finds by itself whatever belongs to no exchange.
//
// Threads   `empty` and `of_mailbox` may be called from any thread; all else belongs to the committer, as all writing does.
#pragma once

#include "base/result.hpp"
#include "mailbox/message/ids.hpp"
#include "persist/lmdb/transaction.hpp"
#include "persist/tables/store_tables.hpp"

#include <atomic>
#include <cstddef>
#include <map>
#include <optional>
#include <set>
#include <utility>
#include <vector>

namespace posthorn {

// How many records one commit erases itself. All others become pending erasures.
inline constexpr std::size_t erased_at_once_max = 10'000;

struct pending_erasure {
  mailbox_id mailbox{};
  sequence_range messages{};
};
// Reads a record of the table `graves`, or says what is wrong with it.
[[nodiscard]] result<pending_erasure> read_erasure(const cursor::item& item);

// The last sequence of each range, by its mailbox and its first sequence.
using erasure_map = std::map<std::pair<mailbox_id, sequence>, sequence>;

[[nodiscard]] bool covers(const erasure_map& erasures, mailbox_id mailbox, sequence at) noexcept;

class pending_erasures {
public:
  // Makes the table if it is missing. Its handle lives on if the transaction commits.
  result<void> open(const write_transaction& txn);
  // Reads what the last run of the node has left. Before anything else is done with an object.
  result<void> read(const read_transaction& txn);

  // Each of these is part of the transaction, and is taken back if that does not commit.
  result<void> add(write_transaction& txn, mailbox_id mailbox, sequence_range range);
  result<void> add_mailbox(write_transaction& txn, mailbox_id mailbox);
  // Erases one message of a range at once, and takes it out of the range, so that its place can be written again.
  result<void> free_place(write_transaction& txn, cursor& messages, mailbox_id mailbox, sequence at);
  void add_exchange(mailbox_id exchange);
  // Erases up to `count_max` records of the tables.
  result<void> erase_slice(write_transaction& txn, const store_tables& tables, std::size_t count_max);

  // One of these ends the transaction.
  void on_committed();
  void on_rolled_back();

  [[nodiscard]] bool empty() const noexcept { return count_.load(std::memory_order_relaxed) == 0; }
  [[nodiscard]] const erasure_map& messages() const noexcept { return messages_; }
  [[nodiscard]] bool covers(mailbox_id mailbox, sequence at) const noexcept {
    return posthorn::covers(messages_, mailbox, at);
  }
  // The ranges of one mailbox as the transaction sees them, so that they fit the messages that it sees: an erasure may end
  // between a look at this object and one at the messages.
  [[nodiscard]] result<std::vector<sequence_range>> of_mailbox(const read_transaction& txn,
                                                               mailbox_id mailbox) const;

private:
  // Without `last`, the range is gone.
  void change(const erasure_map::key_type& range, std::optional<sequence> last);
  result<void> erase_messages(write_transaction& txn, table_id messages, std::size_t count_max);
  result<void> erase_seen(write_transaction& txn, const seen_table& seen, std::size_t count_max);

  table_id table_ = 0, stream_spans_ = 0;
  erasure_map messages_;
  std::set<mailbox_id> exchanges_;  // deleted ones, which may have left something in the table `seen`

  // Changes of the transaction under way. Of each range, what was there before: a copy of the whole map for each commit
  // takes tens of milliseconds when 10,000 queues are deleted.
  std::vector<std::pair<erasure_map::key_type, std::optional<sequence>>> messages_before_;
  std::set<mailbox_id> exchanges_added_;
  std::optional<mailbox_id> exchange_erased_;

  std::atomic<std::size_t> count_{0};  // ranges and exchanges
};

}  // namespace posthorn
