// The state of a node as rabbitmqctl has it, made of what the management API says.
//
// Threads   the calling one, which waits for the node's answers.
#pragma once

#include "base/result.hpp"
#include "cli/command.hpp"

#include <boost/json/array.hpp>
#include <boost/json/value.hpp>

#include <optional>
#include <string>

namespace posthorn {

// Takes the listeners out of the answer to /api/overview: node, port, protocol, interface, purpose.
[[nodiscard]] boost::json::array compat_listeners(const boost::json::value& overview);

// Asks the node what its memory is used for, in bytes.
[[nodiscard]] result<boost::json::value> compat_memory(const command_context& context);

// Prints rabbitmqctl's `status` or `cluster_status`: as text with sizes in `text_unit`, or as JSON without one.
exit_code print_rabbitmqctl_status(const command_context& context, bool is_of_cluster,
                                   const std::optional<std::string>& text_unit = std::nullopt);

}  // namespace posthorn
