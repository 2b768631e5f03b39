// A list of JSON objects, filtered, sorted and paginated as management/api/core/listing.hpp describes.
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

// The entries of a long list are built on demand: only those that are shown, or that must be sorted by a
// field.
struct list_source {
  std::size_t count = 0;
  std::function<boost::json::object(std::size_t index)> entry;
  std::function<std::string(std::size_t index)> name{};  // null if entries have no names
};
[[nodiscard]] response object_list(std::string_view query, const list_source& from);

// `entries` are in the list's default order.
[[nodiscard]] response object_list(std::string_view query, const std::vector<boost::json::object>& entries);

}  // namespace posthorn::http
