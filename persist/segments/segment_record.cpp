#include "persist/segments/segment_record.hpp"

#include "persist/lmdb/record.hpp"

#define XXH_INLINE_ALL
#include <xxhash.h>

#include <algorithm>
#include <bit>
#include <cstring>

namespace posthorn {

namespace {

constexpr std::uint64_t segment_index_interval = std::uint64_t{256} << 10U;

// The first three fields are the header of every record of the store.
struct segment_header_fields {
  std::uint64_t checksum = 0;
  std::uint32_t flags = 0, size = 0;
  std::int64_t offset = 0, next_offset = 0, arrived_at = 0, timestamp_max = 0;
  std::int32_t epoch = 0;
  std::uint32_t is_from_node = 0;
};

segment_header_fields fields_in_header(std::span<const std::byte> stored) noexcept {
  segment_header header{};
  std::memcpy(header.data(), stored.data(), header.size());
  return std::bit_cast<segment_header_fields>(header);
}

// The seed leaves out the mailbox, so a file stays valid when its partition gets another id.
std::uint64_t seed_in_segment(kafka::segment_name segment, std::uint64_t position) noexcept {
  const std::array numbers{static_cast<std::uint64_t>(segment.base), segment.generation, position};
  return seed_of_key(std::as_bytes(std::span{numbers}));
}

}  // namespace

kafka::segment_append segment_record::to_append() const {
  kafka::segment_append out{segment, position, batch};
  out.batch.bytes = make_envelope({}, {}, {}, true, body);
  return out;
}

segment_record record_of(const kafka::segment_append& append) noexcept {
  segment_record out{append.segment, append.position, append.batch, append.batch.bytes->body()};
  out.batch.bytes.reset();
  return out;
}

kafka::log_write log_change::to_write() const {
  kafka::log_write out{partition, {}, dropped};
  for (const auto& one : appends) out.appends.push_back(one.to_append());
  return out;
}

log_change change_of(const kafka::log_write& write) {
  log_change out{write.partition, {}, write.dropped};
  out.appends.reserve(write.appends.size());
  for (const auto& one : write.appends) out.appends.push_back(record_of(one));
  return out;
}

std::uint64_t appended_size(std::span<const kafka::log_write> writes) noexcept {
  std::uint64_t size = 0;
  for (const auto& write : writes) {
    for (const auto& one : write.appends) size += kafka::stored_size(one.batch);
  }
  return size;
}

segment_header encode_segment_header(const segment_record& of) noexcept {
  segment_header_fields fields{
      .size = static_cast<std::uint32_t>(of.end() - of.position - record::header_size),
      .offset = of.batch.offset,
      .next_offset = of.batch.next_offset,
      .arrived_at = of.batch.arrived_at,
      .timestamp_max = of.batch.timestamp_max,
      .epoch = of.batch.epoch,
      .is_from_node = of.batch.is_from_node ? 1U : 0U};
  const auto summed = std::as_bytes(std::span{&fields, 1}).subspan(sizeof fields.checksum);
  XXH3_state_t sum{};
  XXH3_64bits_reset_withSeed(&sum, seed_in_segment(of.segment, of.position));
  XXH3_64bits_update(&sum, summed.data(), summed.size());
  XXH3_64bits_update(&sum, of.body.data(), of.body.size());
  fields.checksum = XXH3_64bits_digest(&sum);
  return std::bit_cast<segment_header>(fields);
}

std::uint64_t checksum_in_header(std::span<const std::byte> stored) noexcept {
  return fields_in_header(stored).checksum;
}

std::uint64_t size_in_header(std::span<const std::byte> stored) noexcept {
  return record::header_size + std::uint64_t{fields_in_header(stored).size};
}

result<segment_record> decode_segment_record(std::span<const std::byte> stored, kafka::segment_name segment,
                                             std::uint64_t position) {
  if (stored.size() < kafka::log_batch_overhead) return corrupted("a record is too short");
  if (const auto r = read_plain_record(stored, seed_in_segment(segment, position)); !r) return r.error();
  const auto fields = fields_in_header(stored);
  return segment_record{segment,
                        position,
                        {fields.offset, fields.next_offset, fields.arrived_at, fields.timestamp_max,
                         fields.epoch, fields.is_from_node != 0},
                        stored.subspan(kafka::log_batch_overhead)};
}

bool segment_state::advance(const segment_record& next, std::uint64_t record_checksum) noexcept {
  name = next.segment;
  if (size == 0) first_arrival = next.batch.arrived_at;
  size = next.end();
  next_offset = next.batch.next_offset;
  last_arrival = next.batch.arrived_at;
  timestamp_max = std::max(timestamp_max, next.batch.timestamp_max);
  const std::array both{checksum, record_checksum};
  checksum = seed_of_key(std::as_bytes(std::span{both}));
  return size / segment_index_interval != next.position / segment_index_interval;
}

bool segment_state::is_before(const kafka::segment_read& request) const noexcept {
  return size == 0 || next_offset <= request.offset || timestamp_max < request.timestamp ||
         last_arrival < request.arrived_at;
}

}  // namespace posthorn
