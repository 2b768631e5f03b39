// Finds the links that the parameters, policies and topology of a virtual host call for.
//
// Threads   pure functions.
#pragma once

#include "gateway/links/link_spec.hpp"

namespace posthorn::gateway {

[[nodiscard]] std::vector<link_spec> wanted_links(const vhost_entry& vhost, const topology& where,
                                                  const std::string& cluster_name);

// Returns only the federation links of the exchanges and queues that `where` does not share with `other`.
[[nodiscard]] std::vector<link_spec> unshared_links(const vhost_entry& vhost, const topology& where,
                                                    const topology& other, const std::string& cluster_name);

}  // namespace posthorn::gateway
