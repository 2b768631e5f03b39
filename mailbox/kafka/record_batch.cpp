#include "mailbox/kafka/record_batch.hpp"

#include "mailbox/kafka/crc32c.hpp"
#include "mailbox/kafka/topic_encryption.hpp"
#include "mailbox/message/field_table.hpp"

#include <algorithm>
#include <type_traits>

namespace posthorn::kafka {
namespace {

// Positions in a batch. The length counts from the leader epoch on, and the CRC covers everything behind itself.
constexpr std::size_t length_at = 8, epoch_at = 12, magic_at = 16, crc_at = 17, attributes_at = 21;
constexpr std::byte batch_magic{2};
static_assert(encrypted_batch_mark.size() == magic_at + 1);

// Visits the fields from `attributes_at` on, in order.
template <class Header, class Visit>
void visit_header(Header& header, const Visit& visit) {
  visit(header.attributes);
  visit(header.last_offset_delta);
  visit(header.base_timestamp);
  visit(header.timestamp_max);
  visit(header.producer);
  visit(header.producer_epoch);
  visit(header.base_sequence);
  visit(header.count);
}

std::string_view payload_of(const envelope& batch) noexcept {
  const auto payload = batch.body().subspan(batch_header_size);
  return {reinterpret_cast<const char*>(payload.data()), payload.size()};
}

envelope_ptr with_header(const batch_header& header, std::string_view payload) {
  std::string out(attributes_at, '\0');
  out.reserve(batch_header_size + payload.size());
  visit_header(header, [&]<class T>(T field) {
    big_endian::append(out, static_cast<std::make_unsigned_t<T>>(field));
  });
  out += payload;
  const auto all = std::as_bytes(std::span{out});
  out[magic_at] = std::to_integer<char>(batch_magic);
  big_endian::store(&out[length_at], static_cast<std::uint32_t>(out.size() - epoch_at));
  big_endian::store(&out[crc_at], crc32c(all.subspan(attributes_at)));
  return make_envelope({}, {}, {}, true, all);
}

template <class T>
bool take_varint(std::string_view& from, T& to) noexcept {
  using bits = std::make_unsigned_t<T>;
  bits value = 0;
  for (unsigned shift = 0; shift < sizeof(T) * 8 && !from.empty(); shift += 7) {
    const auto byte = static_cast<unsigned char>(from.front());
    from.remove_prefix(1);
    const bits part = byte & 0x7FU;
    if (part << shift >> shift != part) return false;
    value |= part << shift;
    if (byte >= 0x80U) continue;
    to = static_cast<T>((value >> 1U) ^ (0 - (value & 1U)));
    return true;
  }
  return false;
}

bool take_sized(std::string_view& from, nullable_bytes& to) noexcept {
  std::int32_t size = 0;
  if (!take_varint(from, size)) return false;
  if (size == -1) return true;
  if (size < 0 || static_cast<std::size_t>(size) > from.size()) return false;
  to = from.substr(0, static_cast<std::size_t>(size));
  from.remove_prefix(to->size());
  return true;
}

void append_varint(std::string& to, std::int64_t number) {
  auto value = (static_cast<std::uint64_t>(number) << 1U) ^ (number < 0 ? UINT64_MAX : 0);
  for (; value >= 0x80U; value >>= 7U) to += static_cast<char>(value | 0x80U);
  to += static_cast<char>(value);
}

void append_sized(std::string& to, nullable_bytes value) {
  append_varint(to, value ? std::ssize(*value) : -1);
  if (value) to += *value;
}

failure invalid_batch(std::string text) { return {error_code::invalid_record, std::move(text)}; }

// A timestamp of -1 means that the record has none.
bool is_allowed_timestamp(std::int64_t timestamp, const topic_settings& topic, std::int64_t date) noexcept {
  auto limit = timestamp < date ? topic.timestamp_before_max_ms : topic.timestamp_after_max_ms;
  if (limit == topic_settings::unlimited) limit = topic.timestamp_difference_max_ms;
  if (limit == topic_settings::unlimited || topic.uses_log_append_time || timestamp == -1) return true;
  return timestamp >= date - limit && timestamp <= date + limit;
}

// The first invalid record gives the batch its error.
void add_invalid_record(failure& to, error_code code, record_failure record) {
  if (to.records.empty()) to = {code, std::string{record.text}};
  if (to.records.size() < record_failure::named_max) to.records.push_back(record);
}

std::optional<failure> check_framing(std::span<const std::byte> batch, const topic_settings& topic) {
  if (std::ssize(batch) > topic.max_message_bytes) {
    return failure{error_code::message_too_large, "the batch has " + std::to_string(batch.size()) +
                                                      " bytes, and max.message.bytes is " +
                                                      std::to_string(topic.max_message_bytes)};
  }
  if (batch.size() > envelope::body_size_max - encrypted_batch_overhead)
    return failure{error_code::message_too_large, "a stored batch must be smaller than 512 MiB"};
  if (batch.size() <= magic_at || batch[magic_at] != batch_magic)
    return invalid_batch("expected a record batch of magic 2");
  if (epoch_at + big_endian::load<std::uint32_t>(&batch[length_at]) < batch.size())
    return invalid_batch("expected exactly one record batch for each partition");
  if (!is_intact_batch(batch))
    return failure{error_code::corrupt_message, "the batch is truncated, or its CRC is wrong"};
  return std::nullopt;
}

std::optional<failure> check_batch_header(const batch_header& header) {
  if (header.is_control()) return invalid_batch("clients cannot write control batches");
  if (header.is_transactional() && header.producer < 0)
    return invalid_batch("the batch is transactional, but has no producer id");
  if (header.compression() > codec::zstd) return invalid_batch("the batch has an unknown compression");
  if (header.count <= 0 || header.last_offset_delta != header.count - 1)
    return invalid_batch("the batch is empty, or its record count does not match its offsets");
  if (header.producer >= 0 && (header.producer_epoch < 0 || header.base_sequence < 0))
    return invalid_batch("the batch has a producer id, but no epoch or sequence");
  return std::nullopt;
}

}  // namespace

batch_header header_of(std::span<const std::byte> batch) {
  expects(batch.size() >= batch_header_size, "a batch has a header");
  batch_header header;
  const auto* at = &batch[attributes_at];
  visit_header(header, [&]<class T>(T& field) {
    field = static_cast<T>(big_endian::load<std::make_unsigned_t<T>>(at));
    at += sizeof(T);
  });
  return header;
}

bool is_intact_batch(std::span<const std::byte> batch) noexcept {
  return batch.size() >= batch_header_size && batch[magic_at] == batch_magic &&
         big_endian::load<std::uint32_t>(&batch[length_at]) == batch.size() - epoch_at &&
         big_endian::load<std::uint32_t>(&batch[crc_at]) == crc32c(batch.subspan(attributes_at));
}

std::array<std::byte, batch_prefix_size> prefix_of(const log_batch& batch) noexcept {
  std::array<std::byte, batch_prefix_size> out{};
  auto* const to = reinterpret_cast<char*>(out.data());
  big_endian::store(to, static_cast<std::uint64_t>(batch.offset));
  big_endian::store(to + length_at, static_cast<std::uint32_t>(batch.bytes->body().size() - epoch_at));
  big_endian::store(to + epoch_at, static_cast<std::uint32_t>(batch.epoch));
  return out;
}

std::variant<envelope_ptr, failure> check_batch(envelope_ptr batch, const topic_settings& topic,
                                                std::int64_t date, std::size_t work_max) {
  if (batch->body().size() > work_max) return envelope_ptr{};
  if (auto no = check_framing(batch->body(), topic)) return std::move(*no);
  auto header = header_of(batch->body());
  if (auto no = check_batch_header(header)) return std::move(*no);
  auto records = record_reader::open(batch, std::min(work_max, decompressed_size_max));
  if (!records) {
    if (records.error().code != errc::overloaded) return invalid_batch(records.error().text);
    if (work_max < decompressed_size_max) return envelope_ptr{};
    return failure{error_code::message_too_large, records.error().text};
  }
  std::int64_t highest = INT64_MIN;
  failure invalid;
  for (std::int32_t index = 0; index < header.count; ++index) {
    const auto record = records->next();
    if (!record || record->offset_delta != index)
      return invalid_batch("record " + std::to_string(index) + " of the batch is missing or malformed");
    if (topic.compacts && !record->key) {
      add_invalid_record(invalid, error_code::invalid_record,
                         {index, "a compacted topic takes no record without a key"});
    } else if (!is_allowed_timestamp(record->timestamp, topic, date)) {
      add_invalid_record(invalid, error_code::invalid_timestamp,
                         {index, "the timestamp is outside the topic's message.timestamp.*.max.ms"});
    }
    highest = std::max(highest, record->timestamp);
  }
  if (records->remaining_size() != 0) return invalid_batch("the batch has bytes after its last record");
  if (!invalid.records.empty()) return invalid;
  if (!topic.uses_log_append_time && highest == header.timestamp_max) return batch;
  if (topic.uses_log_append_time) header.attributes |= batch_header::log_append_time;
  header.timestamp_max = topic.uses_log_append_time ? date : highest;
  return with_header(header, payload_of(*batch));
}

std::optional<record_header> take_header(std::string_view& headers) noexcept {
  nullable_bytes name, value;
  if (!take_sized(headers, name) || !name || !take_sized(headers, value)) return std::nullopt;
  return record_header{*name, value};
}

result<record_reader> record_reader::open(envelope_ptr batch, std::size_t size_max) {
  if (batch->body().size() < batch_header_size) return corrupted("the batch is truncated");
  record_reader out;
  out.header_ = header_of(batch->body());
  out.rest_ = payload_of(*batch);
  out.batch_ = std::move(batch);
  if (out.header_.compression() == codec::none) return out;
  auto plain = decompress(out.header_.compression(), out.rest_, size_max);
  if (!plain) return plain.error();
  out.decompressed_ = std::make_shared<const std::string>(std::move(*plain));
  out.rest_ = *out.decompressed_;
  return out;
}

std::optional<record_view> record_reader::next() noexcept {
  auto after = rest_;
  nullable_bytes whole;
  if (!take_sized(after, whole) || !whole || whole->empty()) return std::nullopt;
  auto fields = whole->substr(1);  // The first byte has attributes that nothing uses.
  record_view out;
  std::int64_t timestamp_delta = 0;
  std::int32_t header_count = 0;
  if (!take_varint(fields, timestamp_delta) || !take_varint(fields, out.offset_delta) ||
      !take_sized(fields, out.key) || !take_sized(fields, out.value) || !take_varint(fields, header_count) ||
      header_count < 0 || __builtin_add_overflow(header_.base_timestamp, timestamp_delta, &out.timestamp))
    return std::nullopt;
  out.headers = fields;
  for (; header_count != 0; --header_count) {
    if (!take_header(fields)) return std::nullopt;
  }
  if (!fields.empty()) return std::nullopt;
  if ((header_.attributes & batch_header::log_append_time) != 0) out.timestamp = header_.timestamp_max;
  out.encoded = rest_.substr(0, rest_.size() - after.size());
  rest_ = after;
  return out;
}

void append_record(std::string& records, std::int32_t offset_delta, std::int64_t timestamp_delta,
                   nullable_bytes key, nullable_bytes value, std::span<const record_header> headers) {
  std::string fields(1, '\0');
  append_varint(fields, timestamp_delta);
  append_varint(fields, offset_delta);
  append_sized(fields, key);
  append_sized(fields, value);
  append_varint(fields, std::ssize(headers));
  for (const auto& header : headers) {
    append_sized(fields, header.name);
    append_sized(fields, header.value);
  }
  append_sized(records, fields);
}

envelope_ptr make_batch(const batch_header& header, std::string_view records) {
  if (header.compression() == codec::none) return with_header(header, records);
  return with_header(header, compress(header.compression(), records));
}

envelope_ptr make_marker(std::int64_t producer, std::int16_t epoch, bool commits, std::int64_t date) {
  // The key is a version and a type of 16 bits each. The value is a version, and a coordinator epoch of 32 bits.
  std::string key(4, '\0');
  key.back() = static_cast<char>(commits);
  const std::string value(6, '\0');
  std::string record;
  append_record(record, 0, 0, key, value);
  return make_batch({.attributes = batch_header::transactional | batch_header::control,
                     .base_timestamp = date,
                     .timestamp_max = date,
                     .producer = producer,
                     .producer_epoch = epoch,
                     .count = 1},
                    record);
}

}  // namespace posthorn::kafka
