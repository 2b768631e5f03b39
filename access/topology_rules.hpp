// Applies the rules of a virtual host to a topology command. A standalone node and the cluster metadata both
// use these functions, so that clients get the same replies from both.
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

// Applies the command with the virtual host's default queue type and within its limit, or rejects it and
// changes nothing.
// `rules` may be null.
[[nodiscard]] std::optional<refusal> decide(topology& next, const vhost_entry* rules,
                                            const topology_command& command, topology::changes& changes);

// Adds the virtual host's default queue type to a declaration that names no type, unless that type cannot
// support the requested flags.
[[nodiscard]] declare_queue with_default_type(declare_queue command, const vhost_entry* rules);

// Returns true if an import skips the command, because the object that it creates already exists.
[[nodiscard]] bool is_there(const topology& where, const topology_command& command);

// The error for every command on a virtual host that is being deleted.
[[nodiscard]] refusal being_deleted(const std::string& vhost);

// Changes to one virtual host that a node proposes to the cluster metadata. The metadata assigns the ids. For
// a durable actor, it records only that the actor exists.
struct topology_proposal {
  std::string vhost{};
  std::vector<topology_command> commands{};
  bool is_import = false;
  std::vector<remove_queue> removals{};
  std::vector<connection_id> released{};  // their exclusive queues are deleted
};

}  // namespace posthorn
