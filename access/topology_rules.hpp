// Decides on a command for a topology by the rules of its virtual host. A node alone and the schema of a cluster both decide
// here, so that clients get the same answers from both.
//
// Threads   plain functions.
#pragma once

#include "access/access_registry.hpp"
#include "access/definitions/topology_definitions.hpp"
#include "mailbox/routing/topology.hpp"

#include <optional>
#include <string>
#include <vector>

namespace posthorn {

// Applies the command with the virtual host's default type of queues and within its limit, or refuses and changes nothing.
// `rules` may be null.
[[nodiscard]] std::optional<refusal> decide(topology& next, const vhost_entry* rules,
                                            const topology_command& command, topology::changes& changes);

// A declaration that names no type asks for the virtual host's, as if it had named it; unless that type cannot be what was
// asked for.
[[nodiscard]] declare_queue with_default_type(declare_queue command, const vhost_entry* rules);

// Says whether an import passes over the command, because what it makes is there already.
[[nodiscard]] bool is_there(const topology& where, const topology_command& command);

// Every command for a virtual host that is being deleted gets this answer.
[[nodiscard]] refusal being_deleted(const std::string& vhost);

// A node asks the schema of its cluster for these changes of one virtual host. The schema gives the ids, and of a durable actor
// it only learns that there is one.
struct topology_proposal {
  std::string vhost{};
  std::vector<topology_command> commands{};
  bool is_import = false;
  std::vector<remove_queue> removals{};
  std::vector<connection_id> released{};  // their exclusive queues go
};

}  // namespace posthorn
