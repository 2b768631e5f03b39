#include "persist/tables/store_tables.hpp"

#include "persist/lmdb/keys.hpp"
#include "persist/lmdb/record.hpp"

#include <algorithm>
#include <span>
#include <utility>

namespace posthorn {

namespace {

constexpr std::string_view last_removed_key = "last-removed";

constexpr auto version_bytes = [] { return std::as_bytes(std::span{&store_version, 1}); };

// An older store has tables and records that this version reads as they are. It gets its new version in the transaction
// that makes the tables it lacks, before anything is written that a program of its own version would misread.
result<void> raise_version(write_transaction& txn, table_id meta) {
  const auto stored = find(txn.handle(), meta, as_key("version"));
  if (!stored) return stored.error();
  const auto now = version_bytes();
  if (*stored && std::equal(now.begin(), now.end(), (*stored)->begin(), (*stored)->end())) return {};
  return put_store_version(txn, meta);
}

std::uint64_t size_of_pages(const MDB_stat& stat) noexcept {
  return (stat.ms_branch_pages + stat.ms_leaf_pages + stat.ms_overflow_pages) * stat.ms_psize;
}

}  // namespace

std::uint64_t size_of_table(MDB_txn* txn, table_id table) noexcept {
  MDB_stat stat{};
  return mdb_stat(txn, table, &stat) == MDB_SUCCESS ? size_of_pages(stat) : 0;
}

std::uint64_t size_of_tables(MDB_txn* txn) noexcept {
  std::uint64_t size = 0;
  constexpr table_id first = 1;  // 0 are the free pages
  MDB_stat stat{};
  for (auto table = first; mdb_stat(txn, table, &stat) == MDB_SUCCESS; ++table) size += size_of_pages(stat);
  return size;
}

result<mailbox_id> read_last_removed_actor(MDB_txn* txn, table_id meta) {
  const auto found = find(txn, meta, as_key(last_removed_key));
  if (!found) return found.error();
  if (!*found) return mailbox_id{};
  const auto content = read_plain_record(**found, 0);
  if (!content || content->size() != sizeof(mailbox_id))
    return corrupted("in table meta: the id of the last removed actor is damaged");
  return mailbox_id{id_key::read(*content)};
}

result<void> note_removed_actor(write_transaction& txn, table_id meta, mailbox_id id) {
  const auto before = read_last_removed_actor(txn.handle(), meta);
  if (!before) return before.error();
  if (id <= *before) return {};
  const auto buffer = txn.reserve(meta, as_key(last_removed_key), record::header_size + sizeof id);
  if (!buffer) return buffer.error();
  write_record(*buffer, {0, id_key{id.value}}, 0);
  return {};
}

result<void> forget_removed_actors(write_transaction& txn, table_id meta) {
  return txn.erase(meta, as_key(last_removed_key));
}

result<void> put_store_version(write_transaction& txn, table_id meta) {
  return txn.put(meta, as_key("version"), version_bytes());
}

result<void> store_tables::open(write_transaction& txn) {
  for (const auto& [name, id] :
       {std::pair{"meta", &meta}, std::pair{"exchanges", &exchanges}, std::pair{"queues", &queues},
        std::pair{"bindings", &bindings}, std::pair{"messages", &messages}, std::pair{"groups", &groups},
        std::pair{"group_members", &group_members}, std::pair{"replicas", &replicas},
        std::pair{"replica_notes", &replica_notes}, std::pair{"stream_spans", &stream_spans},
        std::pair{"segments", &segments}}) {
    if (auto r = check_lmdb(mdb_dbi_open(txn.handle(), name, MDB_CREATE, id), "opening a table"); !r)
      return r;
  }
  if (auto r = actors.open(txn); !r) return r;
  if (auto r = events.open(txn); !r) return r;
  if (auto r = access.open(txn); !r) return r;
  if (auto r = seen.open(txn); !r) return r;
  if (auto r = deliveries.open(txn); !r) return r;
  if (auto r = bin.open(txn); !r) return r;
  if (auto r = receipts.open(txn); !r) return r;
  return raise_version(txn, meta);
}

}  // namespace posthorn
