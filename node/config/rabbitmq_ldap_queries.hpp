// Converts RabbitMQ's LDAP queries into grants. A part that no grant can express counts as false. Negation is such a part, so
// the grants never allow more than the queries.
//
// Threads   pure functions.
#pragma once

#include "broker/auth/ldap_settings.hpp"
#include "node/config/config_term.hpp"

#include <map>
#include <optional>
#include <set>
#include <utility>

namespace posthorn {

// By name: vhost_access, resource_access, topic_access and tags. A missing query allows nothing.
using ldap_queries = std::map<std::string, config_term>;

struct imported_ldap_queries {
  std::vector<ldap_grant> grants;
  std::string member_attribute;  // empty if no query names a group
  bool is_nested = false;
  std::set<std::pair<std::string, std::string>> losses;  // a query's name, and what it no longer allows
};

[[nodiscard]] imported_ldap_queries import_ldap_queries(const ldap_queries& queries);

// Rewrites ${NAME} as {NAME}. Returns nullopt for a variable that is not `known`, or if the text already has one of ours.
[[nodiscard]] std::optional<std::string> import_variables(std::string text,
                                                          const std::set<std::string>& known);

}  // namespace posthorn
