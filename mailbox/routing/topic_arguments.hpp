// Reads and writes the arguments of an x-partitioned exchange and of its partitions.
#pragma once

#include "mailbox/message/field_table.hpp"
#include "mailbox/message/refusal.hpp"
#include "mailbox/routing/topic_definition.hpp"

#include <memory>
#include <optional>
#include <string>
#include <string_view>

namespace posthorn::kafka {

// All other arguments are Kafka's settings. Only the node sets the id.
inline constexpr std::string_view partitions_argument = "x-partitions",
                                  replication_argument = "x-replication-factor",
                                  topic_id_argument = "x-topic-id";

// Applies all valid arguments to `topic`, and returns the error of the first invalid one.
std::optional<refusal> read_topic(const field_table& arguments, topic_definition& topic);
// Reads the encoded arguments of an existing topic. Never null.
[[nodiscard]] std::shared_ptr<const topic_definition> stored_topic(std::string_view arguments);
// Returns the encoded arguments as a client would declare them.
[[nodiscard]] std::string without_topic_id(std::string_view arguments);

[[nodiscard]] std::string partition_arguments(const topic_definition& topic, bool is_coordinator);
// Returns the table without its length, as definitions store it.
[[nodiscard]] std::string encode_arguments(const field_table& arguments);

}  // namespace posthorn::kafka
