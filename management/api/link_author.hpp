// Makes the author of a command that may set links.
//
// Threads   any.
#pragma once

#include "access/access_registry.hpp"
#include "access/directory_admin.hpp"

#include <chrono>
#include <random>

namespace posthorn::http {

[[nodiscard]] inline link_author new_link_author(std::string_view user) {
  std::random_device source;
  const auto now = std::chrono::system_clock::now().time_since_epoch();
  return {.user = std::string{user == directory_admin_name ? std::string_view{} : user},
          .random = std::uniform_int_distribution<std::uint64_t>{}(source),
          .now = std::chrono::duration_cast<std::chrono::milliseconds>(now).count()};
}

}  // namespace posthorn::http
