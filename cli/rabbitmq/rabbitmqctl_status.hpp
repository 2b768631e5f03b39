// The status of a node in rabbitmqctl's format, built from responses of the management API.
//
// Threads   the calling one, which waits for the node's responses.
#pragma once

#include "base/result.hpp"
#include "cli/command.hpp"

#include <boost/json/array.hpp>
#include <boost/json/value.hpp>

#include <optional>
#include <string>

namespace posthorn {

// Extracts the listeners from the response of /api/overview: node, port, protocol, interface, purpose.
[[nodiscard]] boost::json::array compat_listeners(const boost::json::value& overview);

// Asks the node what its memory is used for, in bytes.
[[nodiscard]] result<boost::json::value> compat_memory(const command_context& context);

// Prints rabbitmqctl's `status` or `cluster_status`: as text with sizes in `text_unit`, or as JSON without one.
exit_code print_rabbitmqctl_status(const command_context& context, bool is_of_cluster,
                                   const std::optional<std::string>& text_unit = std::nullopt);

}  // namespace posthorn
