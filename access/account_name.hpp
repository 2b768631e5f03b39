// An account name tells users of the same name apart. It identifies the owner of a session, a move or an
// idempotency key. A user whose rights come from the access registry has its plain name. Any other has
// "NAME<tab>(BACKEND)", which no release accepts as the name of a local user.
//
// Threads   pure functions.
#pragma once

#include "access/identity.hpp"
#include "mailbox/message/calling_user.hpp"

#include <algorithm>
#include <string>
#include <string_view>

namespace posthorn {

[[nodiscard]] inline std::string external_account(std::string_view name, std::string_view backend) {
  return std::string{name}.append("\t(").append(backend).append(")");
}

// `external` is null for a local user.
[[nodiscard]] inline std::string account_name(std::string_view name, const identity* external) {
  return uses_registry(external) ? std::string{name} : external_account(name, external->spec().backend);
}

// Returns what handlers see of a user who is logged in: see mailbox/message/calling_user.hpp.
[[nodiscard]] inline std::string user_text_of(const std::string& name, const identity* external) {
  const bool is_local = external == nullptr || external->spec().backend == "internal";
  return calling_user{name, is_local ? "local" : external->spec().backend}.text();
}

[[nodiscard]] inline bool is_external_account(std::string_view account) noexcept {
  return account.find('\t') != std::string_view::npos;
}

// For logs and pages: "alice", or "alice (ldap)".
[[nodiscard]] inline std::string account_label(std::string account) {
  std::replace(account.begin(), account.end(), '\t', ' ');
  return account;
}

}  // namespace posthorn
