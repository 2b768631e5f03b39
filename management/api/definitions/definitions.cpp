// Files of definitions, as RabbitMQ writes and reads them.
//
// A file is taken as far as it can be (definitions_import.hpp), and answered with 204. What was left out stands in headers called
// Warning; with `?report=true`, which is Posthorn's own, the answer is 200 and {"taken": NUMBER, "left_out": [TEXT, …],
// "warnings": [TEXT, …]}. 400: the file is unusable or has an invalid restriction, and nothing has changed.
// `?report=objects` adds "objects" (import_outcomes.hpp). While an import runs, GET /api/imports says how far it is, with the
// `?id=` that its sender gave.
#include "access/definitions/unlimited_queues.hpp"
#include "base/version.hpp"
#include "mailbox/queue/balance.hpp"
#include "management/api/core/handlers.hpp"
#include "management/api/core/json_answer.hpp"
#include "management/api/core/running_imports.hpp"
#include "management/api/definitions/definitions_import.hpp"
#include "management/api/definitions/import_outcomes.hpp"
#include "management/api/definitions/link_author.hpp"
#include "management/api/definitions/policy_losses.hpp"
#include "net/http/query.hpp"

#include <boost/json/array.hpp>
#include <boost/json/object.hpp>

#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

namespace posthorn::http {

namespace json = boost::json;

namespace {

// Returns an empty text for a parameter that is not there.
std::string wish_in_query(const call& asked, std::string_view wanted) {
  const auto parameters = parse_query(asked.request.query);
  if (!parameters) return {};
  for (const auto& [name, value] : *parameters) {
    if (name == wanted) return value;
  }
  return {};
}

// A client that has these definitions already need not get them again, and a browser may save them as a file.
response as_download(const call& asked, response out) {
  const auto tag = '"' + std::to_string(stable_hash(out.body)) + '"';
  if (asked.request.if_none_match.find(tag) != std::string::npos) out = {304, {}, {}, {}};
  out.headers.emplace_back("ETag", tag);
  if (const auto file = wish_in_query(asked, "download"); !file.empty())
    out.headers.emplace_back("Content-Disposition", "attachment; filename=" + percent_encoded(file));
  return out;
}

definitions definitions_now(const administration& node) {
  auto out = node.access()->exported(std::nullopt);
  node.export_topology(std::nullopt, out);
  return out;
}

std::optional<std::string> vhost_of(const call& asked) {
  const auto* const name = asked.find("vhost");
  return name == nullptr ? std::nullopt : std::optional{*name};
}

// An export of one virtual host can be imported into any other: RabbitMQ leaves its name out.
void forget_vhost_in(json::object& all) {
  for (const auto* list : {"policies", "parameters", "exchanges", "queues", "bindings"}) {
    auto* entries = all.if_contains(list);
    if (entries == nullptr || !entries->is_array()) continue;
    for (auto& entry : entries->get_array()) entry.get_object().erase("vhost");
  }
  for (const auto* list : {"users", "vhosts", "permissions", "topic_permissions"}) all.erase(list);
  all.erase("global_parameters");
}

json::object report_as_json(const import_report& done) {
  return {{"taken", done.taken}, {"left_out", list_of(done.left_out)}, {"warnings", list_of(done.warnings)}};
}

response report_response(const import_report& done, bool with_report) {
  if (with_report) return json_response(report_as_json(done));
  auto out = http::done();
  auto texts = done.left_out;
  texts.insert(texts.end(), done.warnings.begin(), done.warnings.end());
  add_warnings(out, texts);
  return out;
}

}  // namespace

response export_definitions(const call& asked) {
  const auto vhost = vhost_of(asked);
  auto all = asked.access->exported(vhost ? std::optional<std::string_view>{*vhost} : std::nullopt);
  asked.node.administration.export_topology(vhost, all);
  remove_mqtt_queues(all);
  export_unlimited_queues(all, *asked.access);
  auto out = to_json(all, compatible_version);
  if (vhost) forget_vhost_in(out);
  out["product_name"] = "Posthorn";
  out["product_version"] = product_version;
  out["rabbitmq_definition_format"] = vhost ? "single_virtual_host" : "cluster";
  out["explanation"] = vhost ? "The definitions of one virtual host, without users and permissions"
                             : "The definitions of all virtual hosts, with users and permissions";
  if (vhost) {
    if (const auto entry = asked.access->find_vhost(*vhost)) {
      out["description"] = text_of(entry->what.description);
      out["limits"] = to_json(entry->what.limits);
      out["metadata"] =
          json::object{{"description", text_of(entry->what.description)},
                       {"tags", list_of(entry->what.tags)},
                       {"default_queue_type", text_of(entry->what.default_queue_type.value_or("classic"))}};
    }
    out["original_vhost_name"] = text_of(*vhost);
  } else {
    const auto given = asked.access->cluster_name();
    out["original_cluster_name"] = text_of(given.empty() ? asked.node.broker.oldest_node_name() : given);
  }
  return as_download(asked, json_response(out));
}

void load_definitions(const call& asked, const responder& answer) {
  auto& node = asked.node.administration;
  const auto report = wish_in_query(asked, "report");
  const auto vhost = vhost_of(asked);
  std::shared_ptr<const import_outcomes> outcomes;
  if (report == "objects") {
    auto file = definitions_of(asked.request.body, vhost);
    if (!file) return answer(error_response(file.error()));
    outcomes = std::make_shared<import_outcomes>(std::move(*file), vhost, definitions_now(node));
  }
  const auto on_done = [&node, answer, report, outcomes,
                        later = asked.later](const result<import_report>& done) {
    if (!done) return answer(error_response(done.error()));
    if (!outcomes) return answer(report_response(*done, report == "true"));
    // The actor that answers has other work than to compare thousands of objects.
    (*later)([&node, answer, outcomes, done = *done] {
      auto out = report_as_json(done);
      out["objects"] = outcomes->list(definitions_now(node));
      answer(json_response(out));
    });
  };
  import_file(node, asked.request.body, vhost, link_owner_of(asked), on_done,
              asked.imports->begin(wish_in_query(asked, "id")));
}

response plan_definitions(const call& asked) {
  const auto file = definitions_of(asked.request.body, vhost_of(asked));
  if (!file) return error_response(file.error());
  std::map<std::string, vhost_policies> changed;
  for (const auto& each : file->policies) {
    if (const auto entry = asked.access->find_vhost(each.vhost))
      changed.try_emplace(each.vhost, entry->policies).first->second.of(each.kind).set(each.value);
  }
  policy_losses losses;
  for (const auto& [vhost, after] : changed) losses.add(asked, vhost, after);
  return json_response(json::object{{"erases", losses.to_json()}});
}

response list_imports(const call& asked) {
  json::array out;
  for (const auto& each : asked.imports->list()) {
    if (const auto one = each.lock())
      out.push_back({{"id", text_of(one->id)}, {"done", one->done.load()}, {"total", one->total.load()}});
  }
  return json_response(out);
}

}  // namespace posthorn::http
