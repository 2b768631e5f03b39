// Joins the lists of durable actors and kinds that the leaders of shards return.
//
// Threads   pure functions.
#pragma once

#include "mailbox/message/ids.hpp"

#include <boost/json/value.hpp>

#include <cstddef>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

namespace posthorn::http {

// Each node returns the first page of all actors in its store, including those of shards that it only follows.
using pages_of_nodes = std::map<node_number, boost::json::value>;

// Joins answers of /api/actors/names.
[[nodiscard]] boost::json::array joined_actor_names(const pages_of_nodes& pages, std::size_t count);

// Joins answers of /api/actors/durable. `first` is the field by which actors are listed first, or empty.
[[nodiscard]] boost::json::object joined_actor_pages(
    const pages_of_nodes& pages, std::size_t count, const std::string& first,
    const std::function<std::optional<node_number>(const std::string& actor)>& leader_of);

// Makes one entry of /api/actors/kinds out of adjacent ones with the same name, and lists their nodes in it.
[[nodiscard]] std::vector<boost::json::object> joined_kinds(std::vector<boost::json::object> entries);

}  // namespace posthorn::http
