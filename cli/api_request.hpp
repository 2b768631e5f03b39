// Sends one request to a node, or prints one of its lists as a table. Most admin commands do only that.
#pragma once

#include "cli/command.hpp"

#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <boost/json/value.hpp>

#include <optional>
#include <string>
#include <vector>

namespace posthorn {

// Prints `done` on success, unless the output is quiet. Prints warnings and errors to `err`.
exit_code carry_out(const command_context& context, const http_order& wanted, const std::string& done);
// The same for a body that is a value.
exit_code order(const command_context& context, const char* method, const std::string& path,
                const std::optional<boost::json::object>& body, const std::string& done,
                const std::string& reason = {});

// Sends a DELETE request. With `is_fine_without`, it is not an error if the object does not exist.
exit_code order_to_delete(const command_context& context, const std::string& path, const std::string& done,
                          bool is_fine_without,
                          const std::optional<boost::json::object>& body = std::nullopt);

struct listed_column {
  const char *title, *key;
};
exit_code list(const command_context& context, const std::string& path,
               const std::vector<listed_column>& columns);

// Like `list`, for entries that the caller already has.
exit_code show_list(const command_context& context, const boost::json::array& entries,
                    const std::vector<listed_column>& columns);

// Prints a response of the node for --json.
exit_code show_json(const command_context& context, const boost::json::value& answer);

// Formats a value as a table cell.
std::string cell_of(const boost::json::value& value);

}  // namespace posthorn
