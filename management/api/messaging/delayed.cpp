// Messages that wait for their time in exchanges of the type x-delayed-message.
//
//   GET    /api/delayed/VHOST/EXCHANGE?limit=N&from=ID   an array in the order in which they are due, from this one on;
//                                                        100 of them, or so many, at most 500
//   DELETE /api/delayed/VHOST/EXCHANGE[/ID]              {"cancelled": N}, when it is durable: all that wait, or this one
#include "mailbox/routing/delayed.hpp"
#include "management/api/core/handlers.hpp"
#include "management/api/core/json_answer.hpp"
#include "net/http/query.hpp"

#include <boost/json/array.hpp>
#include <boost/json/object.hpp>

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace posthorn::http {
namespace {

namespace json = boost::json;

constexpr std::size_t limit_default = 100, limit_max = 500;

error no_id(std::string_view text) {
  return refused("'" + std::string{text} +
                 "' is not the id of a delayed message: take one from the list, such as 1700000000000-42");
}

struct range {
  delayed_id from{};
  std::size_t count_max = limit_default;
};

result<range> range_of(std::string_view query) {
  const auto parameters = parse_query(query);
  if (!parameters) return parameters.error();
  range out;
  for (const auto& [name, value] : *parameters) {
    if (name == "limit") {
      const auto limit = whole_number(name, value, 1, limit_max);
      if (!limit) return limit.error();
      out.count_max = *limit;
    } else if (name == "from") {
      const auto id = delayed_id_of(value);
      if (!id) return no_id(value);
      out.from = *id;
    } else {
      return refused("'" + name + "' is not a valid parameter: expected limit or from");
    }
  }
  return out;
}

response shown(const std::vector<delayed_summary>& waiting) {
  json::array body;
  for (const auto& m : waiting) {
    json::object one{{"id", to_string(m.id)},
                     {"due", m.id.due},
                     {"routing_key", text_of(m.routing_key)},
                     {"payload_bytes", m.size}};
    if (!m.message_id.empty()) one["message_id"] = text_of(m.message_id);
    body.push_back(std::move(one));
  }
  return json_response(body);
}

}  // namespace

void list_delayed(const call& asked, const responder& answer) {
  // The list shows the ids and routing keys of messages, so it needs the permission to read the exchange.
  const vhost_access may{asked.permissions(asked["vhost"]), asked.who->may_administer(),
                         asked.who->may_monitor()};
  if (const auto no = may.bind_source(asked["exchange"]); no && !asked.who->may_administer())
    return answer(error_response(401, no->text));
  const auto which = range_of(asked.request.query);
  if (!which) return answer(error_response(which.error()));
  asked.node.delayed.list_delayed(asked["vhost"], asked["exchange"], which->from, which->count_max,
                                  [answer](result<std::vector<delayed_summary>> found) {
                                    answer(found ? shown(*found) : error_response(found.error()));
                                  });
}

void cancel_delayed(const call& asked, const responder& answer) {
  std::optional<delayed_id> which;
  if (const auto* const id = asked.find("id")) {
    which = delayed_id_of(*id);
    if (!which) return answer(error_response(no_id(*id)));
  }
  asked.node.delayed.cancel_delayed(
      asked["vhost"], asked["exchange"], which,
      [answer, is_one = which.has_value()](result<std::uint64_t> count) {
        if (!count) return answer(error_response(count.error()));
        if (is_one && *count == 0) {
          return answer(error_response(404, "the exchange has no delayed message with this id"));
        }
        answer(json_response(json::object{{"cancelled", *count}}));
      });
}

// A single message can only be cancelled.
response refuse_delayed(const call&) { return wrong_method("DELETE", "DELETE"); }

response explain_delayed(const call&) {
  return error_response(404, "not found: use /api/delayed/VHOST/EXCHANGE");
}

}  // namespace posthorn::http
