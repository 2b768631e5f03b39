#include "persist/store/restored_streams.hpp"

#include "mailbox/message/field_table.hpp"
#include "mailbox/queue/stream_gap.hpp"
#include "persist/lmdb/file_system.hpp"
#include "persist/lmdb/keys.hpp"
#include "persist/lmdb/record.hpp"
#include "persist/tables/replica_tables.hpp"

#include <algorithm>
#include <chrono>
#include <fstream>
#include <map>
#include <string>
#include <string_view>
#include <system_error>
#include <vector>

namespace posthorn {

namespace {

constexpr std::string_view restored_file = "restored", stream_gap_prefix = "gap";

std::string stream_gap_key(mailbox_id stream) {
  std::string key{stream_gap_prefix};
  big_endian::append(key, stream.value);
  return key;
}

result<sequence> decode_stream_gap(std::span<const std::byte> key, std::span<const std::byte> stored) {
  const auto bytes = read_plain_record(stored, seed_of_key(key));
  if (!bytes || bytes->size() != sizeof(std::uint64_t) || key.size() != stream_gap_key({}).size())
    return corrupted("in table meta: the record of a stream's gap is damaged");
  return sequence{big_endian::load<std::uint64_t>(bytes->data())};
}

result<std::map<mailbox_id, sequence>> read_stream_gaps(MDB_txn* txn, const store_tables& tables) {
  std::map<mailbox_id, sequence> out;
  auto c = cursor::open(txn, tables.meta);
  if (!c) return c.error();
  auto item = c->seek(as_key(stream_gap_prefix));
  for (; item && *item && as_text((*item)->key).starts_with(stream_gap_prefix); item = c->next()) {
    const auto end = decode_stream_gap((*item)->key, (*item)->value);
    if (!end) return end.error();
    out[{id_key::read((*item)->key.subspan(stream_gap_prefix.size()))}] = *end;
  }
  if (!item) return item.error();
  return out;
}

result<void> open_stream_gaps(write_transaction& txn, const store_tables& tables,
                              const recovered_store& recovered, std::int64_t date) {
  for (const auto& [id, mailbox] : recovered.mailboxes) {
    if (!mailbox.segments) continue;
    const auto last = replica_tables{txn.handle(), tables}.last_message(id);
    if (!last) return last.error();
    const auto earlier = read_stream_gap(txn.handle(), tables, id);
    if (!earlier) return earlier.error();
    const auto end = end_of_stream_gap(std::max({mailbox.used, *last, *earlier}), date);
    if (auto r = write_stream_gap(txn, tables, id, end); !r) return r;
  }
  return {};
}

}  // namespace

result<void> mark_as_restored(const std::filesystem::path& directory) {
  const auto file = directory / restored_file;
  if (!std::ofstream{file}) return overloaded("cannot create " + file.string() + ": is the disk full?");
  return sync_directory(directory);
}

result<void> remove_restored_mark(const std::filesystem::path& directory) {
  const auto file = directory / restored_file;
  std::error_code failure;
  std::filesystem::remove(file, failure);
  if (failure) return refused("cannot remove " + file.string() + ": " + failure.message());
  return sync_directory(directory);
}

result<sequence> read_stream_gap(MDB_txn* txn, const store_tables& tables, mailbox_id stream) {
  const auto key = stream_gap_key(stream);
  const auto stored = find(txn, tables.meta, as_key(key));
  if (!stored) return stored.error();
  return *stored ? decode_stream_gap(as_key(key), **stored) : result<sequence>{sequence{}};
}

result<void> write_stream_gap(write_transaction& txn, const store_tables& tables, mailbox_id stream,
                              sequence end) {
  const auto key = stream_gap_key(stream);
  if (end == sequence{}) return txn.erase(tables.meta, as_key(key));
  std::vector<std::byte> stored(record::header_size + sizeof end.value);
  big_endian::store(reinterpret_cast<char*>(stored.data()) + record::header_size, end.value);
  seal_record(stored, 0, seed_of_key(as_key(key)));
  return txn.put(tables.meta, as_key(key), stored);
}

result<void> recover_stream_gaps(const std::filesystem::path& directory, MDB_env* environment,
                                 const store_tables& tables, const transaction_runner& write,
                                 recovered_store& recovered) {
  // Another recovery before the marker is removed only makes the gaps wider.
  if (std::error_code unknown; std::filesystem::exists(directory / restored_file, unknown)) {
    using namespace std::chrono;
    const auto date = duration_cast<milliseconds>(system_clock::now().time_since_epoch()).count();
    if (auto r = write([&](auto& txn) { return open_stream_gaps(txn, tables, recovered, date); }); !r)
      return r;
    recovered.is_restored = true;
  }
  std::vector<mailbox_id> deleted;
  {
    const auto txn = read_transaction::begin(environment);
    if (!txn) return txn.error();
    const auto gaps = read_stream_gaps(txn->handle(), tables);
    if (!gaps) return gaps.error();
    for (const auto& [id, end] : *gaps) {
      if (const auto found = recovered.mailboxes.find(id); found != recovered.mailboxes.end()) {
        found->second.used = std::max(found->second.used, end);
      } else {
        recovered.count_in(id);
        deleted.push_back(id);
      }
    }
  }
  if (deleted.empty()) return {};
  const auto erased = write([&](write_transaction& txn) -> result<void> {
    for (const auto id : deleted) {
      if (auto r = write_stream_gap(txn, tables, id, {}); !r) return r;
    }
    return {};
  });
  // On a full disk they stay until the next start. No new mailbox gets their ids meanwhile.
  return !erased && erased.error().code != errc::overloaded ? erased : result<void>{};
}

}  // namespace posthorn
