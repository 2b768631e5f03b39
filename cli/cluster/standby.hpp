// posthorn cluster promote, and the standby section of `posthorn cluster status` (docs/operating/standby.md).
#pragma once

#include "cli/command.hpp"

#include <boost/json/value.hpp>

#include <string>

namespace posthorn {

void add_cluster_promote(CLI::App& group, command_context& context);
// Does what `posthorn cluster promote --force` does.
exit_code promote_by_force(const command_context& context);
// `cluster` is the response of /api/cluster. Returns an empty string if there is no standby.
[[nodiscard]] std::string standbys_as_text(const boost::json::value& cluster, const terminal& screen);

}  // namespace posthorn
