// The text of rabbitmqctl's `status` and `cluster_status`, with the section titles and labels that tools search for.
//
// Threads   pure functions.
#pragma once

#include <boost/json/value.hpp>

#include <string>

namespace posthorn {

// Both take the JSON that the same command prints with `--formatter json`. `unit` is bytes, mb, gb or the like.
[[nodiscard]] std::string node_report(const boost::json::value& status, const std::string& node,
                                      const std::string& unit);
[[nodiscard]] std::string cluster_report(const boost::json::value& status);

}  // namespace posthorn
