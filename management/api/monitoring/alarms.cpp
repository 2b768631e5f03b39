// Why publishers have to wait, and the same raised by hand for a drill.
//
// An alarm that was raised by hand stays until it is cleared by hand. Nobody can clear what the node measures: the answer is
// 409 then, and what was raised by hand is cleared.
#include "management/api/cluster/members.hpp"
#include "management/api/core/handlers.hpp"
#include "management/api/core/json_answer.hpp"

#include <boost/json/array.hpp>
#include <boost/json/object.hpp>

#include <algorithm>
#include <utility>

namespace posthorn::http {

response list_alarms(const call& asked) {
  boost::json::array body;
  for (const auto& alarm : asked.node.alarms.list_alarms()) {
    boost::json::object one;
    one["resource"] = alarm.resource;
    one["raised"] = alarm.is_low || alarm.is_by_hand;
    one["measured"] = alarm.is_low;
    one["by_hand"] = alarm.is_by_hand;
    one[alarm.resource == "disk" ? "free" : "used"] = alarm.is;
    one["limit"] = alarm.limit;
    boost::json::array elsewhere;
    for (const auto& member : other_members(asked)) {
      if (std::count(member.alarms.begin(), member.alarms.end(), alarm.resource) != 0)
        elsewhere.push_back(text_of(member.name));
    }
    if (!elsewhere.empty()) one["raised_on"] = std::move(elsewhere);
    body.push_back(std::move(one));
  }
  return json_response(body);
}

namespace {

response set_alarm(const call& asked, bool is_raised) {
  const auto outcome = asked.node.alarms.set_alarm(asked["alarm"], is_raised);
  return outcome ? done() : error_response(outcome.error(), 409);
}

}  // namespace

response raise_alarm(const call& asked) { return set_alarm(asked, true); }
response clear_alarm(const call& asked) { return set_alarm(asked, false); }

}  // namespace posthorn::http
