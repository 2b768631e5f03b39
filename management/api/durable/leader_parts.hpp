// For routes at which each node answers for the durable actors that it leads.
//
// Threads   the HTTP server's, unless a function says otherwise.
#pragma once

#include "management/api/cluster/shard_lists.hpp"
#include "management/api/core/call.hpp"
#include "management/api/core/given_values.hpp"
#include "management/views/durable_view.hpp"

#include <boost/json/object.hpp>

#include <functional>
#include <string_view>

namespace posthorn::http {

// Returns the query, of which the parameters of `merge_from_nodes` are already read.
[[nodiscard]] given_values query_for_leaders(const call& asked);

// Answers with this node's part. `make` runs in a background job, and must not refer to `asked`.
void answer_as_leader(const call& asked, const responder& answer,
                      std::function<result<boost::json::object>(durable_view&)> make);

struct leader_parts {
  pages_of_nodes pages;
  // Returns false if some actors whose names have this prefix are missing, since their leader did not answer.
  std::function<bool(std::string_view prefix)> covers;
};

// Runs `local` on the nodes, and answers with the result of `join`. A node that fails only causes a warning,
// unless it rejects the request as invalid.
void merge_from_leaders(handler local, const call& asked,
                        std::function<boost::json::object(const leader_parts&)> join,
                        const responder& answer);

}  // namespace posthorn::http
