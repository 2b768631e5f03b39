// The alternate exchanges of a virtual host: where messages go that an exchange cannot route. Arguments and policies say so.
#pragma once

#include "access/policy.hpp"
#include "mailbox/routing/topology.hpp"

#include <string>
#include <string_view>

namespace posthorn {

// The name of the alternate exchange of this one; empty: it has none.
[[nodiscard]] std::string alternate_of(std::string_view vhost, const exchange_definition& exchange,
                                       const vhost_policies& rules);

// Gives every exchange the alternate one that it has by these policies, or takes away the one that it had.
void set_alternates(topology& to, const vhost_policies& rules);

}  // namespace posthorn
