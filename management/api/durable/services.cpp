#include "management/api/durable/services.hpp"

#include "base/answer_field.hpp"
#include "base/json_parse.hpp"
#include "base/readable_text.hpp"
#include "durable/workers/worker_hub.hpp"
#include "management/api/core/handlers.hpp"
#include "management/api/core/json_answer.hpp"
#include "management/api/core/other_nodes.hpp"
#include "management/api/durable/leader_parts.hpp"

#include <utility>

namespace posthorn::http {
namespace {

namespace json = boost::json;

struct workers_of_cluster {
  json::array workers, backlog;
};

json::object worker_as_json(const workers::worker_report& worker, std::string_view node) {
  constexpr std::array lanes{"turns", "queries", "steps"};
  json::object open, credit;
  for (std::size_t index = 0; index < lanes.size(); ++index) {
    const auto& limit = worker.info.credit[index];
    open[lanes[index]] = worker.open[index];
    credit[lanes[index]] = {{"tasks", limit.tasks}, {"bytes", limit.bytes}};
  }
  return {{"id", std::to_string(worker.id)},
          {"name", text_of(worker.info.name)},
          {"service", text_of(worker.info.manifest->service)},
          {"release", text_of(worker.info.manifest->release)},
          {"node", text_of(node)},
          {"sdk", text_of(worker.info.sdk)},
          {"user", text_of(worker.info.user)},
          {"address", text_of(worker.info.address)},
          {"connected_at", worker.connected_at},
          {"state", worker.is_draining ? "draining" : "serving"},
          {"open", std::move(open)},
          {"credit", std::move(credit)},
          {"tasks_ended", worker.ended}};
}

response workers_of_this_node(const call& asked) {
  const auto hub = asked.node.durable == nullptr ? nullptr : asked.node.durable->hub();
  if (!hub) return nothing_here(asked);
  workers_of_cluster own;
  for (const auto& one : hub->workers())
    own.workers.push_back(worker_as_json(one, asked.node.broker.node_name()));
  for (const auto& one : hub->backlog()) {
    own.backlog.push_back(json::object{
        {"service", text_of(one.service)}, {"release", text_of(one.release)}, {"tasks", one.tasks}});
  }
  return json_response(
      json::object{{"workers", std::move(own.workers)}, {"backlog", std::move(own.backlog)}});
}

// A node that does not answer causes a warning.
void answer_with_workers(const call& asked, const responder& answer,
                         std::function<response(const workers_of_cluster&)> make) {
  const auto join = [make = std::move(make)](const std::vector<part_of_answer>& parts) {
    workers_of_cluster all;
    std::vector<std::string> missing;
    for (const auto& [from, told] : parts) {
      if (!told) {
        missing.push_back(told.error().text);
      } else if (told->status == 200) {
        const auto page = parse_json(told->body).value;
        for (const auto& one : items_at(page, "workers")) all.workers.push_back(one);
        for (const auto& one : items_at(page, "backlog")) all.backlog.push_back(one);
      } else if (told->status != 404) {  // An older member lacks the route, and has no workers.
        missing.push_back("the node " + in_quotes(from.name) + " says " + told->body);
      }
    }
    auto out = make(all);
    add_warnings(out, missing);
    return out;
  };
  merge_from_nodes(workers_of_this_node, asked, join, answer);
}

// An empty `release` stands for all.
void add_worker_counts(json::object& to, const workers_of_cluster& all, std::string_view service,
                       std::string_view release) {
  const auto is_meant = [&](const json::value& one) {
    return text_at(one, "service") == service && (release.empty() || text_at(one, "release") == release);
  };
  std::uint64_t backlog = 0;
  for (const auto& one : all.backlog) backlog += is_meant(one) ? number_at(one, "tasks") : 0;
  to["workers"] = std::count_if(all.workers.begin(), all.workers.end(), is_meant);
  to["backlog"] = backlog;
}

json::object service_as_json(const stored_service& service, const workers_of_cluster& all,
                             bool with_manifests) {
  const auto kinds = service.kinds();
  json::object out{{"name", text_of(service.name)},
                   {"current", text_of(service.current)},
                   {"fell_back_from", nullptr},
                   {"kinds", list_of({kinds.begin(), kinds.end()})}};
  if (!service.fell_back_from.empty()) out["fell_back_from"] = text_of(service.fell_back_from);
  add_worker_counts(out, all, service.name, {});
  auto& releases = out["releases"].emplace_array();
  for (const auto& release : service.releases) {
    json::object one{{"name", text_of(release.manifest->release)}, {"registered_at", release.registered_at}};
    add_worker_counts(one, all, service.name, release.manifest->release);
    if (with_manifests) one["manifest"] = parse_json(manifest_text(*release.manifest)).value;
    releases.push_back(std::move(one));
  }
  return out;
}

response no_such_service(const std::string& name) {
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
  answer_with_workers(asked, answer, [access = asked.access](const workers_of_cluster& all) {
    json::array out;
    for (const auto& [name, service] : access->services())
      out.push_back(service_as_json(service, all, /*with_manifests=*/false));
    return json_response(out);
  });
}

void show_service(const call& asked, const responder& answer) {
  if (const auto wrong = query_for_leaders(asked).fault()) return answer(error_response(*wrong));
  const auto* const found = asked.access->find_service(asked["service"]);
  if (found == nullptr) return answer(no_such_service(asked["service"]));
  answer_with_workers(asked, answer, [service = *found](const workers_of_cluster& all) {
    return json_response(service_as_json(service, all, /*with_manifests=*/true));
  });
}

void use_service_release(const call& asked, const responder& answer) {
  if (asked.node.durable == nullptr) return answer(nothing_here(asked));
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
  asked.node.durable->delete_service(
      asked["service"], [answer](const result<void>& how) { answer(response_to_service_change(how)); });
}

void list_workers(const call& asked, const responder& answer) {
  auto given = query_for_leaders(asked);
  const auto service = given.text("service");
  if (const auto wrong = given.fault()) return answer(error_response(*wrong));
  if (service && asked.access->find_service(*service) == nullptr) return answer(no_such_service(*service));
  answer_with_workers(asked, answer, [service](const workers_of_cluster& all) {
    json::array out;
    for (const auto& one : all.workers) {
      if (!service || text_at(one, "service") == *service) out.push_back(one);
    }
    return json_response(out);
  });
}

}  // namespace posthorn::http
