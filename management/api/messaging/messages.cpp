// Messages, and what durable actors know. Nothing that is shown is taken, delivered or counted.
//
//   GET  /api/queues/VHOST/QUEUE/messages?from=PLACE&count=50   an array, the oldest first; a durable actor's name is a queue's
//   GET  …/messages?filter=key:order.* /amount<0                {"messages": [], "read": 40000, "next": PLACE}, by the words of
//                                                               message_filter.hpp; `next` is null when all were looked at
//   GET  /api/queues/VHOST/QUEUE/reasons                        its dead letters, counted by why they died
//   GET  /api/messages/VHOST/QUEUE/PLACE                        one, with up to 1 MiB of its body
//   GET  /api/messages/VHOST/QUEUE/PLACE/body                   all of its body, as a file
//   GET  /api/actors/names?prefix=order/2026&after=NAME&count=100
//   GET  /api/actors/state?name=order/7
//
// Who sees a message or a state may read the queue, or has the tag administrator.
#include "base/base64.hpp"
#include "base/json_parse.hpp"
#include "base/readable_text.hpp"
#include "management/api/core/background_request.hpp"
#include "management/api/core/handlers.hpp"
#include "management/api/core/json_answer.hpp"
#include "management/views/message_filter.hpp"
#include "management/views/publish_get_view.hpp"
#include "net/http/query.hpp"

#include <boost/json/array.hpp>
#include <boost/json/object.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <initializer_list>
#include <limits>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

namespace posthorn::http {
namespace {

namespace json = boost::json;

struct page {
  std::string name, prefix, after, filter;
  std::uint64_t from = 0;
  std::optional<std::size_t> count;
};

result<page> page_of(const call& asked, std::initializer_list<std::string_view> known,
                     std::size_t count_max) {
  const auto parameters = parse_query(asked.request.query);
  if (!parameters) return parameters.error();
  page out;
  for (const auto& [name, value] : *parameters) {
    if (std::find(known.begin(), known.end(), name) == known.end()) {
      std::string all;
      for (const auto one : known) all += (all.empty() ? "" : ", ") + std::string{one};
      return refused("unknown parameter " + utf8_text(name) + ": expected one of " + all);
    }
    if (name == "count" || name == "from") {
      const auto number = name == "count"
                              ? whole_number(name, value, 1, count_max)
                              : whole_number(name, value, 0, std::numeric_limits<std::size_t>::max());
      if (!number) return number.error();
      if (name == "count") out.count = *number;
      if (name == "from") out.from = *number;
    } else {
      (name == "name"     ? out.name
       : name == "prefix" ? out.prefix
       : name == "filter" ? out.filter
                          : out.after) = value;
    }
  }
  return out;
}

json::value parsed(const std::string& text) {
  auto out = parse_json(text, 1100);
  return out.failure ? json::value(text_of(text)) : std::move(out.value);
}

json::object to_json(const message_summary& m) {
  json::object out{{"place", m.place},
                   {"exchange", text_of(m.exchange)},
                   {"routing_key", text_of(m.routing_key)},
                   {"type", text_of(m.type)},
                   {"content_type", text_of(m.content_type)},
                   {"message_id", text_of(m.message_id)},
                   {"payload_bytes", m.size}};
  const auto properties = decode_properties(std::as_bytes(std::span{m.properties}));
  out["properties"] = properties ? properties_as_json(*properties) : json::object{};
  if (m.type_name != m.type) out["type_name"] = text_of(m.type_name);
  out["payload_cut"] = m.is_cut;
  out["state"] = m.state;
  out["failures"] = m.failures;
  out["redelivered"] = m.redelivered;
  if (m.holder != 0) out["consumer_id"] = m.holder;
  if (m.age) out["age_ms"] = *m.age;
  if (m.is_printed) {
    out["payload"] = parsed(m.body);
    out["payload_encoding"] = "json";
  } else if (is_utf8(m.body)) {
    out["payload"] = text_of(m.body);
    out["payload_encoding"] = "string";
  } else {
    out["payload"] = base64_of(m.body);
    out["payload_encoding"] = "base64";
  }
  if (!m.death_reason.empty()) {
    out["death"] = json::object{{"reason", text_of(m.death_reason)},
                                {"text", text_of(m.death_text)},
                                {"queue", text_of(m.death_queue)}};
  }
  return out;
}

// Answers with what `show` makes of the message at the path's place.
void with_one_message(const call& asked, const responder& answer, std::size_t body_max,
                      response (*show)(const found_messages&)) {
  if (auto no = refusal_to_look(asked, asked["vhost"], asked["queue"])) return answer(std::move(*no));
  const auto place = whole_number("the place", asked["place"], 0, SIZE_MAX);
  if (!place) return answer(error_response(place.error()));
  const message_choice which{asked["vhost"], asked["queue"], {}, *place, *place, 1};
  answer_by_errand(asked, answer, [which, body_max, show](repair_view& repairs) {
    const auto found = repairs.look(which, body_max);
    if (!found) return error_response(found.error());
    return found->single ? show(*found)
                         : error_response(404, "there is no longer a message at this position");
  });
}

}  // namespace

void list_messages(const call& asked, const responder& answer) {
  constexpr std::size_t count_default = 50, count_max = 500, body_max = 2048;
  if (auto no = refusal_to_look(asked, asked["vhost"], asked["queue"])) return answer(std::move(*no));
  const auto wanted = page_of(asked, {"from", "count", "filter"}, count_max);
  if (!wanted) return answer(error_response(wanted.error()));
  const auto filter = message_filter::of(wanted->filter);
  if (!filter) return answer(error_response(filter.error()));
  const message_choice which{asked["vhost"], asked["queue"], *filter,
                             wanted->from,   UINT64_MAX,     wanted->count.value_or(count_default)};
  answer_by_errand(asked, answer, [which, is_search = !wanted->filter.empty()](repair_view& repairs) {
    const auto some = repairs.look(which, body_max);
    if (!some) return error_response(some.error());
    json::array messages;
    for (const auto& m : some->messages) messages.push_back(to_json(m));
    if (!is_search) return json_response(messages);
    json::object out;
    out["messages"] = std::move(messages);
    out["read"] = some->read;
    out["next"] = some->next ? json::value(*some->next) : json::value(nullptr);
    return json_response(out);
  });
}

void show_message(const call& asked, const responder& answer) {
  constexpr std::size_t body_max = std::size_t{1} << 20;
  with_one_message(asked, answer, body_max, [](const found_messages& found) {
    return json_response(to_json(found.messages.front()));
  });
}

void save_message_body(const call& asked, const responder& answer) {
  with_one_message(asked, answer, 0, [](const found_messages& found) {
    const auto body = found.single->body();
    const auto name = "message-" + std::to_string(found.messages.front().place);
    return response{200,
                    "application/octet-stream",
                    {reinterpret_cast<const char*>(body.data()), body.size()},
                    {{"Content-Disposition", "attachment; filename=" + name}}};
  });
}

void list_death_reasons(const call& asked, const responder& answer) {
  if (auto no = refusal_to_look(asked, asked["vhost"], asked["queue"])) return answer(std::move(*no));
  answer_by_errand(
      asked, answer, [which = message_choice{asked["vhost"], asked["queue"]}](repair_view& repairs) {
        const auto census = repairs.count_deaths(which);
        if (!census) return error_response(census.error());
        json::array groups;
        for (const auto& each : census->groups) {
          groups.push_back(json::object{{"reason", text_of(each.reason)},
                                        {"queue", text_of(each.queue)},
                                        {"text", text_of(each.text)},
                                        {"filter", text_of(each.filter)},
                                        {"count", each.count},
                                        {"handled", each.handled}});
        }
        return json_response(json::object{
            {"groups", std::move(groups)}, {"read", census->read}, {"complete", census->is_complete}});
      });
}

response list_actor_names(const call& asked) {
  constexpr std::size_t count_default = 100, count_max = 10'000;
  if (asked.node.messages == nullptr) return error_response(404, "nothing is here");
  const auto wanted = page_of(asked, {"prefix", "after", "count"}, count_max);
  if (!wanted) return error_response(wanted.error());
  const auto found =
      asked.node.messages->find_actors(wanted->prefix, wanted->after, wanted->count.value_or(count_default));
  return found ? json_response(list_of(*found)) : error_response(found.error());
}

response show_actor_state(const call& asked) {
  const auto wanted = page_of(asked, {"name"}, 1);
  if (!wanted) return error_response(wanted.error());
  if (wanted->name.empty())
    return error_response(400, "the query parameter 'name' is missing, for example ?name=order/7");
  if (auto no = refusal_to_look(asked, "/", wanted->name)) return *no;
  const auto found = asked.node.messages->show_state(wanted->name);
  if (!found) return error_response(found.error());
  return json_response(
      json::object{{"name", text_of(found->name)},
                   {"awake", found->is_awake},
                   {"turns", found->turns},
                   {"schema_version", found->schema_version},
                   {"state_bytes", found->size},
                   {"state", found->state.empty() ? json::value(nullptr) : parsed(found->state)}});
}

}  // namespace posthorn::http
