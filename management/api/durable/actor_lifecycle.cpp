// Finding durable actors by an index, and forgetting them.
//
//   GET  /api/actors/search?kind=booking&index=step&value=charging&after=NAME&count=100
//   GET  /api/actors/forget?prefix=order/2025   counts the actors that the prefix would forget
//   POST /api/actors/forget   {"name": "order/7"}, or {"prefix": "order/2025", "after": NAME}; "all_traces": true
//
// A prefix is forgotten page by page. Forgetting requires the permissions to read and to delete a queue of each name.
// With all traces, the request becomes the control call "actors.forget".
#include "base/readable_text.hpp"
#include "durable/kinds/forgetting.hpp"
#include "management/api/core/background_request.hpp"
#include "management/api/core/given_values.hpp"
#include "management/api/core/handlers.hpp"
#include "management/api/core/internal_access.hpp"
#include "management/api/core/json_answer.hpp"
#include "management/api/durable/actors_at_leaders.hpp"
#include "management/api/durable/control_calls.hpp"

#include <chrono>

namespace posthorn::http {
namespace {

// Returns a function that says why the user may not forget an actor. It can be called on any thread.
auto right_to_forget(const call& asked) {
  return [permissions = vhost_access{asked.permissions("/")},
          is_administrator = asked.who->may_administer()](const std::string& actor) {
    if (is_administrator) return std::optional<refusal>{};
    const auto no = permissions.read_queue(actor);
    return no ? no : permissions.delete_queue(actor);
  };
}

// It does not name the actor, because the user may not be allowed to see it.
response prefix_refusal() {
  return error_response(
      401, "you may not forget all actors with this prefix: it needs read and configure on each name");
}

}  // namespace

void search_actors(const call& asked, const responder& answer) {
  const actors_at_leaders actors{asked};
  if (!actors.exist()) return answer(nothing_here(asked));
  auto given = given_values::in_query(asked.request);
  actor_selection which;
  const auto kind = given.text("kind").value_or("");
  const auto value = given.text("value");
  which.index = given.text("index").value_or("");
  which.after = given.text("after").value_or("");
  which.count_max = given.number("count", 1, 10'000).value_or(which.count_max);
  if (const auto wrong = given.fault()) return answer(error_response(*wrong));
  if (kind.empty() || kind.find('/') != std::string::npos || which.index.empty() || !value)
    return answer(
        error_response(400, "name a kind, an index and a value: ?kind=booking&index=step&value=charging"));
  which.prefix = kind + '/';
  which.value = *value;
  answer_by_errand(asked, answer, [actors, which](repair_view&) {
    const auto found = actors.select(which);
    return found ? json_response(list_of(*found)) : failure_at_leaders(found.error());
  });
}

void count_actors_to_forget(const call& asked, const responder& answer) {
  const actors_at_leaders actors{asked};
  if (!actors.exist()) return answer(nothing_here(asked));
  auto given = given_values::in_query(asked.request);
  const auto prefix = given.text("prefix").value_or("");
  if (const auto wrong = given.fault()) return answer(error_response(*wrong));
  if (prefix.find('/') == std::string::npos)
    return answer(error_response(400, "name a prefix that includes a kind and its '/', such as order/2025"));
  if (auto no = refusal_of_internal(asked, prefix)) return answer(std::move(*no));
  const auto check = right_to_forget(asked);
  if (const auto no = check(prefix)) return answer(error_response(401, no->text));
  answer_by_errand(asked, answer, [actors, check, prefix](repair_view&) {
    constexpr std::chrono::seconds counting_time_max{2};
    const auto until = std::chrono::steady_clock::now() + counting_time_max;
    actor_selection page{prefix, "", 10'000};
    for (std::size_t count = 0;;) {
      const auto names = actors.select(page);
      if (!names) return failure_at_leaders(names.error());
      for (const auto& one : *names) {
        if (check(one)) return prefix_refusal();
      }
      count += names->size();
      const bool is_complete = names->size() < page.count_max;
      if (is_complete || std::chrono::steady_clock::now() >= until)
        return json_response(boost::json::object{{"count", count}, {"complete", is_complete}});
      page.after = names->back();
    }
  });
}

void forget_actors(const call& asked, const responder& answer) {
  const actors_at_leaders actors{asked};
  if (!actors.exist()) return answer(nothing_here(asked));
  auto given = given_values::in_body(asked.request);
  const auto name = given.text("name"), prefix = given.text("prefix"), after = given.text("after");
  const auto* const all_traces = given.find("all_traces");
  if (const auto wrong = given.fault()) return answer(error_response(*wrong));
  if (all_traces != nullptr && !all_traces->is_bool())
    return answer(error_response(400, "all_traces must be true or false"));
  // A prefix without its '/' would select several kinds, which is more likely a slip than a wish.
  if (name.has_value() == prefix.has_value() || (name ? *name : *prefix).find('/') == std::string::npos) {
    return answer(error_response(400, R"(name one actor, or a prefix that includes a kind and its '/': )"
                                      R"({"name": "order/7"} or {"prefix": "order/2025"})"));
  }
  if (auto no = refusal_of_internal(asked, name ? *name : *prefix)) return answer(std::move(*no));
  const auto check = right_to_forget(asked);
  if (const auto no = check(name ? *name : *prefix)) return answer(error_response(401, no->text));
  if (all_traces != nullptr && all_traces->get_bool()) {
    boost::json::object arguments{{name ? "name" : "prefix", name ? *name : *prefix}, {"allTraces", true}};
    if (prefix && after) arguments["after"] = *after;
    return answer_by_control(asked, "actors.forget", std::move(arguments), answer);
  }
  answer_by_errand(asked, answer, [actors, check, name, prefix, after](repair_view&) {
    const auto names =
        name ? std::vector{*name} : actors.select({*prefix, after.value_or(""), forgotten_at_once_max});
    if (!names) return failure_at_leaders(names.error());
    for (const auto& one : *names) {
      if (check(one)) return prefix_refusal();
    }
    const auto forgotten = actors.forget(*names);
    if (!forgotten) return failure_at_leaders(forgotten.error());
    if (name && forgotten->empty()) return error_response(404, "there is no actor " + in_quotes(*name));
    boost::json::object out{{"forgotten", forgotten->size()}, {"next", nullptr}};
    if (prefix && names->size() == forgotten_at_once_max) out["next"] = text_of(names->back());
    return json_response(out);
  });
}

}  // namespace posthorn::http
