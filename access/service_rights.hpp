// The permissions that concern the kinds of a worker's service. docs/reference/permissions.md lists them.
//
// Threads   pure functions.
#pragma once

#include "access/permissions.hpp"
#include "access/service_manifest.hpp"

#include <optional>
#include <string_view>

namespace posthorn {

// Names the first permission that the user lacks to register or serve the release. `stored` is null for a new
// service. `may` and `where` belong to the virtual host "/".
[[nodiscard]] std::optional<refusal> check_manifest_rights(const vhost_access& may,
                                                           const service_manifest& manifest,
                                                           const stored_service* stored,
                                                           const topology& where);

// Returns true if the kind's handlers accept the subjects of this user's call tokens. `issuer` belongs to "/".
[[nodiscard]] bool may_issue_tokens(const vhost_permissions& issuer, std::string_view kind,
                                    const token_issuer_list& listed);

// Returns true if the user has write on this name of a worker's actor, or on "KIND/".
[[nodiscard]] bool may_write_actor(const vhost_permissions& permissions, std::string_view name);
// Returns true if the permissions on the run's own name suffice, without a tag or write on the default exchange.
[[nodiscard]] bool may_cancel_run(const vhost_permissions& permissions, std::string_view name);

}  // namespace posthorn
