//   GET /api/cluster/groups/ID/queues?name=TEXT&count=N   the first N queues whose names contain TEXT
#include "management/api/cluster/group_queues.hpp"

#include "management/api/core/given_values.hpp"
#include "management/api/core/json_answer.hpp"
#include "management/api/core/topology_request.hpp"
#include "net/http/query.hpp"

#include <boost/json/object.hpp>

#include <cstdint>
#include <iterator>

namespace posthorn::http {

void first_queues::add(const std::string& vhost, const std::string& name) {
  if (first_.size() == count_max_ && name > first_.rbegin()->first) return;
  first_.emplace(name, vhost);
  if (first_.size() > count_max_) first_.erase(std::prev(first_.end()));
}

boost::json::array first_queues::as_json() const {
  boost::json::array out;
  for (const auto& [name, vhost] : first_)
    out.push_back(boost::json::object{{"vhost", text_of(vhost)}, {"name", text_of(name)}});
  return out;
}

response list_group_queues(const call& asked) {
  const auto number = whole_number("group", asked["group"], 1, INT64_MAX);
  if (!number) return error_response(number.error());
  auto given = given_values::in_query(asked.request);
  const auto part = given.text("name").value_or("");
  first_queues first{given.number("count", 1, 100'000).value_or(100)};
  if (const auto wrong = given.fault()) return error_response(*wrong);
  const group_id group{*number};
  if (asked.access->find_group(group) == nullptr) {
    return error_response(
        404, "there is no group " + std::to_string(*number) + ": `posthorn cluster status` lists them");
  }
  std::uint64_t total = 0;
  for (const auto& where : topologies_of(asked)) {
    where->for_each_queue([&](const queue_ptr& queue) {
      if (queue->of_actor || queue->is_hidden() || queue->group != group ||
          queue->name.find(part) == std::string::npos)
        return;
      ++total;
      first.add(where->vhost(), queue->name);
    });
  }
  return json_response(boost::json::object{{"total", total}, {"queues", first.as_json()}});
}

}  // namespace posthorn::http
