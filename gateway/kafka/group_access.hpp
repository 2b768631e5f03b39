// The way from a request's handler to the coordinators on this node, with the check of the group's permission.
#pragma once

#include "broker/kafka/group_calls.hpp"
#include "gateway/kafka/call.hpp"

#include <functional>
#include <string>
#include <vector>

namespace posthorn::kafka {

// `then` runs later, on the call's thread.
void ask_group(call& c, const std::string& group, group_request request,
               std::function<void(group_answer)> then);

struct group_series {
  std::vector<std::string> groups;
  // Both get an index into `groups`.
  std::function<group_request(std::size_t)> request_for;
  std::function<void(std::size_t, group_answer)> on_answer;
  std::function<void()> on_done;
};

// Asks one group after the other, so that a long list cannot flood the coordinators. A repeated group is skipped.
void ask_groups(call& c, group_series series);

}  // namespace posthorn::kafka
