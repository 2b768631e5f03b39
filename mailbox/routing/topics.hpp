// Finds Kafka topics in a topology, and makes the commands that change them. Each command is one atomic change of the
// topic and its partitions. The virtual host adds the ids.
//
// Threads   plain functions.
#pragma once

#include "mailbox/routing/topic_definition.hpp"
#include "mailbox/routing/topology.hpp"

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>

namespace posthorn::kafka {

inline constexpr std::int32_t partition_count_max = 10'000;

// These return null if there is none. `find_topic` never returns the internal topic of the coordinators.
[[nodiscard]] const exchange_state* find_topic(const topology& where, std::string_view name) noexcept;
[[nodiscard]] const exchange_state* find_topic(const topology& where, const topic_id& id);
[[nodiscard]] queue_ptr find_partition(const topology& where, std::string_view topic, std::int32_t index);
[[nodiscard]] queue_ptr find_coordinator(const topology& where, std::int32_t index);

// Returns the reason why no topic can have this name, or nullopt.
[[nodiscard]] std::optional<refusal> check_topic_name(std::string_view name);
// Returns the id as Kafka's tools print it: 22 characters of URL-safe Base64.
[[nodiscard]] std::string topic_id_text(const topic_id& id);
// Chooses the same partition as the default partitioner of Kafka's Java client.
[[nodiscard]] std::int32_t partition_for_key(std::string_view key, std::int32_t partition_count) noexcept;

// Settings by Kafka's names. A value of nullopt means the default.
using config_changes = std::map<std::string, std::optional<std::string>>;

// Fails with `topic_error::exists` if the topic exists. -1 means one partition, or three replicas.
[[nodiscard]] declare_exchange create_topic(std::string name, std::int32_t partition_count = -1,
                                            std::int32_t replication_factor = -1,
                                            const config_changes& config = {});
// Succeeds also if the internal topic exists.
[[nodiscard]] declare_exchange create_groups_topic();

// These three fail with `not_found` if the topic has been deleted meanwhile, even if its name is in use again.
[[nodiscard]] declare_exchange grow_topic(const exchange_state& topic, std::int32_t partition_count);
// If `resets_others`, the settings that `changes` does not name return to their defaults.
[[nodiscard]] declare_exchange configure_topic(const exchange_state& topic, const config_changes& changes,
                                               bool resets_others = false);
[[nodiscard]] delete_exchange delete_topic(const exchange_state& topic);

// Returns true if both are the same topic, perhaps with different settings.
[[nodiscard]] bool is_same_topic(const exchange_state& present, const exchange_definition& other);
// The error for declaring or deleting a single partition.
[[nodiscard]] refusal belongs_to_topic(const queue_definition& partition, std::string_view vhost);

// Returns true if the command creates or changes a topic.
[[nodiscard]] bool declares_topic(const declare_exchange& command) noexcept;
// Returns the number of partitions that such a command asks for, or 1 if it names no valid number.
[[nodiscard]] std::int32_t requested_partitions(const declare_exchange& command);

}  // namespace posthorn::kafka
