// Lists the queues of a Raft group.
//
// Threads   called on the HTTP server's threads.
#pragma once

#include "management/api/core/call.hpp"

#include <boost/json/array.hpp>

#include <cstddef>
#include <set>
#include <string>
#include <utility>

namespace posthorn::http {

// Keeps the first queues in the order of their names, however many are added.
class first_queues {
public:
  explicit first_queues(std::size_t count_max) : count_max_{count_max} {}

  void add(const std::string& vhost, const std::string& name);
  [[nodiscard]] boost::json::array as_json() const;

private:
  std::size_t count_max_;
  std::set<std::pair<std::string, std::string>> first_;  // name and virtual host
};

response list_group_queues(const call& asked);

}  // namespace posthorn::http
