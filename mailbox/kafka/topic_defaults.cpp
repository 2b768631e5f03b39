#include "mailbox/kafka/topic_defaults.hpp"

#include "mailbox/routing/topic_config.hpp"

#include <utility>

namespace posthorn::kafka {

std::optional<std::string> topic_defaults::check() const {
  if (partition_count < 1 || partition_count > partition_count_max)
    return "kafka.num_partitions must be from 1 to " + std::to_string(partition_count_max);
  topic_definition trial;
  for (const auto& [name, value] : config) {
    if (const auto wrong = set_config(trial, name, value)) return "kafka.topic_defaults: " + *wrong;
  }
  return std::nullopt;
}

config_changes topic_defaults::applied_to(config_changes changes, bool resets_others) const {
  for (const auto& [name, value] : config) {
    const auto found = changes.find(name);
    if (found == changes.end() ? resets_others : !found->second) changes[name] = value;
  }
  return changes;
}

declare_exchange topic_defaults::create(std::string name, std::int32_t partitions,
                                        std::int32_t replication_factor, const config_changes& given) const {
  return create_topic(std::move(name), partitions == -1 ? partition_count : partitions, replication_factor,
                      applied_to(given, /*resets_others=*/true));
}

}  // namespace posthorn::kafka
