// Says what other policies would change in a virtual host, and changes nothing.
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

// `queues` and `exchanges` count those to which something else would apply. `changes` has the first of them by name, queues
// first, each with `before`, `after`, and `kept`: the keys for which its own arguments win.
[[nodiscard]] boost::json::object plan_of_policies(const topology& within, const vhost_policies& before,
                                                   const vhost_policies& after);
// Counts the queues and exchanges to which each policy applies now, by its name.
[[nodiscard]] std::map<std::string, std::size_t> matches_of_policies(const topology& within,
                                                                     const policy_set& policies);

}  // namespace posthorn::http
