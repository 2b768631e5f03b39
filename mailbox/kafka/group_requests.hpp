// The requests to the coordinator of a consumer group, and their answer. Times are in milliseconds.
#pragma once

#include "mailbox/kafka/error_code.hpp"
#include "mailbox/kafka/transaction_requests.hpp"

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <variant>
#include <vector>

namespace posthorn::kafka {

enum class group_state : std::uint8_t { empty, preparing_rebalance, completing_rebalance, stable };

// Returns Kafka's name, such as "PreparingRebalance".
[[nodiscard]] std::string_view group_state_name(group_state state) noexcept;

struct member_identity {
  std::string id{};
  std::optional<std::string> instance{};  // Only a static member has one.
};

struct group_protocol {
  std::string name{}, metadata{};

  friend bool operator==(const group_protocol&, const group_protocol&) = default;
};

struct member_assignment {
  std::string member{}, assignment{};
};

struct partition_offset {
  std::int32_t partition = 0;
  std::int64_t offset = -1;
  std::int32_t epoch = -1;
  std::string metadata{};
  std::int64_t committed_at = 0;  // A date. Only answers have this field and the next.
  error_code error = error_code::none;
};

struct topic_offsets {
  std::string topic{};
  std::vector<partition_offset> partitions{};
};

// Answers when joining ends, with `member`, `leader`, `skips_assignment` and `group`. Only the leader gets members.
struct group_join {
  member_identity member{};
  std::string client_id{}, client_host{};
  std::int32_t session_timeout = 0, rebalance_timeout = 0;
  std::string protocol_type{};
  std::vector<group_protocol> protocols{};  // In the order of preference.
  bool gets_id_first = false, can_skip_assignment = false;
  std::int64_t session_timeout_min = 1, session_timeout_max = INT32_MAX;  // From the node's settings.
};

// Answers when the leader has assigned, with `assignment` and `group`.
struct group_sync {
  member_identity member{};
  std::int32_t generation = -1;
  std::optional<std::string> protocol_type{}, protocol{};
  std::vector<member_assignment> assignments{};
};

struct group_heartbeat {
  member_identity member{};
  std::int32_t generation = -1;
};

// Answers with `member_errors`.
struct group_leave {
  std::vector<member_identity> members{};
};

// Answers with the same offsets in `group.offsets`, each with its error. Generation -1 resets offsets from outside:
// it creates a missing group, and fails with `unknown_member_id` while the group has members.
struct group_commit {
  std::vector<topic_offsets> offsets{};
  member_identity member{};
  std::int32_t generation = -1;
  // If this is set, the offsets take effect when the transaction commits. Member and generation are then optional.
  std::optional<transaction_sender> transaction{};
};

// Answers with `group.offsets`, in the order of the request. An offset that was never committed is -1.
struct group_read_offsets {
  std::optional<std::vector<topic_offsets>> partitions{};  // nullopt asks for all committed offsets.
  bool requires_stable = false;  // A partition with an offset in an open transaction gets error 88.
};

// Answers like `group_commit`.
struct group_delete_offsets {
  std::vector<topic_offsets> partitions{};
};

// Answers with `group` and its members, or with `group_id_not_found`.
struct group_describe {
  bool with_offsets = false;
};

// Fails with `non_empty_group` or `group_id_not_found`.
struct group_delete {};

// Answers with all `groups` of the coordinator. The group's id is ignored.
struct group_list {
  bool with_offsets = false, with_members = false;
};

using group_request =
    std::variant<group_join, group_sync, group_heartbeat, group_leave, group_commit, group_read_offsets,
                 group_delete_offsets, group_describe, group_delete, group_list>;

struct member_description {
  member_identity identity{};
  std::string client_id{}, client_host{};
  std::string metadata{},
      assignment{};  // Empty during a rebalance. mailbox/kafka/group_payloads.hpp reads them.
};

struct group_description {
  std::string id{};
  group_state state = group_state::empty;
  std::int32_t generation = -1;
  std::string protocol_type{}, protocol{};
  std::size_t member_count = 0;
  std::vector<member_description> members{};
  std::vector<topic_offsets> offsets{};
};

struct group_answer {
  error_code error = error_code::none;
  group_description group{};
  std::string member{}, leader{}, assignment{};
  bool skips_assignment = false;
  std::vector<error_code> member_errors{};
  std::vector<group_description> groups{};
};

}  // namespace posthorn::kafka
