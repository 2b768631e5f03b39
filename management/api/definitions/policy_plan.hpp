// A dry run of a policy change: reports what it would change in a virtual host.
//
// Threads   pure functions.
#pragma once

#include "access/policy.hpp"
#include "mailbox/routing/topology.hpp"

#include <boost/json/object.hpp>

#include <cstddef>
#include <map>
#include <string>

namespace posthorn::http {

inline constexpr std::size_t planned_changes_max = 100;

// `queues` and `exchanges` count the objects whose effective policy would change. `changes` lists the first
// of them by name, queues first, each with `before`, `after` and `kept`: the keys for which its own arguments
// take precedence.
[[nodiscard]] boost::json::object plan_of_policies(const topology& within, const vhost_policies& before,
                                                   const vhost_policies& after);
// Returns, by policy name, the number of queues and exchanges to which each policy applies now.
[[nodiscard]] std::map<std::string, std::size_t> matches_of_policies(const topology& within,
                                                                     const policy_set& policies);

}  // namespace posthorn::http
