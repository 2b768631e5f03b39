#include "persist/tables/kept_clock.hpp"

#include "mailbox/message/field_table.hpp"
#include "persist/lmdb/keys.hpp"
#include "persist/lmdb/record.hpp"
#include "persist/store.hpp"

namespace posthorn {

namespace {

constexpr std::string_view clock_key = "clock", cluster_clock_key = "cluster-clock";
constexpr std::size_t size = 16;

}  // namespace

std::vector<std::byte> encode_kept_clock(const kept_clock& clock) {
  std::vector<std::byte> out(record::header_size + size);
  auto* to = reinterpret_cast<char*>(out.data()) + record::header_size;
  big_endian::store(to, static_cast<std::uint64_t>(clock.ahead));
  big_endian::store(to + 8, static_cast<std::uint64_t>(clock.last));
  seal_record(out, 0, seed_of_key(as_key(clock_key)));
  return out;
}

result<kept_clock> decode_kept_clock(std::span<const std::byte> stored) {
  const auto bytes = read_plain_record(stored, seed_of_key(as_key(clock_key)));
  if (!bytes) return bytes.error();
  if (bytes->size() != size) return corrupted("the record of the clock has an invalid size");
  return kept_clock{static_cast<std::int64_t>(big_endian::load<std::uint64_t>(bytes->data())),
                    static_cast<std::int64_t>(big_endian::load<std::uint64_t>(bytes->data() + 8))};
}

result<std::optional<kept_clock>> store::read_clock() const {
  const auto txn = read_transaction::begin(environment_.get());
  if (!txn) return txn.error();
  return read_kept_clock(txn->handle(), tables_.meta);
}

result<std::optional<kept_clock>> read_kept_clock(MDB_txn* txn, table_id meta) {
  const auto stored = find(txn, meta, as_key(clock_key));
  if (!stored) return stored.error();
  if (!*stored) return std::optional<kept_clock>{};
  auto read = decode_kept_clock(**stored);
  if (!read) return read.error();
  const auto of_cluster = find(txn, meta, as_key(cluster_clock_key));
  if (!of_cluster) return of_cluster.error();
  if (!*of_cluster) return std::optional{*read};
  const auto bytes = read_plain_record(**of_cluster, seed_of_key(as_key(cluster_clock_key)));
  if (!bytes || bytes->size() != sizeof(std::uint64_t))
    return corrupted("the record of the cluster time is damaged");
  read->cluster_ahead = static_cast<std::int64_t>(big_endian::load<std::uint64_t>(bytes->data()));
  return std::optional{*read};
}

result<void> store::write_clock(const kept_clock& clock) {
  return write([&](write_transaction& txn) -> result<void> {
    if (clock.cluster_ahead) {
      std::vector<std::byte> stored(record::header_size + sizeof(std::uint64_t));
      big_endian::store(reinterpret_cast<char*>(stored.data()) + record::header_size,
                        static_cast<std::uint64_t>(*clock.cluster_ahead));
      seal_record(stored, 0, seed_of_key(as_key(cluster_clock_key)));
      if (auto r = txn.put(tables_.meta, as_key(cluster_clock_key), stored); !r) return r;
    }
    return txn.put(tables_.meta, as_key(clock_key), encode_kept_clock(clock));
  });
}

}  // namespace posthorn
