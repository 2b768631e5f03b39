#include "mailbox/routing/topic_config.hpp"

#include "base/readable_text.hpp"

#include <algorithm>
#include <charconv>
#include <iterator>

namespace posthorn::kafka {

namespace {

constexpr std::size_t config_value_size_max = 1024, config_shown_size_max = 80;
constexpr std::string_view largest_long = "9223372036854775807";

constexpr config_rule all_config_rules[] = {
    {"cleanup.policy", config_type::list, "delete", 0, nullptr, "compact, delete"},
    {"compression.gzip.level", config_type::int32, "-1", -1},
    {"compression.lz4.level", config_type::int32, "9", 1},
    {"compression.type", config_type::string, "producer", 0, nullptr,
     "producer, uncompressed, gzip, snappy, lz4, zstd"},
    {"compression.zstd.level", config_type::int32, "3", -131'072},
    {"delete.retention.ms", config_type::int64, "86400000", 0, &topic_settings::delete_retention_ms},
    {"file.delete.delay.ms", config_type::int64, "60000"},
    {"flush.messages", config_type::int64, largest_long, 1},
    {"flush.ms", config_type::int64, largest_long},
    {"follower.replication.throttled.replicas", config_type::list, ""},
    {"index.interval.bytes", config_type::int32, "4096"},
    {"leader.replication.throttled.replicas", config_type::list, ""},
    {"local.retention.bytes", config_type::int64, "-2", -2},
    {"local.retention.ms", config_type::int64, "-2", -2},
    {"max.compaction.lag.ms", config_type::int64, largest_long, 1, &topic_settings::max_compaction_lag_ms},
    {"max.message.bytes", config_type::int32, "1048588", 0, &topic_settings::max_message_bytes},
    {"message.downconversion.enable", config_type::boolean, "true"},
    {"message.format.version", config_type::string, "3.0-IV1"},
    {"message.timestamp.after.max.ms", config_type::int64, largest_long, 0,
     &topic_settings::timestamp_after_max_ms},
    {"message.timestamp.before.max.ms", config_type::int64, largest_long, 0,
     &topic_settings::timestamp_before_max_ms},
    {"message.timestamp.difference.max.ms", config_type::int64, largest_long, 0,
     &topic_settings::timestamp_difference_max_ms},
    {"message.timestamp.type", config_type::string, "CreateTime", 0, nullptr, "CreateTime, LogAppendTime"},
    {"min.cleanable.dirty.ratio", config_type::ratio, "0.5"},
    {"min.compaction.lag.ms", config_type::int64, "0", 0, &topic_settings::min_compaction_lag_ms},
    {"min.insync.replicas", config_type::int32, "1", 1},
    {"preallocate", config_type::boolean, "false"},
    {"remote.storage.enable", config_type::boolean, "false"},
    {"retention.bytes", config_type::int64, "-1", -1, &topic_settings::retention_bytes},
    {"retention.ms", config_type::int64, "604800000", -1, &topic_settings::retention_ms},
    {"segment.bytes", config_type::int32, "134217728", 1024, &topic_settings::segment_bytes},
    {"segment.index.bytes", config_type::int32, "10485760", 4},
    {"segment.jitter.ms", config_type::int64, "0"},
    {"segment.ms", config_type::int64, "604800000", 1, &topic_settings::segment_ms},
    {"unclean.leader.election.enable", config_type::boolean, "false"},
};

std::string_view without_spaces(std::string_view text) {
  while (text.starts_with(' ')) text.remove_prefix(1);
  while (text.ends_with(' ')) text.remove_suffix(1);
  return text;
}

std::string shown_config(std::string_view text) {
  return in_quotes(one_line(cut_between_characters(text, config_shown_size_max)));
}

bool has_element(std::string_view list, std::string_view element) {
  const auto all = config_elements(list);
  return std::find(all.begin(), all.end(), element) != all.end();
}

template <class Number>
std::optional<Number> config_number(std::string_view text, Number least, Number most) {
  Number out{};
  const auto [end, failed] = std::from_chars(text.data(), text.data() + text.size(), out);
  if (failed == std::errc{} && end == text.data() + text.size() && out >= least && out <= most) return out;
  return std::nullopt;
}

bool is_chosen(const config_rule& rule, std::string_view value) {
  if (rule.choices.empty()) return true;
  if (rule.type == config_type::string) return has_element(rule.choices, value);
  const auto all = config_elements(value);
  return !all.empty() && std::all_of(all.begin(), all.end(), [&rule](std::string_view one) {
    return has_element(rule.choices, one);
  });
}

// Returns the reason why a valid setting has no effect. It is empty if the setting holds, or only tunes Kafka.
std::string why_ineffective(const config_rule& rule, std::string_view value, const topic_settings& settings,
                            std::size_t synced_replicas) {
  if (value == rule.default_value || has_element("False, FALSE", value)) return {};
  if (rule.name.starts_with("compression.")) return "batches keep the compression of their producer";
  if (rule.name == "remote.storage.enable" || rule.name.starts_with("local.retention."))
    return "there is no tiered storage";
  if (rule.name == "unclean.leader.election.enable") return "an election always needs a majority";
  if (rule.name == "message.format.version" && value.starts_with("0.") && !value.starts_with("0.11"))
    return "batches are stored in the format of Kafka 0.11";
  if (rule.name == "max.compaction.lag.ms" && settings.max_compaction_lag_ms < topic_settings::unlimited) {
    if (!settings.compacts) return "cleanup.policy does not include compact";
    if (settings.min_compaction_lag_ms > settings.max_compaction_lag_ms)
      return "min.compaction.lag.ms is larger";
  }
  if (rule.name == "min.insync.replicas" && config_number<std::size_t>(value, 0, INT32_MAX) > synced_replicas)
    return "a record is acknowledged once it is synced on " + std::to_string(synced_replicas) +
           (synced_replicas == 1 ? " replica" : " replicas");
  return {};
}

// Returns a description of the valid values if this is none of them.
std::optional<std::string> apply_config(const config_rule& rule, std::string_view value, topic_settings& to) {
  if (value.size() > config_value_size_max || !is_utf8(value))
    return "up to " + std::to_string(config_value_size_max) + " bytes of UTF-8";
  switch (rule.type) {
    case config_type::boolean:
      if (!has_element("true, false, True, False, TRUE, FALSE", value)) return "true or false";
      break;
    case config_type::int32:
    case config_type::int64: {
      const std::int64_t most = rule.type == config_type::int32 ? INT32_MAX : INT64_MAX;
      const auto number = config_number(value, rule.least, most);
      if (!number) return "an integer from " + std::to_string(rule.least) + " to " + std::to_string(most);
      if (rule.number != nullptr) to.*rule.number = std::min(*number, topic_settings::unlimited);
      break;
    }
    case config_type::ratio: {
      const auto number = config_number(value, 0.0, 1.0);
      if (!number) return "a number from 0 to 1";
      to.min_cleanable_dirty_ratio = *number;
      break;
    }
    case config_type::string:
      if (!is_chosen(rule, value)) return "one of " + std::string{rule.choices};
      if (rule.name == "message.timestamp.type") to.uses_log_append_time = value == "LogAppendTime";
      break;
    case config_type::list:
      if (!is_chosen(rule, value)) return "one or more of " + std::string{rule.choices};
      if (rule.name != "cleanup.policy") break;
      to.compacts = has_element(value, "compact");
      to.deletes = has_element(value, "delete");
      break;
  }
  return std::nullopt;
}

}  // namespace

std::span<const config_rule> config_rules() noexcept { return all_config_rules; }

const config_rule* find_config_rule(std::string_view name) noexcept {
  const auto* found = std::find_if(std::begin(all_config_rules), std::end(all_config_rules),
                                   [name](const config_rule& rule) { return rule.name == name; });
  return found != std::end(all_config_rules) ? found : nullptr;
}

std::vector<std::string_view> config_elements(std::string_view list) {
  std::vector<std::string_view> out;
  while (!list.empty()) {
    const auto element = list.substr(0, list.find(','));
    list.remove_prefix(std::min(element.size() + 1, list.size()));
    if (const auto bare = without_spaces(element); !bare.empty()) out.push_back(bare);
  }
  return out;
}

std::vector<ineffective_setting> ineffective_settings(const topic_definition& topic,
                                                      std::size_t synced_replicas) {
  std::vector<ineffective_setting> out;
  for (const auto& [name, value] : topic.config) {
    auto why = why_ineffective(*find_config_rule(name), value, topic.settings, synced_replicas);
    if (!why.empty()) out.push_back({name, std::move(why)});
  }
  return out;
}

std::optional<std::string> set_config(topic_definition& topic, std::string_view name,
                                      std::string_view value) {
  const auto* rule = find_config_rule(name);
  if (rule == nullptr) return "unknown topic setting " + shown_config(name);
  if (value.size() <= config_value_size_max) value = without_spaces(value);
  if (const auto expected = apply_config(*rule, value, topic.settings))
    return "invalid value " + shown_config(value) + " for " + std::string{name} + ": expected " + *expected;
  topic.config[std::string{name}] = value;
  return std::nullopt;
}

}  // namespace posthorn::kafka
