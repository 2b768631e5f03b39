#include "access/definitions/unlimited_queues.hpp"

#include "access/definitions/definitions_entry.hpp"
#include "base/answer_field.hpp"

#include <algorithm>

namespace posthorn {
namespace {

namespace json = boost::json;

constexpr const char* unlimited_component = "no-default-delivery-limit";

bool lists_unlimited_queues(const json::value& parameter) {
  return text_at(parameter, "component") == unlimited_component;
}

// The names are the keys. `vhost` may be null.
const json::object& unlimited_queues_of(const vhost_entry* vhost) {
  static const json::object none;
  if (vhost == nullptr) return none;
  const auto* const found =
      std::find_if(vhost->parameters.begin(), vhost->parameters.end(), lists_unlimited_queues);
  const auto* const names = found == vhost->parameters.end() ? nullptr : part(*found, "value").if_object();
  return names == nullptr ? none : *names;
}

}  // namespace

bool is_unlimited_queue(const json::value& queue, bool is_from_rabbitmq_3) {
  const auto& arguments = part(queue, "arguments");
  return (is_from_rabbitmq_3 || part(queue, unlimited_queue_field) == true) &&
         (text_at(queue, "type") == "quorum" || text_at(arguments, "x-queue-type") == "quorum") &&
         part(arguments, "x-delivery-limit").is_null();
}

std::size_t import_unlimited_queues(definitions& file, const std::optional<std::string>& vhost,
                                    const access_registry& now, import_report& report) {
  std::map<std::string, std::vector<std::string>> by_vhost;
  for (const auto& each : file.queues) {
    if (is_unlimited_queue(each, file.is_from_rabbitmq_3))
      by_vhost[vhost.value_or(text_at(each, "vhost"))].push_back(text_at(each, "name"));
  }
  std::size_t count = 0;
  for (const auto& [name, queues] : by_vhost) {
    const auto present = now.find_vhost(name);
    if (!present && std::ranges::count(file.vhosts, name, &virtual_host::name) == 0) continue;
    auto names = unlimited_queues_of(present.get());
    const auto known_count = names.size();
    for (const auto& each : queues) names[each] = true;
    if (names.size() == known_count) continue;
    file.parameters.push_back(json::object{
        {"vhost", name}, {"component", unlimited_component}, {"name", "queues"}, {"value", names}});
    report.warnings.push_back(
        "as in RabbitMQ 3.x, there is no default delivery limit for the quorum queue '" +
        shortened(queues.front()) + '\'' +
        (queues.size() == 1 ? "" : " and " + std::to_string(queues.size() - 1) + " more") + " in vhost '" +
        shortened(name) + "'; the policy key delivery-limit sets a limit");
    ++count;
  }
  return count;
}

void export_unlimited_queues(definitions& all, const access_registry& now) {
  auto* const end = std::remove_if(all.parameters.begin(), all.parameters.end(), lists_unlimited_queues);
  if (end == all.parameters.end()) return;
  all.parameters.erase(end, all.parameters.end());
  for (auto& each : all.queues) {
    if (unlimited_queues_of(now.find_vhost(text_at(each, "vhost")).get()).contains(text_at(each, "name")))
      each.as_object()[unlimited_queue_field] = true;
  }
}

mailbox_rules queue_rules_in(const vhost_entry& vhost, std::string_view queue, const field_table& arguments) {
  const auto subject = policy_subject_of(arguments);
  auto definition = apply(vhost.policies, subject, queue).definition;
  if (subject == policy_subject::quorum_queue && !definition.contains("delivery-limit") &&
      unlimited_queues_of(&vhost).contains(queue))
    definition.add("delivery-limit", field_value::of_long(-1));
  return effective_rules(arguments, definition);
}

}  // namespace posthorn
