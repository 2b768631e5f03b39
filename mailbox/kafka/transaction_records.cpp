#include "mailbox/kafka/transaction_records.hpp"

#include "mailbox/kafka/participant_table.hpp"

namespace posthorn::kafka {

namespace {

constexpr std::uint8_t coordinator_record_format = 1;

// A participant count of 0 means that there is no transaction.
void write_stored_transaction(group_bytes_writer& out, const std::optional<stored_transaction>& stored) {
  out.number(static_cast<std::uint32_t>(stored ? stored->participants.size() : 0));
  if (!stored) return;
  out.number(stored->serial);
  out.number(stored->began_at);
  out.number(stored->epoch);
  for (const auto& [name, count] : stored->participants) {
    write_participant_name(out, name);
    out.number(count);
  }
}

std::optional<stored_transaction> read_stored_transaction(group_bytes_reader& in) {
  auto left = in.number<std::uint32_t>();
  if (left == 0) return std::nullopt;
  stored_transaction out{in.number<std::int64_t>(), in.number<std::int64_t>(), in.number<std::int16_t>()};
  for (; left > 0 && in.is_good(); --left) {
    auto name = read_participant_name(in);
    out.participants.emplace(std::move(name), in.number<std::int64_t>());
  }
  return out;
}

}  // namespace

void write_producer_identity(group_bytes_writer& out, const producer_identity& producer) {
  out.number(producer.id);
  out.number(producer.epoch);
}

producer_identity read_producer_identity(group_bytes_reader& in) noexcept {
  return {in.number<std::int64_t>(), in.number<std::int16_t>()};
}

void write_participant_name(group_bytes_writer& out, const participant_name& name) {
  out.string(name.topic);
  for (const auto one : name.id) out.number(one);
  out.number(name.index);
}

participant_name read_participant_name(group_bytes_reader& in) {
  participant_name out{std::string{in.string()}};
  for (auto& one : out.id) one = in.number<std::byte>();
  out.index = in.number<std::int32_t>();
  return out;
}

bool is_transaction_key(std::string_view key) noexcept {
  return key.starts_with(transaction_key_prefix) || key.starts_with(pending_offset_key_prefix) ||
         key.starts_with(participant_key_prefix) || key == coordinator_gap_key;
}

std::string numbered_record_key(std::string_view prefix, std::uint64_t number) {
  group_bytes_writer out{std::string{prefix}};
  out.number(number);
  return std::move(out.bytes);
}

std::optional<std::uint64_t> number_in_record_key(std::string_view prefix, std::string_view key) {
  if (!key.starts_with(prefix) || key.size() != prefix.size() + sizeof(std::uint64_t)) return std::nullopt;
  return group_bytes_reader{key.substr(prefix.size())}.number<std::uint64_t>();
}

std::string transaction_record_value(const stored_transactional_id& stored) {
  group_bytes_writer out;
  out.number(coordinator_record_format);
  out.string(stored.id);
  for (const auto& one : {stored.producer, stored.previous, stored.ended_by})
    write_producer_identity(out, one);
  out.number(stored.was_committed);
  out.number(stored.is_retired);
  out.number(stored.timeout);
  for (const auto one : {stored.last_serial, stored.last_aborted, stored.used_at}) out.number(one);
  write_stored_transaction(out, stored.open);
  write_stored_transaction(out, stored.ending);
  return std::move(out.bytes);
}

std::optional<stored_transactional_id> read_transactional_id(std::string_view value) {
  group_bytes_reader in{value};
  if (in.number<std::uint8_t>() != coordinator_record_format) return std::nullopt;
  stored_transactional_id out{std::string{in.string()}};
  for (auto* one : {&out.producer, &out.previous, &out.ended_by}) *one = read_producer_identity(in);
  out.was_committed = in.number<bool>();
  out.is_retired = in.number<bool>();
  out.timeout = in.number<std::int32_t>();
  for (auto* one : {&out.last_serial, &out.last_aborted, &out.used_at}) *one = in.number<std::int64_t>();
  out.open = read_stored_transaction(in);
  out.ending = read_stored_transaction(in);
  if (!in.is_done() || out.producer.id < 0) return std::nullopt;
  return out;
}

std::string pending_offset_value(const pending_offset& offset) {
  group_bytes_writer out;
  out.number(coordinator_record_format);
  out.number(offset.producer);
  out.string(offset.group);
  out.string(offset_record_key(0, offset.id, offset.value.partition));
  out.string(offset_record_value(offset.topic, offset.value));
  return std::move(out.bytes);
}

std::optional<pending_offset> read_pending_offset(std::string_view value) {
  group_bytes_reader in{value};
  if (in.number<std::uint8_t>() != coordinator_record_format) return std::nullopt;
  const auto producer = in.number<std::int64_t>();
  const auto group = in.string();
  const auto key = in.string();
  const auto offset = read_offset_record(key, in.string());
  if (!offset || !in.is_done()) return std::nullopt;
  return pending_offset{producer, std::string{group}, offset->topic, offset->id, offset->value};
}

std::string coordinator_gap_value(const coordinator_gap& gap) {
  group_bytes_writer out;
  out.number(coordinator_record_format);
  out.number(gap.used);
  out.number(gap.date);
  return std::move(out.bytes);
}

std::optional<coordinator_gap> read_coordinator_gap(std::string_view value) {
  group_bytes_reader in{value};
  if (in.number<std::uint8_t>() != coordinator_record_format) return std::nullopt;
  const coordinator_gap out{in.number<std::uint64_t>(), in.number<std::int64_t>()};
  return in.is_done() ? std::optional{out} : std::nullopt;
}

}  // namespace posthorn::kafka
