// The login settings of a node, as its parts take them. Both functions read the files with secrets.
#pragma once

#include "broker/auth/auth_settings.hpp"
#include "management/api/access/oauth_client.hpp"
#include "node/config/settings.hpp"

#include <memory>

namespace posthorn {

// Returns null if the node has only local users.
[[nodiscard]] result<std::shared_ptr<const auth_settings>> auth_settings_of(const settings& chosen);
// Requires that http.oauth_client_id is set.
[[nodiscard]] result<http::oauth_client_settings> oauth_client_settings_of(const settings& chosen);

}  // namespace posthorn
