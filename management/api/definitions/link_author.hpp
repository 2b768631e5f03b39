// Makes the author of a command that may set links.
//
// Threads   any.
#pragma once

#include "access/access_registry.hpp"
#include "access/directory_admin.hpp"
#include "management/api/core/call.hpp"
#include "net/http/query.hpp"

#include <chrono>
#include <random>

namespace posthorn::http {

// A link outlives the login of an external user, whose rights the node cannot look up later. So the links of an
// external administrator, who could grant itself any permission, belong to the node. For other external users,
// the result is an account that cannot own a link. A local administrator gives a link to the node with ?owner=node.
[[nodiscard]] inline std::string link_owner_of(const call& asked) {
  const bool is_asked_for = parameter_in(asked.request.query, "owner") == "node";
  const bool is_of_node =
      (is_asked_for || !uses_registry(asked.external.get())) && asked.who->may_administer();
  return is_of_node ? std::string{directory_admin_name} : asked.account();
}

[[nodiscard]] inline link_author new_link_author(std::string_view user) {
  std::random_device source;
  const auto now = std::chrono::system_clock::now().time_since_epoch();
  return {.user = std::string{user == directory_admin_name ? std::string_view{} : user},
          .random = std::uniform_int_distribution<std::uint64_t>{}(source),
          .now = std::chrono::duration_cast<std::chrono::milliseconds>(now).count()};
}

}  // namespace posthorn::http
