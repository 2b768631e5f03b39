// A list of JSON objects, chosen, sorted and paged as management/api/listing.hpp says.
//
// Threads   pure functions.
#pragma once

#include "net/http/message.hpp"

#include <boost/json/object.hpp>

#include <cstddef>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn::http {

// The entries of a long list are made one at a time, and only those that are shown or sorted by a field.
struct list_source {
  std::size_t count = 0;
  std::function<boost::json::object(std::size_t index)> entry;
  std::function<std::string(std::size_t index)> name{};  // null: entries have no names
};
[[nodiscard]] response object_list(std::string_view query, const list_source& from);

// `entries` are in the order that the list has when nobody asks for another.
[[nodiscard]] response object_list(std::string_view query, const std::vector<boost::json::object>& entries);

}  // namespace posthorn::http
