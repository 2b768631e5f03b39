// Parameters, as in RabbitMQ: those of the node, and those of virtual hosts, which belong to parts of the broker. Here, limits,
// operator policies and links are such; what a file of definitions brought for others is shown, and can be deleted.
#include "access/definitions/definitions.hpp"
#include "access/held_copy.hpp"
#include "access/links/link_passwords.hpp"
#include "access/links/vhost_links.hpp"
#include "access/policy.hpp"
#include "access/quota.hpp"
#include "access/replica_count.hpp"
#include "management/api/core/handlers.hpp"
#include "management/api/core/json_answer.hpp"
#include "management/api/definitions/link_author.hpp"
#include "management/views/cluster_view.hpp"
#include "management/views/json_body.hpp"

#include <boost/json/array.hpp>
#include <boost/json/object.hpp>

#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace posthorn::http {
namespace {

namespace json = boost::json;

bool says(const json::object& entry, std::string_view field, const std::string* wanted) {
  if (wanted == nullptr) return true;
  const auto* const value = entry.if_contains(field);
  return value != nullptr && value->is_string() && std::string_view{value->get_string()} == *wanted;
}

// The tag monitoring shows all virtual hosts, but not their parameters.
bool may_read_parameters(const call& asked, std::string_view vhost) {
  return asked.who->may_administer() || asked.permissions(vhost)->may_open();
}

json::array chosen(const call& asked) {
  json::array out;
  for (auto& each : parameters_of(asked.access->exported())) {
    auto& entry = each.get_object();
    const auto* const vhost = entry.if_contains("vhost");
    const bool may_see =
        vhost != nullptr && vhost->is_string() && may_read_parameters(asked, vhost->get_string());
    if (may_see && says(entry, "component", asked.find("component")) &&
        says(entry, "vhost", asked.find("vhost")) && says(entry, "name", asked.find("name"))) {
      if (is_inactive_link(*asked.access->find_vhost(vhost->get_string()), entry)) entry["inactive"] = true;
      if (auto* const value = entry.if_contains("value");
          value != nullptr && !asked.who->may_administer() && !asked.node.is_mask_off)
        replace_passwords(*value, password_mask);
      out.push_back(std::move(each));
    }
  }
  return out;
}

response only_one(json::array found, const std::string& name) {
  if (found.empty()) return error_response(404, "there is no parameter '" + name + "'");
  return json_response(found.front().get_object());
}

// As in RabbitMQ, reading parameters needs more than reading a policy does.
std::optional<response> refusal_of_reader(const call& asked) {
  if (auto refused = refusal_of(who_may::policymakers_alone, asked)) return refused;
  return asked.find("vhost") == nullptr ? std::nullopt : refusal_of(who_may::in_vhost, asked);
}

// Only administrators change these two, as on their own paths: they bound what a policymaker may do.
constexpr std::string_view limits_component = "vhost-limits", policy_component = "operator_policy";

// Applies the commands from the last to the first, and stops at a failure.
void change_limits(administration& node, std::vector<put_vhost_limit> left, access_answer outcome,
                   const responder& answer) {
  if (left.empty()) return answer(response_to(outcome));
  auto next = std::move(left.back());
  left.pop_back();
  node.change(std::move(next),
              [&node, left = std::move(left), outcome, answer](const result<access_answer>& done) {
                if (!done) return answer(response_to(done));
                change_limits(node, left, outcome, answer);
              });
}

// The given limits replace all that the virtual host has. Nothing changes if one of them is invalid.
void set_limits_parameter(const call& asked, const json::object& wanted, const responder& answer) {
  if (asked["name"] != "limits")
    return answer(error_response(400, "the parameter of vhost-limits must be named 'limits'"));
  const auto& vhost = asked["vhost"];
  const auto before = to_json(asked.access->find_vhost(vhost)->what.limits);
  std::vector<put_vhost_limit> commands;
  for (const auto& each : before) {
    if (!wanted.contains(each.key()))
      commands.push_back({vhost, std::string{std::string_view{each.key()}}, {}});
  }
  auto trial = *asked.access;
  access_registry::touched unused;
  for (const auto& each : wanted) {
    const std::string name{std::string_view{each.key()}};
    if (!each.value().is_int64())
      return answer(error_response(400, "the limit '" + name + "' is not an integer"));
    commands.push_back({vhost, name, each.value().get_int64()});
    if (const auto valid = trial.on(commands.back(), unused); !valid) return answer(response_to(valid));
  }
  change_limits(asked.node.administration, std::move(commands),
                before.empty() ? access_answer::created : access_answer::changed, answer);
}

void set_policy_parameter(const call& asked, const json::object& fields, const responder& answer) {
  auto checked = policy_of(policy_kind::of_operator, asked["name"], fields);
  if (checked && if_member(asked.node.cluster) != nullptr) checked = checked_for_cluster(std::move(*checked));
  if (!checked) return answer(error_response(checked.error()));
  change(asked, put_policy{policy_kind::of_operator, asked["vhost"], std::move(checked->value)},
         [answer, warnings = std::move(checked->warnings)](response told) {
           add_warnings(told, warnings);
           answer(std::move(told));
         });
}

void set_link_parameter(const call& asked, const responder& answer) {
  const auto owner = link_owner_of(asked);
  if (const auto wanted = parameter_in(asked.request.query, "owner")) {
    if (*wanted != "node")
      return answer(error_response(400, "the query parameter 'owner' can only be 'node'"));
    if (auto refused = refusal_of(who_may::administrators, asked)) return answer(std::move(*refused));
  }
  if (is_external_account(owner)) {
    return answer(error_response(401,
                                 "not allowed: a link outlives an OAuth 2 or LDAP login, so such a user "
                                 "needs the tag administrator; or set the link as a local user"));
  }
  auto fields = json_body(asked.request);
  if (!fields) return answer(error_response(fields.error()));
  auto* const value = fields->if_contains("value");
  if (value == nullptr) return answer(error_response(400, "the field 'value' is missing"));
  change(asked,
         put_parameter{asked["vhost"], asked["component"], asked["name"], std::move(*value),
                       new_link_author(owner)},
         answer);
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

void set_parameter(const call& asked, const responder& answer) {
  const auto& component = asked["component"];
  if (is_link_component(component)) return set_link_parameter(asked, answer);
  if (component != limits_component && component != policy_component) {
    return answer(
        error_response(400, "component " + component +
                                " not found: only shovel, federation-upstream, federation-upstream-set, "
                                "vhost-limits and operator_policy take parameters"));
  }
  if (auto refused = refusal_of(who_may::vhost_administrators, asked)) return answer(std::move(*refused));
  const auto fields = json_body(asked.request);
  if (!fields) return answer(error_response(fields.error()));
  const auto* const value = fields->if_contains("value");
  if (value == nullptr || !value->is_object())
    return answer(error_response(400, "the field 'value' is missing or is not an object"));
  if (component == limits_component) return set_limits_parameter(asked, value->get_object(), answer);
  set_policy_parameter(asked, value->get_object(), answer);
}

void delete_parameter(const call& asked, const responder& answer) {
  const auto& component = asked["component"];
  if (component != limits_component && component != policy_component)
    return change(asked, put_parameter{asked["vhost"], component, asked["name"], std::nullopt}, answer);
  if (auto refused = refusal_of(who_may::vhost_administrators, asked)) return answer(std::move(*refused));
  if (component == policy_component)
    return change(asked, remove_policy{policy_kind::of_operator, asked["vhost"], asked["name"]}, answer);
  if (chosen(asked).empty())
    return answer(error_response(404, "there is no parameter '" + asked["name"] + "'"));
  set_limits_parameter(asked, {}, answer);
}

namespace {

// The cluster has a name, also if nobody gave it one.
json::array all_global_parameters(const call& asked) {
  json::array out;
  for (const auto& one : asked.access->global_parameters()) {
    if (!is_mark_of_held_copy(one)) out.push_back(one);
  }
  if (asked.access->cluster_name().empty()) {
    out.push_back(json::object{{"name", text_of(cluster_name_parameter)},
                               {"value", text_of(asked.node.broker.oldest_node_name())}});
  }
  return out;
}

std::optional<response> refusal_to_change_global(const call& asked) {
  if (asked["name"] == held_copy_parameter)
    return error_response(400, "this name is reserved; to activate a restored copy, use POST /api/activate");
  // The total rate holds for all virtual hosts, so it is for those who set limits.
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
    return answer(error_response(400, "the field 'name' is missing, empty or not a string"));
  asked.node.administration.change(
      put_parameter{std::nullopt, {}, std::string{cluster_name_parameter}, text_of(*name)},
      [answer](const result<access_answer>& set) { answer(set ? done() : response_to(set)); });
}

// It asks the catalog even if this node knows of no mark, because the node may lag behind its cluster.
void activate_copy(const call& asked, const responder& answer) {
  asked.node.administration.change(
      hold_copy_since(std::nullopt),
      [answer, was_held = held_since(*asked.access).has_value()](const result<access_answer>& removed) {
        const auto told = response_to(removed);
        answer(told.status == 404 && !was_held ? done() : told);
      });
}

}  // namespace posthorn::http
