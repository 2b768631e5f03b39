#include "cli/migrate/record.hpp"

#include "access/links/link_parameters.hpp"
#include "base/answer_field.hpp"

#include <algorithm>

namespace posthorn::migration {

records records_in(const json::array& parameters) {
  records out;
  for (const auto& each : parameters) {
    if (text_at(each, "component") != own_name) continue;
    const auto& value = part(each, "value");
    out[text_at(each, "vhost")] = {.source = {.url = text_at(value, "url"),
                                              .amqp = text_at(value, "amqp"),
                                              .user = text_at(value, "user"),
                                              .ca = text_at(value, "ca"),
                                              .certificate = text_at(value, "certificate"),
                                              .key = text_at(value, "key")},
                                   .cluster_name = text_at(value, "cluster-name"),
                                   .deferred_links = items_at(value, "deferred-links")};
  }
  return out;
}

json::object parameter_of(const std::string& vhost, const record& state) {
  const json::object value{{"url", state.source.url},
                           {"amqp", state.source.amqp},
                           {"user", state.source.user},
                           {"ca", state.source.ca},
                           {"certificate", state.source.certificate},
                           {"key", state.source.key},
                           {"cluster-name", state.cluster_name},
                           {"deferred-links", state.deferred_links}};
  return {{"vhost", vhost}, {"component", own_name}, {"name", own_name}, {"value", value}};
}

std::string why_not_deferred(const json::value& link) {
  const auto name = name_of(link);
  const auto parsed =
      parse_link_parameter(name.vhost, text_at(link, "component"), name.name, part(link, "value"));
  if (!parsed) return parsed.error().text;
  const auto* const shovel = std::get_if<shovel_definition>(&*parsed);
  if (shovel != nullptr &&
      (shovel->deletes_after_queue_length || shovel->delete_after_count || shovel->delete_after_duration))
    return "it deletes itself, so let it complete on the source";
  return {};
}

link_handover handover_of(const std::string& vhost, const record& earlier, const snapshot& source,
                          const snapshot& target) {
  const auto has = [](const snapshot& broker, const json::value& link) {
    return std::ranges::any_of(broker.parameters, [&](const json::value& each) {
      return name_of(each) == name_of(link) && part(each, "component") == part(link, "component");
    });
  };
  link_handover out;
  for (const auto& link : source.parameters) {
    if (text_at(link, "vhost") == vhost && is_user_link(link) && why_not_deferred(link).empty() &&
        !has(target, link))
      out.waiting.push_back(link);
  }
  for (const auto& link : earlier.deferred_links) {
    if (!has(source, link) && !has(target, link)) out.due.push_back(link);
  }
  return out;
}

}  // namespace posthorn::migration
