#include "persist/tables/pending_erasures.hpp"

#include "persist/lmdb/keys.hpp"
#include "persist/tables/message_record.hpp"
#include "persist/tables/stream_spans.hpp"

#include <algorithm>
#include <cstdint>
#include <iterator>
#include <limits>

namespace posthorn {

namespace {

constexpr sequence last_sequence{std::numeric_limits<std::uint64_t>::max()};
// How many bytes one slice erases at most. A version before 3 wrote large bodies as one value each.
constexpr std::size_t slice_size_max = std::size_t{32} << 20;

}  // namespace

result<pending_erasure> read_erasure(const cursor::item& item) {
  if (item.key.size() != message_key::size || item.value.size() != 8)
    return corrupted("a record in table graves has an invalid size");
  return pending_erasure{message_key::mailbox_of(item.key),
                         {message_key::sequence_of(item.key), {id_key::read(item.value)}}};
}

bool covers(const erasure_map& erasures, mailbox_id mailbox, sequence at) noexcept {
  auto found = erasures.upper_bound({mailbox, at});
  if (found == erasures.begin()) return false;
  --found;
  return found->first.first == mailbox && at <= found->second;
}

result<void> pending_erasures::open(const write_transaction& txn) {
  const int opened = mdb_dbi_open(txn.handle(), "stream_spans", MDB_CREATE, &stream_spans_);
  if (auto r = check_lmdb(opened, "opening a table"); !r) return r;
  return check_lmdb(mdb_dbi_open(txn.handle(), "graves", MDB_CREATE, &table_), "opening a table");
}

result<void> pending_erasures::read(const read_transaction& txn) {
  auto c = cursor::open(txn.handle(), table_);
  if (!c) return c.error();
  auto item = c->first();
  for (; item && *item; item = c->next()) {
    const auto r = read_erasure(**item);
    if (!r) return r.error();
    messages_[{r->mailbox, r->messages.first}] = r->messages.last;
  }
  if (!item) return item.error();
  on_committed();
  return {};
}

result<std::vector<sequence_range>> pending_erasures::of_mailbox(const read_transaction& txn,
                                                                 mailbox_id mailbox) const {
  std::vector<sequence_range> out;
  auto c = cursor::open(txn.handle(), table_);
  if (!c) return c.error();
  auto item = c->seek(message_key{mailbox, {0}});
  for (; item && *item; item = c->next()) {
    const auto r = read_erasure(**item);
    if (!r) return r.error();
    if (r->mailbox != mailbox) break;
    out.push_back(r->messages);
  }
  if (!item) return item.error();
  return out;
}

// --- in a transaction -------------------------------------------------------------------------------------------

result<void> pending_erasures::add(write_transaction& txn, mailbox_id mailbox, sequence_range range) {
  if (auto r = erase_stream_spans(txn, stream_spans_, mailbox, range); !r) return r;
  // Ranges that overlap become one, because `covers` looks at the nearest one alone.
  for (auto behind = messages_.upper_bound({mailbox, range.last}); behind != messages_.begin();) {
    const auto [key, last] = *std::prev(behind);
    if (key.first != mailbox || last < range.first) break;
    range = {std::min(range.first, key.second), std::max(range.last, last)};
    if (auto r = txn.erase(table_, message_key{mailbox, key.second}); !r) return r;
    change(key, std::nullopt);
  }
  if (auto r = txn.put(table_, message_key{mailbox, range.first}, id_key{range.last.value}); !r) return r;
  change({mailbox, range.first}, range.last);
  return {};
}

result<void> pending_erasures::add_mailbox(write_transaction& txn, mailbox_id mailbox) {
  return add(txn, mailbox, {{0}, last_sequence});
}

result<void> pending_erasures::free_place(write_transaction& txn, cursor& messages, mailbox_id mailbox,
                                          sequence at) {
  if (!covers(mailbox, at)) return {};
  const auto [key, last] = *std::prev(messages_.upper_bound({mailbox, at}));
  if (auto r = posthorn::erase_messages(messages, mailbox, {at, at}, SIZE_MAX); !r) return r.error();
  if (auto r = txn.erase(table_, message_key{mailbox, key.second}); !r) return r;
  change(key, std::nullopt);
  if (key.second < at) {
    if (auto r = add(txn, mailbox, {key.second, {at.value - 1}}); !r) return r;
  }
  return at < last ? add(txn, mailbox, {{at.value + 1}, last}) : result<void>{};
}

void pending_erasures::add_exchange(mailbox_id exchange) { exchanges_added_.insert(exchange); }

result<void> pending_erasures::erase_slice(write_transaction& txn, const store_tables& tables,
                                           std::size_t count_max) {
  if (!messages_.empty()) return erase_messages(txn, tables.messages, count_max);
  if (!exchanges_.empty()) return erase_seen(txn, tables.seen, count_max);
  return {};
}

result<void> pending_erasures::erase_messages(write_transaction& txn, table_id messages,
                                              std::size_t count_max) {
  auto c = cursor::open(txn.handle(), messages);
  if (!c) return c.error();
  std::size_t size = 0;
  while (count_max > 0 && size < slice_size_max && !messages_.empty()) {
    const auto [range, last] = *messages_.begin();
    const auto [mailbox, first] = range;
    const auto erased =
        posthorn::erase_messages(*c, mailbox, {first, last}, count_max, slice_size_max - size);
    if (!erased) return erased.error();
    count_max -= erased->count;
    size += erased->size;
    if (erased->rest) break;  // the next slice goes on with it
    if (auto r = txn.erase(table_, message_key{mailbox, first}); !r) return r;
    change(range, std::nullopt);
    // An empty range is work, too: a client may delete as many empty queues at once as it likes.
    if (count_max > 0) --count_max;
  }
  return {};
}

result<void> pending_erasures::erase_seen(write_transaction& txn, const seen_table& seen,
                                          std::size_t count_max) {
  const auto exchange = *exchanges_.begin();
  const auto erased = seen.erase(txn, exchange, count_max);
  if (!erased) return erased.error();
  if (*erased < count_max) exchange_erased_ = exchange;
  return {};
}

// --- and after it -----------------------------------------------------------------------------------------------

void pending_erasures::change(const erasure_map::key_type& range, std::optional<sequence> last) {
  const auto found = messages_.find(range);
  messages_before_.emplace_back(range,
                                found == messages_.end() ? std::nullopt : std::optional{found->second});
  if (last) {
    messages_[range] = *last;
  } else if (found != messages_.end()) {
    messages_.erase(found);
  }
}

void pending_erasures::on_committed() {
  messages_before_.clear();
  exchanges_.merge(exchanges_added_);
  exchanges_added_.clear();
  if (exchange_erased_) exchanges_.erase(*exchange_erased_);
  exchange_erased_.reset();
  count_.store(messages_.size() + exchanges_.size(), std::memory_order_relaxed);
}

void pending_erasures::on_rolled_back() {
  exchanges_added_.clear();
  exchange_erased_.reset();
  for (auto before = messages_before_.rbegin(); before != messages_before_.rend(); ++before) {
    if (before->second) {
      messages_[before->first] = *before->second;
    } else {
      messages_.erase(before->first);
    }
  }
  messages_before_.clear();
}

}  // namespace posthorn
