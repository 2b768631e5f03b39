// The defaults that an operator has chosen for topics.
//
// They become part of the command that creates or changes a topic, so all replicas have the same settings.
#pragma once

#include "mailbox/routing/topics.hpp"

#include <cstdint>
#include <map>
#include <optional>
#include <string>

namespace posthorn::kafka {

struct topic_defaults {
  std::int32_t partition_count = 1;
  std::map<std::string, std::string> config{};  // By the names of Kafka's topic settings.

  // Returns the reason why no topic can have these defaults, or nullopt.
  [[nodiscard]] std::optional<std::string> check() const;
  // Gives the default to each setting that `changes` resets. If `resets_others`, also to those that it omits.
  [[nodiscard]] config_changes applied_to(config_changes changes, bool resets_others) const;
  // Like `create_topic`, with these defaults.
  [[nodiscard]] declare_exchange create(std::string name, std::int32_t partitions = -1,
                                        std::int32_t replication_factor = -1,
                                        const config_changes& given = {}) const;
};

}  // namespace posthorn::kafka
