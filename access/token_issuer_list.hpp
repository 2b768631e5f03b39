// The users whose call tokens may call a kind: docs/services/live.md.
#pragma once

#include <optional>
#include <set>
#include <string>

namespace posthorn {

// If it is nullopt, the issuers are the users who may serve the kind.
using token_issuer_list = std::optional<std::set<std::string, std::less<>>>;

}  // namespace posthorn
