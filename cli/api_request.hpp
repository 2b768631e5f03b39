// One order to a node, and one list of it as a table: what most commands that administrate do.
#pragma once

#include "cli/command.hpp"

#include <boost/json/array.hpp>
#include <boost/json/object.hpp>
#include <boost/json/value.hpp>

#include <optional>
#include <string>
#include <vector>

namespace posthorn {

// Prints `done` when it is carried out, unless nobody wants to hear of it, and warnings and refusals to `err`.
exit_code order(const command_context& context, const char* method, const std::string& path,
                const std::optional<boost::json::object>& body, const std::string& done,
                const std::string& reason = {});

// Deletes what is there. Whoever calls may be content when there is nothing.
exit_code order_to_delete(const command_context& context, const std::string& path, const std::string& done,
                          bool is_fine_without,
                          const std::optional<boost::json::object>& body = std::nullopt);

struct listed_column {
  const char *title, *key;
};
exit_code list(const command_context& context, const std::string& path,
               const std::vector<listed_column>& columns);

// The same of what is at hand.
exit_code show_list(const command_context& context, const boost::json::array& entries,
                    const std::vector<listed_column>& columns);

// Prints an answer of the node for --json.
exit_code show_json(const command_context& context, const boost::json::value& answer);

// A value as it stands in a table.
std::string cell_of(const boost::json::value& value);

}  // namespace posthorn
