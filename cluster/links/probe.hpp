// Tests a node's cluster settings before anything depends on them.
//
// Threads   any that may block: on files, on DNS, and for a few seconds for each address of a host.
#pragma once

#include "cluster/links/links.hpp"
#include "cluster/settings.hpp"

namespace posthorn::cluster {

// Returns `certificate_names`, or else the hosts of `nodes`.
[[nodiscard]] std::vector<std::string> certificate_names_of(const cluster_settings& settings);

// Validates the secret file or the certificates.
[[nodiscard]] result<void> check_credentials(const cluster_settings& settings);

// Returns the node that responds at the address and accepts these credentials, whatever its cluster. It opens
// no session.
[[nodiscard]] result<node_identity> probe(const cluster_settings& settings, const std::string& address);

}  // namespace posthorn::cluster
