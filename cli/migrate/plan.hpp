// Compares the definitions of the two brokers, and decides which to copy. An object that the target already
// has is never replaced, so a rerun keeps changes made there, and the operator keeps their login.
//
// Threads   pure functions.
#pragma once

#include "cli/migrate/snapshot.hpp"

#include <vector>

namespace posthorn::migration {

enum class outcome : std::uint8_t { copied, same, differs, skipped, unsupported };

struct planned_object {
  std::string section{};  // of a definitions file
  object_name name{};
  outcome what = outcome::copied;
  std::string reason{};
};

struct plan {
  std::vector<planned_object> objects{};
  json::object to_import{};             // a definitions file, with password hashes
  std::vector<std::string> warnings{};  // what Posthorn skips or ignores when it reads the definitions
  std::map<std::string, std::vector<object_name>> notes{};  // advice, and the objects that it is about
  std::vector<std::string> obstacles{};              // The migration does not start while there is one.
  std::uint64_t queue_count = 0, message_count = 0;  // of the movable queues
};

// If `vhosts` are not all of the source's, the plan has only their users, and no global parameters.
[[nodiscard]] plan plan_migration(const vhost_names& vhosts, const snapshot& source, const snapshot& target);

}  // namespace posthorn::migration
