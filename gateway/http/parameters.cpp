// Parameters, as in RabbitMQ: those of the node, and those of virtual hosts, which belong to parts of the broker. Here, limits and
// operator policies are such; what a file of definitions brought for others is shown, and can be deleted.
#include "access/definitions.hpp"
#include "access/quota.hpp"
#include "gateway/http/handlers.hpp"
#include "gateway/http/json_answer.hpp"
#include "gateway/http/json_body.hpp"

#include <boost/json/array.hpp>
#include <boost/json/object.hpp>

#include <string>
#include <string_view>
#include <utility>

namespace posthorn::http {
namespace {

namespace json = boost::json;

bool says(const json::object& entry, std::string_view field, const std::string* wanted) {
  if (wanted == nullptr) return true;
  const auto* const value = entry.if_contains(field);
  return value != nullptr && value->is_string() && std::string_view{value->get_string()} == *wanted;
}

json::array chosen(const call& asked) {
  json::array out;
  for (auto& each : parameters_of(asked.access->exported())) {
    const auto& entry = each.get_object();
    const auto* const vhost = entry.if_contains("vhost");
    const bool may_see = vhost != nullptr && vhost->is_string() && asked.may_see(vhost->get_string());
    if (may_see && says(entry, "component", asked.find("component")) &&
        says(entry, "vhost", asked.find("vhost")) && says(entry, "name", asked.find("name"))) {
      out.push_back(std::move(each));
    }
  }
  return out;
}

response only_one(json::array found, const std::string& name) {
  if (found.empty()) return error_response(404, "there is no parameter '" + name + "'");
  return json_response(found.front().get_object());
}

// Parameters may hold addresses with passwords, so that reading them needs more than reading a policy does.
std::optional<response> refusal_of_reader(const call& asked) {
  if (auto refused = refusal_of(who_may::policymakers_alone, asked)) return refused;
  return asked.find("vhost") == nullptr ? std::nullopt : refusal_of(who_may::in_vhost, asked);
}

}  // namespace

response list_parameters(const call& asked) {
  if (auto refused = refusal_of_reader(asked)) return std::move(*refused);
  return json_response(chosen(asked));
}

response show_parameter(const call& asked) {
  if (auto refused = refusal_of_reader(asked)) return std::move(*refused);
  return only_one(chosen(asked), asked["name"]);
}

response refuse_parameter(const call& asked) {
  return error_response(
      400, "component " + asked["component"] +
               " not found: limits and operator policies have paths of their own, and nothing else here "
               "takes parameters");
}

void delete_parameter(const call& asked, const responder& answer) {
  change(asked, put_parameter{asked["vhost"], asked["component"], asked["name"], std::nullopt}, answer);
}

namespace {

// The cluster has a name, also if nobody gave it one.
json::array all_global_parameters(const call& asked) {
  auto out = asked.access->global_parameters();
  if (asked.access->cluster_name().empty()) {
    out.push_back(json::object{{"name", text_of(cluster_name_parameter)},
                               {"value", text_of(asked.node.broker.oldest_node_name())}});
  }
  return out;
}

// The total rate holds for all virtual hosts, so it is for those who set limits.
std::optional<response> refusal_to_change_global(const call& asked) {
  return asked["name"] == total_rate_parameter ? refusal_of(who_may::administrators, asked) : std::nullopt;
}

}  // namespace

response list_global_parameters(const call& asked) { return json_response(all_global_parameters(asked)); }

response show_global_parameter(const call& asked) {
  json::array found;
  for (const auto& each : all_global_parameters(asked)) {
    if (says(each.get_object(), "name", asked.find("name"))) found.push_back(each);
  }
  return only_one(std::move(found), asked["name"]);
}

void set_global_parameter(const call& asked, const responder& answer) {
  if (auto refused = refusal_to_change_global(asked)) return answer(std::move(*refused));
  auto fields = json_body(asked.request);
  if (!fields) return answer(error_response(fields.error()));
  auto* const value = fields->if_contains("value");
  if (value == nullptr) return answer(error_response(400, "the field 'value' is missing"));
  change(asked, put_parameter{std::nullopt, {}, asked["name"], std::move(*value)}, answer);
}

void delete_global_parameter(const call& asked, const responder& answer) {
  if (auto refused = refusal_to_change_global(asked)) return answer(std::move(*refused));
  change(asked, put_parameter{std::nullopt, {}, asked["name"], std::nullopt}, answer);
}

void set_cluster_name(const call& asked, const responder& answer) {
  const auto fields = json_body(asked.request);
  if (!fields) return answer(error_response(fields.error()));
  const auto name = text_in(*fields, "name");
  if (!name || name->empty())
    return answer(error_response(400, "the field 'name' is missing, empty or no text"));
  asked.node.administration.change(
      put_parameter{std::nullopt, {}, std::string{cluster_name_parameter}, text_of(*name)},
      [answer](const result<access_answer>& set) { answer(set ? done() : response_to(set)); });
}

}  // namespace posthorn::http
