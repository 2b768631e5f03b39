// Converts the cluster_formation.* keys of a rabbitmq.conf into node settings. They only make sense together.
//
// Threads   pure functions.
#pragma once

#include "node/config/rabbitmq_config.hpp"

namespace posthorn {

struct formation_key {
  std::size_t line = 0;
  std::string key, value;
};

struct imported_formation {
  struct taken_setting {
    std::string_view name;  // "cluster.nodes"
    std::string value;
    formation_key from;
  };
  std::vector<taken_setting> settings;
  std::vector<imported_config::left_out> rest;
};

[[nodiscard]] imported_formation import_formation(const std::vector<formation_key>& keys);

}  // namespace posthorn
