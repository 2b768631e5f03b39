// Fetches and prints stats that a node collects from its cluster, and that may be incomplete.
#pragma once

#include "cli/api_request.hpp"

namespace posthorn {

// Prints the response's warnings, which name the missing parts.
[[nodiscard]] result<boost::json::value> fetch_stats(const command_context& context,
                                                     const http_order& request);

// Aligns numbers to the right, and prints fields whose names end in "_ms" as durations.
void print_stats(const command_context& context, const boost::json::array& rows,
                 const std::vector<listed_column>& columns);

exit_code show_stats_list(const command_context& context, const std::string& path,
                          const std::vector<listed_column>& columns, std::string_view if_empty);

}  // namespace posthorn
