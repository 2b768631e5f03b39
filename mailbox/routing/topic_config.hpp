// The settings of Kafka topics: their names, types, defaults and valid values.
//
// The cluster metadata applies these checks, so a change to them needs a new member protocol.
#pragma once

#include "mailbox/routing/topic_definition.hpp"

#include <cstdint>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn::kafka {

// The values are those of DescribeConfigs.
enum class config_type : std::int8_t { boolean = 1, string = 2, int32 = 3, int64 = 5, ratio = 6, list = 7 };

struct config_rule {
  std::string_view name;
  config_type type = config_type::string;
  std::string_view default_value;
  std::int64_t least = 0;                          // of an integer
  std::int64_t topic_settings::*number = nullptr;  // Null unless it is an integer that has an effect.
  std::string_view choices{};  // for a string or a list's elements; empty if all are valid
};

// Sorted by name.
[[nodiscard]] std::span<const config_rule> config_rules() noexcept;
// Returns null if there is no such setting.
[[nodiscard]] const config_rule* find_config_rule(std::string_view name) noexcept;

// Splits a list at its commas, and removes the spaces around the elements.
[[nodiscard]] std::vector<std::string_view> config_elements(std::string_view list);

struct ineffective_setting {
  std::string name, why;
};
// Returns the topic's settings that should change what is stored, deleted or acknowledged, and do not.
// `synced_replicas` is the number of replicas that an acknowledgement waits for.
[[nodiscard]] std::vector<ineffective_setting> ineffective_settings(const topic_definition& topic,
                                                                    std::size_t synced_replicas);

// Stores a setting in the topic, or returns the reason why it is invalid.
std::optional<std::string> set_config(topic_definition& topic, std::string_view name, std::string_view value);

}  // namespace posthorn::kafka
