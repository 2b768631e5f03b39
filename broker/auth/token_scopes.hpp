// Translates the scopes of a token into tags and permissions, by RabbitMQ's rules (docs/operating/oauth.md).
//
// Threads   pure functions.
#pragma once

#include "access/identity.hpp"
#include "broker/auth/oauth_settings.hpp"

#include <boost/json/object.hpp>

#include <string>
#include <vector>

namespace posthorn {

struct token_rights {
  std::vector<std::string> tags;
  std::vector<grant> grants;
  std::vector<std::string> warnings;  // for the log: invalid scopes, or that there are none
};

[[nodiscard]] token_rights rights_of_claims(const boost::json::object& claims,
                                            const oauth_settings& settings);

// Rejects an alias that stands for a scope without the prefix, because that scope would have no effect.
[[nodiscard]] result<void> check_scope_aliases(const oauth_settings& settings);

}  // namespace posthorn
