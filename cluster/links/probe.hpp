// Tries a node's settings out before anything depends on them.
//
// Threads   any that may wait: for files, for a name server, and for some seconds for each address of a host.
#pragma once

#include "cluster/links/links.hpp"
#include "cluster/settings.hpp"

namespace posthorn::cluster {

// Says what is wrong with the secret file or the certificates.
[[nodiscard]] result<void> check_credentials(const cluster_settings& settings);

// Finds the node that answers at the address and accepts these credentials, whatever its cluster. No session comes of it.
[[nodiscard]] result<node_identity> probe(const cluster_settings& settings, const std::string& address);

}  // namespace posthorn::cluster
