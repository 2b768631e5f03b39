#include "management/api/durable/services.hpp"

#include "base/answer_field.hpp"
#include "base/json_parse.hpp"
#include "base/readable_text.hpp"
#include "durable/workers/dispatcher/worker_hub.hpp"
#include "management/api/core/handlers.hpp"
#include "management/api/core/json_answer.hpp"
#include "management/api/durable/leader_parts.hpp"
#include "management/api/durable/release_verdict.hpp"
#include "management/api/durable/service_parts.hpp"

#include <algorithm>
#include <optional>
#include <set>
#include <utility>

namespace posthorn::http {
namespace {

namespace json = boost::json;

// An empty `release` stands for all.
void add_worker_counts(json::object& to, const service_parts& all, std::string_view service,
                       std::string_view release) {
  const auto is_meant = [&](const json::value& one) {
    return text_at(one, "service") == service && (release.empty() || text_at(one, "release") == release);
  };
  std::uint64_t backlog = 0;
  for (const auto& one : all.backlog) backlog += is_meant(one) ? number_at(one, "tasks") : 0;
  to["workers"] = std::count_if(all.workers.begin(), all.workers.end(), is_meant);
  to["backlog"] = backlog;
}

json::array releases_as_json(const access_registry& access, const stored_service& service,
                             const service_parts& all, bool in_detail) {
  json::array out;
  for (const auto& release : service.releases) {
    const auto& name = release.manifest->release;
    json::object one{{"name", text_of(name)}, {"registered_at", release.registered_at}};
    add_worker_counts(one, all, service.name, name);
    if (in_detail) {
      const auto verdict = judge_release(access, service, name, all);
      one["open_runs"] = verdict.open_runs ? json::value(*verdict.open_runs) : json::value(nullptr);
      one["can_stop"] = verdict.can_stop ? json::value(*verdict.can_stop) : json::value(nullptr);
      one["stop_reason"] = text_of(verdict.reason);
      one["manifest"] = parse_json(manifest_text(*release.manifest)).value;
    }
    out.push_back(std::move(one));
  }
  return out;
}

// A service has both releases and programs while it moves between workers and the nodes.
json::object service_as_json(const access_registry& access, const std::string& name, const service_parts& all,
                             bool in_detail) {
  const auto* const stored = access.find_service(name);
  auto kinds = stored != nullptr ? stored->kinds() : std::set<std::string>{};
  std::set<std::string> nodes;
  std::uint64_t newest = 0;
  json::array programs;
  for (const auto& kind : all.program_kinds) {
    if (text_at(kind, "service") != name) continue;
    kinds.insert(text_at(kind, "name"));
    newest = std::max(newest, number_at(kind, "release"));
    if (!nodes.insert(text_at(kind, "node")).second) continue;
    programs.push_back(json::object{{"node", part(kind, "node")},
                                    {"release", std::to_string(number_at(kind, "release"))},
                                    {"shards_led", part(kind, "shards_led")}});
  }
  json::object out{{"name", text_of(name)},
                   {"current", text_of(stored != nullptr ? stored->current : std::to_string(newest))},
                   {"fell_back_from", nullptr},
                   {"kinds", list_of({kinds.begin(), kinds.end()})}};
  if (stored != nullptr && !stored->fell_back_from.empty())
    out["fell_back_from"] = text_of(stored->fell_back_from);
  add_worker_counts(out, all, name, {});
  out["releases"] = stored != nullptr ? releases_as_json(access, *stored, all, in_detail) : json::array{};
  out["programs"] = std::move(programs);
  if (!in_detail) return out;
  out["failing"] = all.failing;
  out["incomplete"] = all.gap.empty() ? json::value(nullptr) : json::value(text_of(all.gap));
  return out;
}

std::set<std::string> service_names(const access_registry& access, const service_parts& all) {
  std::set<std::string> out;
  for (const auto& [name, service] : access.services()) out.insert(name);
  for (const auto& kind : all.program_kinds) out.insert(text_at(kind, "service"));
  return out;
}

std::optional<response> refusal_of_program(const call& asked) {
  const auto& name = asked["service"];
  const auto is_meant = [&name](const program_kind& one) { return one.service == name; };
  if (asked.access->find_service(name) != nullptr ||
      std::ranges::none_of(asked.node.durable->list_program_kinds(), is_meant))
    return std::nullopt;
  return error_response(409, "the service " + in_quotes(name) +
                                 " runs in the node's program: deploy another program to change it");
}

response no_such_service(const std::string& name, const service_parts& all) {
  if (all.has_silent_node)
    return error_response(503, "cannot find the service " + in_quotes(name) + ": " + all.gap);
  return error_response(404,
                        "there is no service " + in_quotes(name) + ": `posthorn services list` lists them");
}

response response_to_service_change(const result<void>& outcome) {
  if (outcome) return done();
  const auto& why = outcome.error();
  if (why.detail == error_detail::not_found) return error_response(404, why.text);
  return error_response(why.code == errc::refused ? 409 : 503, why.text);
}

}  // namespace

void list_services(const call& asked, const responder& answer) {
  if (const auto wrong = query_for_leaders(asked).fault()) return answer(error_response(*wrong));
  answer_with_service_parts(asked, answer, [access = asked.access](const service_parts& all) {
    json::array out;
    for (const auto& name : service_names(*access, all))
      out.push_back(service_as_json(*access, name, all, /*in_detail=*/false));
    return json_response(out);
  });
}

void show_service(const call& asked, const responder& answer) {
  if (const auto wrong = query_for_leaders(asked).fault()) return answer(error_response(*wrong));
  answer_with_service_parts(asked, answer,
                            [access = asked.access, name = asked["service"]](const service_parts& all) {
                              if (!service_names(*access, all).contains(name))
                                return no_such_service(name, all);
                              return json_response(service_as_json(*access, name, all, /*in_detail=*/true));
                            });
}

void use_service_release(const call& asked, const responder& answer) {
  if (asked.node.durable == nullptr) return answer(nothing_here(asked));
  if (auto no = refusal_of_program(asked)) return answer(std::move(*no));
  auto given = given_values::in_body(asked.request);
  const auto release = given.text("release").value_or("");
  if (const auto wrong = given.fault()) return answer(error_response(*wrong));
  if (release.empty()) return answer(error_response(400, R"(name a release: {"release": "4f1c"})"));
  const auto hub = asked.node.durable->hub();
  std::vector<std::string> warnings;
  if (hub && !hub->has_workers(asked["service"], release))
    warnings.push_back("the release " + in_quotes(release) + " has no worker, so messages wait: start one");
  asked.node.durable->use_release(asked["service"], release, [answer, warnings](const result<void>& how) {
    auto out = response_to_service_change(how);
    if (how) add_warnings(out, warnings);
    answer(std::move(out));
  });
}

void delete_stored_service(const call& asked, const responder& answer) {
  if (asked.node.durable == nullptr) return answer(nothing_here(asked));
  if (auto no = refusal_of_program(asked)) return answer(std::move(*no));
  asked.node.durable->delete_service(
      asked["service"], [answer](const result<void>& how) { answer(response_to_service_change(how)); });
}

void list_workers(const call& asked, const responder& answer) {
  auto given = query_for_leaders(asked);
  const auto service = given.text("service");
  if (const auto wrong = given.fault()) return answer(error_response(*wrong));
  answer_with_service_parts(asked, answer, [access = asked.access, service](const service_parts& all) {
    if (service && !service_names(*access, all).contains(*service)) return no_such_service(*service, all);
    json::array out;
    for (const auto& one : all.workers) {
      if (!service || text_at(one, "service") == *service) out.push_back(one);
    }
    return json_response(out);
  });
}

response show_actor_failure(const call& asked) {
  if (asked.node.durable == nullptr) return nothing_here(asked);
  auto given = given_values::in_query(asked.request);
  const auto name = given.text("name");
  if (const auto wrong = given.fault()) return error_response(*wrong);
  if (!name) return error_response(400, "the query parameter 'name' is missing, for example ?name=order/7");
  if (auto no = refusal_to_see(asked, "/", *name)) return *no;
  json::object out{{"failure", nullptr}};
  if (const auto found = asked.node.durable->failure_of(*name))
    out["failure"] = failure_as_json(*found, /*with_stack=*/true);
  return json_response(out);
}

}  // namespace posthorn::http
