// The records in which a coordinator stores its groups. Numbers are big-endian, and strings have a 32-bit length.
//
//   "kg", group number                        format 1, group id, empty since, roster
//   "ko", group number, topic id, partition   format 1, topic, offset, leader epoch, date, metadata
//
// The coordinator numbers its groups, because an id may be too long for a key, and two ids may have the same hash.
#pragma once

#include "mailbox/kafka/group_membership.hpp"
#include "mailbox/routing/topic_definition.hpp"

namespace posthorn::kafka {

// Values by key. Among changes, an empty value erases its record.
using group_records = std::map<std::string, std::string>;

inline constexpr std::string_view group_key_prefix = "kg", offset_key_prefix = "ko";

struct stored_group {
  std::uint64_t number = 0;
  std::string id{};
  std::int64_t empty_since = 0;  // A date; 0 while it has members.
  group_roster roster{};
};

struct stored_offset {
  std::uint64_t group = 0;
  topic_id id{};
  std::string topic{};
  partition_offset value{};
};

[[nodiscard]] std::string group_record_key(std::uint64_t number);
[[nodiscard]] std::string group_record_value(std::string_view id, std::int64_t empty_since,
                                             const group_roster& roster);
[[nodiscard]] std::string offset_record_key(std::uint64_t group, const topic_id& topic,
                                            std::int32_t partition);
[[nodiscard]] std::string offset_record_value(std::string_view topic, const partition_offset& offset);

// Both return nullopt if the record is malformed, or describes a group that cannot exist.
[[nodiscard]] std::optional<stored_group> read_group_record(std::string_view key, std::string_view value);
[[nodiscard]] std::optional<stored_offset> read_offset_record(std::string_view key, std::string_view value);

}  // namespace posthorn::kafka
