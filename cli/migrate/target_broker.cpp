#include "cli/migrate/target_broker.hpp"

#include "base/answer_field.hpp"
#include "base/json_text.hpp"
#include "cli/api_request.hpp"

#include <algorithm>
#include <utility>

namespace posthorn::migration {
namespace {

std::string path_to(const std::string& collection, const object_name& name) {
  return "/api/" + collection + '/' + percent_encoded(name.vhost) + '/' + percent_encoded(name.name);
}

}  // namespace

target_broker::target_broker(node_access access) : access_{std::move(access)} {
  access_.timeout = access_.timeout.value_or(std::chrono::seconds{60});
}

result<snapshot> target_broker::read() const {
  snapshot out;
  for (const auto& [path, into] : std::initializer_list<std::pair<const char*, json::array*>>{
           {"/api/parameters", &out.parameters},
           {"/api/policies", &out.policies},
           {"/api/queues", &out.queues},
           {"/api/shovels", &out.shovels},
           {"/api/federation-links", &out.federation_links}}) {
    auto entries = http_get_list(access_, path);
    if (!entries) return entries.error();
    *into = std::move(*entries);
  }
  return out;
}

result<snapshot> target_broker::read_definitions() const {
  auto all = http_get_json(access_, "/api/definitions");
  if (!all) return all.error();
  if (text_at(*all, "product_name") != "Posthorn")
    return refused("the server at " + access_.url +
                   " is not a Posthorn node: --url names the target, and --from the source");
  const auto self = http_get_json(access_, "/api/whoami");
  if (!self) return self.error();
  auto out = read();
  if (!out) return out;
  out->definitions = std::move(all->get_object());
  out->user = text_at(*self, "name");
  return out;
}

result<json::value> target_broker::import_file(const json::object& file) const {
  auto patient = access_;
  patient.timeout = std::max(*access_.timeout, std::chrono::seconds{600});
  const auto answer =
      http_order_ok(patient, {"POST", "/api/definitions?report=true&owner=node", json_text(file)});
  if (!answer) return answer.error();
  return json_value(answer->body);
}

result<void> target_broker::import_all(const char* section, const json::array& entries) const {
  if (entries.empty()) return {};
  const auto report = import_file(json::object{{section, entries}});
  if (!report) return report.error();
  if (items_at(*report, "left_out").empty()) return {};
  return refused(std::string{"cannot set the migration's "} + section + ": " +
                 cell_of(part(*report, "left_out")));
}

result<void> target_broker::change(const policy_changes& changes) const {
  auto done = import_all("policies", changes.to_set);
  for (const auto& each : changes.to_delete) {
    if (done) done = erase(path_to("policies", name_of(each)));
  }
  return done;
}

result<void> target_broker::set_parameter(const json::value& entry) const {
  const auto component = text_at(entry, "component");
  // The source's links outlive the user who migrates them.
  const auto* const query = is_own(entry) ? "" : "?owner=node";
  const auto done = http_order_ok(
      access_,
      {"PUT", path_to("parameters/" + percent_encoded(component), name_of(entry)) + query, json_text(entry)});
  if (done) return {};
  return error{done.error().code,
               "cannot set the " + component + ' ' + name_of(entry).shown() + ": " + done.error().text};
}

result<void> target_broker::delete_parameter(const std::string& component, const object_name& name) const {
  return erase(path_to("parameters/" + component, name));
}

result<void> target_broker::delete_own_parameters(const std::string& component,
                                                  const vhost_names& vhosts) const {
  const auto all = http_get_list(access_, "/api/parameters/" + component);
  if (!all) return all.error();
  for (const auto& each : *all) {
    if (!is_own(each) || !vhosts.contains(text_at(each, "vhost"))) continue;
    if (auto done = delete_parameter(component, name_of(each)); !done) return done;
  }
  return {};
}

result<void> target_broker::erase(const std::string& path) const {
  const auto done = http_order_ok(access_, {.method = "DELETE", .path = path, .is_fine_without = true});
  if (!done) return done.error();
  return {};
}

}  // namespace posthorn::migration
