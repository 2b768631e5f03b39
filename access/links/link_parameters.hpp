// Parses the parameters of shovels, federation upstreams and upstream sets, with RabbitMQ's keys and defaults.
//
// Threads   pure functions.
// Errors    never contain a password.
#pragma once

#include "access/links/link_definitions.hpp"

#include <boost/json/value.hpp>

#include <variant>

namespace posthorn {

struct upstream_set_member {
  std::string upstream;
  boost::json::object overrides;

  // Returns the upstream's definition with the overrides applied.
  [[nodiscard]] upstream_definition applied_to(upstream_definition definition) const;
};
using upstream_set = std::vector<upstream_set_member>;

using link_parameter = std::variant<shovel_definition, upstream_definition, upstream_set>;

[[nodiscard]] constexpr bool is_link_component(std::string_view component) noexcept {
  return component == shovel_component || component == upstream_component ||
         component == upstream_set_component;
}

// The result has no owner, instance or time. An upstream's URI without a virtual host means `vhost`, and a
// shovel's means "/".
[[nodiscard]] result<link_parameter> parse_link_parameter(std::string_view vhost, std::string_view component,
                                                          const std::string& name,
                                                          const boost::json::value& value);

}  // namespace posthorn
