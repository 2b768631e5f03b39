#include "mailbox/kafka/group_records.hpp"

#include "mailbox/kafka/group_bytes.hpp"

#include <algorithm>

namespace posthorn::kafka {

namespace {

constexpr std::uint8_t group_record_format = 1;

void write_group_member(group_bytes_writer& out, const group_member& member) {
  out.number<std::uint8_t>(member.instance ? 1 : 0);
  if (member.instance) out.string(*member.instance);
  out.string(member.client_id);
  out.string(member.client_host);
  out.number(member.session_timeout);
  out.number(member.rebalance_timeout);
  out.string(member.assignment);
  out.number(static_cast<std::uint8_t>(member.protocols.size()));
  for (const auto& one : member.protocols) {
    out.string(one.name);
    out.string(one.metadata);
  }
}

group_member read_group_member(group_bytes_reader& in) {
  group_member member;
  if (in.number<std::uint8_t>() != 0) member.instance = in.string();
  member.client_id = in.string();
  member.client_host = in.string();
  member.session_timeout = in.number<std::int32_t>();
  member.rebalance_timeout = in.number<std::int32_t>();
  member.assignment = in.string();
  member.protocols.resize(in.number<std::uint8_t>());
  for (auto& one : member.protocols) {
    one.name = in.string();
    one.metadata = in.string();
  }
  return member;
}

bool is_possible_roster(const group_roster& roster) {
  if (roster.state > group_state::stable || roster.generation < 0 || roster.members.contains(""))
    return false;
  if (roster.state != group_state::stable) return true;
  const auto is_chosen = [&roster](const group_protocol& one) { return one.name == roster.protocol; };
  return roster.members.contains(roster.leader) &&
         std::all_of(roster.members.begin(), roster.members.end(), [&is_chosen](const auto& one) {
           return std::any_of(one.second.protocols.begin(), one.second.protocols.end(), is_chosen);
         });
}

}  // namespace

std::string group_record_key(std::uint64_t number) {
  group_bytes_writer out{std::string{group_key_prefix}};
  out.number(number);
  return std::move(out.bytes);
}

std::string group_record_value(std::string_view id, std::int64_t empty_since, const group_roster& roster) {
  group_bytes_writer out;
  out.number(group_record_format);
  out.string(id);
  out.number(empty_since);
  out.number(roster.state);
  out.number(roster.generation);
  out.string(roster.protocol_type);
  out.string(roster.protocol);
  out.string(roster.leader);
  out.number(static_cast<std::uint32_t>(std::count_if(roster.members.begin(), roster.members.end(),
                                                      [](const auto& one) { return !one.second.is_new; })));
  for (const auto& [member_id, member] : roster.members) {
    if (member.is_new) continue;
    out.string(member_id);
    write_group_member(out, member);
  }
  return std::move(out.bytes);
}

std::optional<stored_group> read_group_record(std::string_view key, std::string_view value) {
  group_bytes_reader name{key}, in{value};
  if (name.bytes(group_key_prefix.size()) != group_key_prefix ||
      in.number<std::uint8_t>() != group_record_format)
    return std::nullopt;
  stored_group out;
  out.number = name.number<std::uint64_t>();
  out.id = in.string();
  out.empty_since = in.number<std::int64_t>();
  out.roster.state = in.number<group_state>();
  out.roster.generation = in.number<std::int32_t>();
  out.roster.protocol_type = in.string();
  out.roster.protocol = in.string();
  out.roster.leader = in.string();
  for (auto left = in.number<std::uint32_t>(); left > 0 && in.is_good(); --left) {
    const std::string id{in.string()};
    out.roster.members[id] = read_group_member(in);
  }
  if (!name.is_done() || !in.is_done() || !is_possible_roster(out.roster)) return std::nullopt;
  return out;
}

std::string offset_record_key(std::uint64_t group, const topic_id& topic, std::int32_t partition) {
  group_bytes_writer out{std::string{offset_key_prefix}};
  out.number(group);
  for (const auto one : topic) out.number(one);
  out.number(partition);
  return std::move(out.bytes);
}

std::string offset_record_value(std::string_view topic, const partition_offset& offset) {
  group_bytes_writer out;
  out.number(group_record_format);
  out.string(topic);
  out.number(offset.offset);
  out.number(offset.epoch);
  out.number(offset.committed_at);
  out.string(offset.metadata);
  return std::move(out.bytes);
}

std::optional<stored_offset> read_offset_record(std::string_view key, std::string_view value) {
  group_bytes_reader name{key}, in{value};
  if (name.bytes(offset_key_prefix.size()) != offset_key_prefix ||
      in.number<std::uint8_t>() != group_record_format)
    return std::nullopt;
  stored_offset out;
  out.group = name.number<std::uint64_t>();
  for (auto& one : out.id) one = name.number<std::byte>();
  out.value.partition = name.number<std::int32_t>();
  out.topic = in.string();
  out.value.offset = in.number<std::int64_t>();
  out.value.epoch = in.number<std::int32_t>();
  out.value.committed_at = in.number<std::int64_t>();
  out.value.metadata = in.string();
  if (!name.is_done() || !in.is_done()) return std::nullopt;
  return out;
}

}  // namespace posthorn::kafka
