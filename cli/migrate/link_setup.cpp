#include "cli/migrate/link_setup.hpp"

#include "access/definitions/definitions.hpp"
#include "access/links/federation_policy.hpp"
#include "base/answer_field.hpp"
#include "mailbox/queue/balance.hpp"
#include "net/http/query.hpp"

#include <algorithm>
#include <utility>
#include <vector>

namespace posthorn::migration {
namespace {

std::vector<std::string> patterns_for(const std::vector<std::string>& names) {
  std::vector<std::string> out;
  for (const auto& name : names) {
    const auto literal = pattern::quote(name);
    if (out.empty() || out.back().size() + 1 + literal.size() > pattern::length_max) {
      out.push_back("^(" + literal + ")$");
    } else {
      out.back().insert(out.back().size() - 2, '|' + literal);
    }
  }
  return out;
}

// `original` is null for queues without a policy. The result lacks its name and pattern.
json::object federating_copy(const policy* original, const policy_set& all) {
  json::object definition;
  if (original != nullptr) definition = to_json(*original).at("definition").as_object();
  for (const auto key : federation_policy_keys) definition.erase(key);
  definition[upstream_policy_key] = own_name;
  std::int64_t highest = 0;
  all.for_each([&](const policy& each) { highest = std::max(highest, each.priority); });
  const bool is_general = original == nullptr || original->apply_to == policy_target::all;
  return {{"definition", definition},
          {"priority", std::min<std::int64_t>(highest, INT64_MAX - 1) + 1},
          {"apply-to", to_string(is_general ? policy_target::queues : original->apply_to)}};
}

json::array federating_policies(const std::set<object_name>& queues, const snapshot& target) {
  auto policies = user_policies_of(target);
  const auto rows = by_name(target.queues);
  std::map<object_name, std::vector<std::string>> queues_by_policy;
  for (const auto& queue : queues) {
    const auto subject = text_at(*rows.at(queue), "type") == "quorum" ? policy_subject::quorum_queue
                                                                      : policy_subject::classic_queue;
    const auto* const applied = policies[queue.vhost].ordinary.match(subject, queue.name);
    queues_by_policy[{queue.vhost, applied == nullptr ? "" : applied->name}].push_back(queue.name);
  }
  json::array out;
  std::map<std::string, std::size_t> counts;
  for (const auto& [original, names] : queues_by_policy) {
    const auto& all = policies[original.vhost].ordinary;
    auto copy = federating_copy(all.find(original.name), all);
    copy["vhost"] = original.vhost;
    for (const auto& each : patterns_for(names)) {
      copy["name"] = std::string{own_name} + '-' + std::to_string(++counts[original.vhost]);
      copy["pattern"] = each;
      out.push_back(copy);
    }
  }
  return out;
}

policy_changes changes_towards(const json::array& wanted, const vhost_names& vhosts, const snapshot& target,
                               std::string_view old_set, std::string_view new_set) {
  policy_changes out;
  const auto present = by_name(target.policies), kept = by_name(wanted);
  for (const auto& each : wanted) {
    const auto found = present.find(name_of(each));
    if (found == present.end() || *found->second != each) out.to_set.push_back(each);
  }
  for (auto each : target.policies) {
    if (!vhosts.contains(text_at(each, "vhost"))) continue;
    if (is_own(each)) {
      if (!kept.contains(name_of(each))) out.to_delete.push_back(std::move(each));
    } else if (replace_upstream_set(each, old_set, new_set)) {
      out.to_set.push_back(std::move(each));
    }
  }
  return out;
}

json::object parameter_entry(const char* component, const object_name& name, const json::value& value) {
  return {{"vhost", name.vhost}, {"component", component}, {"name", name.name}, {"value", value}};
}

}  // namespace

std::map<std::string, vhost_policies> user_policies_of(const snapshot& broker) {
  auto read = definitions_in({{"policies", broker.policies}, {"parameters", broker.parameters}});
  std::map<std::string, vhost_policies> out;
  for (auto& each : read.policies) {
    if (!each.value.name.starts_with(own_name)) out[each.vhost].of(each.kind).set(std::move(each.value));
  }
  return out;
}

std::set<object_name> linked_queues(const vhost_names& vhosts, const snapshot& source,
                                    const snapshot& target) {
  const auto here = by_name(target.queues);
  std::set<object_name> out;
  for (const auto& [name, queue] : by_name(source.queues)) {
    if (vhosts.contains(name.vhost) && class_of(*queue) == queue_class::movable && here.contains(name) &&
        class_of(*here.at(name)) == queue_class::movable)
      out.insert(name);
  }
  return out;
}

policy_changes policies_to_link(const vhost_names& vhosts, const snapshot& source, const snapshot& target) {
  return changes_towards(federating_policies(linked_queues(vhosts, source, target), target), vhosts, target,
                         "all", own_name);
}

policy_changes policies_to_unlink(const vhost_names& vhosts, const snapshot& target) {
  return changes_towards({}, vhosts, target, own_name, "all");
}

bool replace_upstream_set(json::value& policy, std::string_view from, std::string_view to) {
  if (text_at(part(policy, "definition"), upstream_set_policy_key) != from) return false;
  policy.as_object()["definition"].as_object()[upstream_set_policy_key] = to;
  return true;
}

json::object upstream_parameter(const source_address& source, const std::string& vhost) {
  return parameter_entry("federation-upstream", {vhost, own_name},
                         json::object{{"uri", link_uri_of(source, vhost)},
                                      {"ack-mode", "on-confirm"},
                                      {"trust-user-id", true},
                                      {"keep-routing", true},
                                      {"consumer-tag", own_name}});
}

json::object other_upstreams_parameter(const std::string& vhost, const snapshot& target) {
  json::array members;
  for (const auto& each : target.parameters) {
    if (text_at(each, "vhost") == vhost && text_at(each, "component") == "federation-upstream" &&
        !is_own(each))
      members.push_back(json::object{{"upstream", text_at(each, "name")}});
  }
  return parameter_entry("federation-upstream-set", {vhost, own_name}, members);
}

// The queue's own name may be too long to be a part of another.
object_name shovel_name_of(const object_name& queue) {
  return {queue.vhost, std::string{own_name} + '-' + std::to_string(stable_hash(queue.name))};
}

json::object shovel_parameter(const source_address& source, const object_name& queue) {
  return parameter_entry("shovel", shovel_name_of(queue),
                         json::object{{"src-uri", link_uri_of(source, queue.vhost)},
                                      {"src-queue", queue.name},
                                      {"src-predeclared", true},
                                      {"src-consumer-name", own_name},
                                      {"dest-uri", "amqp:///" + http::percent_encoded(queue.vhost)},
                                      {"dest-queue", queue.name},
                                      {"dest-predeclared", true},
                                      {"keep-routing", true},
                                      {"ack-mode", "on-confirm"}});
}

}  // namespace posthorn::migration
