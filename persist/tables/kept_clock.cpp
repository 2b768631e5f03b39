#include "persist/tables/kept_clock.hpp"

#include "mailbox/message/field_table.hpp"
#include "persist/lmdb/keys.hpp"
#include "persist/lmdb/record.hpp"
#include "persist/store.hpp"

#include <array>

namespace posthorn {

namespace {

constexpr std::string_view clock_key = "clock", cluster_clock_key = "cluster-clock",
                           downtime_key = "downtime";
constexpr std::size_t size = 16;

std::vector<std::byte> encode_clock_numbers(std::string_view key, std::span<const std::int64_t> numbers) {
  std::vector<std::byte> out(record::header_size + numbers.size_bytes());
  auto* to = reinterpret_cast<char*>(out.data()) + record::header_size;
  for (const auto number : numbers) {
    big_endian::store(to, static_cast<std::uint64_t>(number));
    to += sizeof number;
  }
  seal_record(out, 0, seed_of_key(as_key(key)));
  return out;
}

// The result is empty if there is no such record.
result<std::vector<std::int64_t>> read_clock_numbers(MDB_txn* txn, table_id meta, std::string_view key) {
  const auto stored = find(txn, meta, as_key(key));
  if (!stored) return stored.error();
  std::vector<std::int64_t> out;
  if (!*stored) return out;
  const auto bytes = read_plain_record(**stored, seed_of_key(as_key(key)));
  if (!bytes || bytes->empty() || bytes->size() % sizeof(std::int64_t) != 0)
    return corrupted("the record '" + std::string{key} + "' of the clock is damaged");
  for (std::size_t at = 0; at < bytes->size(); at += sizeof(std::int64_t))
    out.push_back(static_cast<std::int64_t>(big_endian::load<std::uint64_t>(bytes->data() + at)));
  return out;
}

}  // namespace

std::vector<std::byte> encode_kept_clock(const kept_clock& clock) {
  return encode_clock_numbers(clock_key, std::array{clock.ahead, clock.last});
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
  const auto of_cluster = read_clock_numbers(txn, meta, cluster_clock_key);
  if (!of_cluster) return of_cluster.error();
  if (of_cluster->size() > 1) return corrupted("the record of the cluster time is damaged");
  if (!of_cluster->empty()) read->cluster_ahead = of_cluster->front();
  const auto numbers = read_clock_numbers(txn, meta, downtime_key);
  if (!numbers) return numbers.error();
  const auto stops = numbers->empty() ? downtime{} : downtime::of_numbers(*numbers);
  if (!stops) return corrupted("the record of the node's stops is damaged");
  read->stops = *stops;
  return std::optional{*read};
}

result<void> store::write_clock(const kept_clock& clock) {
  return write([&](write_transaction& txn) -> result<void> {
    const auto put = [&](std::string_view key, std::span<const std::int64_t> numbers) {
      return txn.put(tables_.meta, as_key(key), encode_clock_numbers(key, numbers));
    };
    if (clock.cluster_ahead) {
      if (auto r = put(cluster_clock_key, std::array{*clock.cluster_ahead}); !r) return r;
    }
    if (auto r = put(downtime_key, clock.stops.numbers()); !r) return r;
    return txn.put(tables_.meta, as_key(clock_key), encode_kept_clock(clock));
  });
}

}  // namespace posthorn
