// The tree of a node's actors: seen, and steered. docs/reference/supervision.md has the fields.
//
//   /api/actors?path=/vhosts&depth=2&children_max=100   the actor and what is below it, as a flat array: parents before children,
//                                                       children in the order in which they start
//   /api/actors/events?count=20                         what happened to actors, the newest first; also between two times:
//                                                       from=1766113926081&to=1766117526081, in milliseconds since 1970
//   /api/events                                         the same, with the events of the node as a whole
//
// Without `path` it is the whole tree, without `depth` all levels (0: the actor alone), without `children_max` no more than
// 1,000 children of any one supervisor; `children` always says how many there are.
//
// In a cluster, `node=NAME` selects the node whose tree is meant (management/api/placement.cpp).
//
// A path that is no path, or a wrong query, is 400; a path that nothing has is 404; what cannot be done just now is 409.
// An actor's path has escapes of its own: /vhosts/%2F is path=/vhosts/%252F in a URL.
#include "base/readable_text.hpp"
#include "management/api/core/handlers.hpp"
#include "management/api/core/internal_access.hpp"
#include "management/api/core/json_answer.hpp"
#include "management/api/monitoring/actor_json.hpp"
#include "net/http/query.hpp"

#include <boost/json/array.hpp>
#include <boost/json/object.hpp>

#include <algorithm>
#include <chrono>
#include <cstddef>
#include <limits>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace posthorn::http {
namespace {

namespace json = boost::json;

constexpr std::size_t children_default = 1000;
constexpr std::size_t children_limit = 1'000'000;
// One answer is made in memory, and on a thread that others wait for.
constexpr std::size_t actors_max = 100'000;

// A reason may be any text that was thrown; JSON is UTF-8. What is none becomes U+FFFD.
std::string as_utf8(std::string_view text) {
  std::string out;
  while (!text.empty()) {
    const auto size = character_size(text);
    out += size != 0 ? text.substr(0, size) : "\xEF\xBF\xBD";
    text.remove_prefix(std::max<std::size_t>(size, 1));
  }
  return out;
}

json::value milliseconds_or_null(std::chrono::milliseconds time) {
  // Not in braces: they would make an array of one.
  return time.count() == 0 ? json::value(nullptr) : json::value(time.count());
}

double microseconds(std::chrono::nanoseconds time) {
  return std::chrono::duration<double, std::micro>{time}.count();
}

json::object to_json(const actor_summary::intensity& intensity) {
  json::object out;
  out["restarts"] = intensity.restarts;
  out["period_ms"] = intensity.period.count();
  return out;
}

json::object to_json(const actor_summary::rules& rules) {
  json::object out;
  out["restart"] = rules.restart;
  out["shutdown"] = rules.shutdown;
  out["shutdown_ms"] =
      rules.shutdown == "timeout" ? json::value(rules.shutdown_time.count()) : json::value(nullptr);
  out["start_deadline_ms"] = milliseconds_or_null(rules.start_deadline);
  out["handler_limit_ms"] = milliseconds_or_null(rules.handler_limit);
  out["significant"] = rules.significant;
  out["back_off"] = nullptr;
  if (rules.backs_off) {
    json::object back_off;
    back_off["min_ms"] = rules.backs_off->minimum.count();
    back_off["max_ms"] = rules.backs_off->maximum.count();
    back_off["jitter"] = rules.backs_off->jitter;
    back_off["reset_after_ms"] = rules.backs_off->reset_after.count();
    out["back_off"] = std::move(back_off);
  }
  out["budget"] = nullptr;
  if (rules.budget) out["budget"] = to_json(*rules.budget);
  return out;
}

}  // namespace

json::object actor_as_json(const actor_summary& actor) {
  json::object out;
  out["path"] = as_utf8(actor.path);
  out["kind"] = actor.kind;
  out["state"] = actor.state;
  out["slot"] = actor.supervised_by ? json::value(actor.slot) : json::value(nullptr);
  out["restarts"] = actor.restarts;
  out["restarts_left"] = actor.restarts_left;
  out["last_failure"] = nullptr;
  if (actor.last_failure) {
    json::object failure;
    failure["kind"] = actor.last_failure->kind;
    failure["reason"] = as_utf8(actor.last_failure->reason);
    failure["at"] = actor.last_failure->at;
    out["last_failure"] = std::move(failure);
  }
  out["next_try_at"] = actor.next_try_at == 0 ? json::value(nullptr) : json::value(actor.next_try_at);
  out["since"] = actor.since == 0 ? json::value(nullptr) : json::value(actor.since);
  for (const auto* key : {"mailbox_depth", "handled", "processing_us", "processing_mean_us", "busy_for_us"}) {
    out[key] = nullptr;
  }
  if (const auto& work = actor.work) {
    out["mailbox_depth"] = work->mailbox_depth;
    out["handled"] = work->handled;
    out["processing_us"] = microseconds(work->processing_time);
    if (work->handled != 0) {
      out["processing_mean_us"] = microseconds(work->processing_time) / static_cast<double>(work->handled);
    }
    out["busy_for_us"] = microseconds(work->busy_for);
  }
  out["rules"] = nullptr;
  if (actor.supervised_by) out["rules"] = to_json(*actor.supervised_by);
  for (const auto* key : {"strategy", "intensity", "auto_shutdown", "children"}) out[key] = nullptr;
  if (const auto& supervisor = actor.supervises) {
    out["strategy"] = supervisor->strategy;
    out["intensity"] = to_json(supervisor->limit);
    out["auto_shutdown"] = supervisor->auto_shutdown;
    out["children"] = supervisor->children;
  }
  return out;
}

namespace {

response error_of(const error& failure) { return error_response(failure, 409); }

enum class supervision_call : std::uint8_t { list, show, events, order };

struct question {
  std::optional<std::string> path;
  std::size_t depth = std::numeric_limits<std::size_t>::max();
  std::size_t children_max = children_default;
  event_range events{};
};

result<question> question_of(supervision_call call, const http::call& asked) {
  const auto parameters = parse_query(asked.request.query);
  if (!parameters) return parameters.error();
  question out;
  std::vector<std::string_view> seen;
  for (const auto& [name, value] : *parameters) {
    if (std::find(seen.begin(), seen.end(), name) != seen.end()) return refused(name + " is given twice");
    seen.push_back(name);
    if (call == supervision_call::events && name == "count") {
      const auto count = whole_number(name, value, 1, 10'000);
      if (!count) return count.error();
      out.events.count_max = *count;
    } else if (call == supervision_call::events && (name == "from" || name == "to")) {
      const auto time = whole_number(name, value, 0, std::numeric_limits<std::int64_t>::max());
      if (!time) return time.error();
      (name == "from" ? out.events.from : out.events.to) = static_cast<std::int64_t>(*time);
    } else if (call == supervision_call::events) {
      return refused("unknown parameter " + as_utf8(name) + ": expected count, from or to");
    } else if (name == "path") {
      out.path = value;
    } else if (name == "node") {
      if (value != asked.node.broker.node_name())
        return error{errc::unreachable, "there is no node " + in_quotes(value)};
    } else if (call == supervision_call::list && name == "depth") {
      const auto depth = whole_number(name, value, 0, 1000);
      if (!depth) return depth.error();
      out.depth = *depth;
    } else if (call == supervision_call::list && name == "children_max") {
      const auto count = whole_number(name, value, 1, children_limit);
      if (!count) return count.error();
      out.children_max = *count;
    } else {
      return refused(
          "unknown parameter " + as_utf8(name) +
          (call == supervision_call::list ? ": expected path, depth or children_max" : ": expected path"));
    }
  }
  if (!out.path && call != supervision_call::list && call != supervision_call::events) {
    return refused("the query parameter 'path' is missing, for example ?path=/vhosts");
  }
  return out;
}

// Does something to the actor that the query names.
response order(const call& asked, result<void> (actor_tree_view::*what)(std::string_view)) {
  const auto wanted = question_of(supervision_call::order, asked);
  if (!wanted) return error_of(wanted.error());
  const auto outcome = (asked.node.actors.*what)(*wanted->path);
  return outcome ? done() : error_of(outcome.error());
}

}  // namespace

response list_actors(const call& asked) {
  const auto wanted = question_of(supervision_call::list, asked);
  if (!wanted) return error_of(wanted.error());
  const auto found = asked.node.actors.list_actors(wanted->path.value_or("/"), wanted->depth,
                                                   wanted->children_max, actors_max);
  if (!found) return error_of(found.error());
  json::array all;
  all.reserve(found->size());
  for (const auto& actor : *found) {
    if (asked.who->may_administer() || !is_internal_path(actor.path)) all.push_back(actor_as_json(actor));
  }
  return json_response(all);
}

response show_actor(const call& asked) {
  const auto wanted = question_of(supervision_call::show, asked);
  if (!wanted) return error_of(wanted.error());
  const auto found = asked.node.actors.show_actor(*wanted->path);
  return found ? json_response(actor_as_json(*found)) : error_of(found.error());
}

namespace {

response events_response(const call& asked, bool with_node) {
  auto wanted = question_of(supervision_call::events, asked);
  if (!wanted) return error_of(wanted.error());
  wanted->events.with_node = with_node;
  const auto found = asked.node.actors.list_actor_events(wanted->events);
  if (!found) return error_of(found.error());
  json::array all;
  for (const auto& event : *found) {
    json::object one;
    one["number"] = event.number;
    one["at"] = event.at;
    one["path"] = as_utf8(event.path);
    one["kind"] = event.kind;
    one["reason"] = as_utf8(event.reason);
    one["restarts"] = event.restarts;
    one["count"] = event.count;
    all.push_back(std::move(one));
  }
  return json_response(all);
}

}  // namespace

response list_actor_events(const call& asked) { return events_response(asked, false); }
response list_events(const call& asked) { return events_response(asked, true); }

response kill_actor(const call& asked) { return order(asked, &actor_tree_view::kill_actor); }
response restart_actor(const call& asked) { return order(asked, &actor_tree_view::restart_actor); }

}  // namespace posthorn::http
