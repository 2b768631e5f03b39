#include "cli/migrate/snapshot.hpp"

#include "base/answer_field.hpp"
#include "cli/terminal/text_table.hpp"

namespace posthorn::migration {

std::string object_name::shown() const {
  return '\'' + name + '\'' + (vhost.empty() ? "" : " in virtual host '" + vhost + '\'');
}

const json::array& snapshot::section(std::string_view name) const {
  static const json::array none;
  const auto* const found = definitions.if_contains(name);
  return found != nullptr && found->is_array() ? found->get_array() : none;
}

queue_class class_of(const json::value& queue) {
  const auto type = text_at(queue, "type");
  if (part(queue, "exclusive") == true || part(queue, "auto_delete") == true) return queue_class::temporary;
  if (!part(part(queue, "arguments"), "x-internal-purpose").is_null() ||
      text_at(queue, "name").starts_with("mqtt-subscription-") ||
      text_at(queue, "name").starts_with("mqtt-will-"))
    return queue_class::of_plugin;
  if (type == "stream") return queue_class::stream;
  return type.empty() || type == "classic" || type == "quorum" ? queue_class::movable
                                                               : queue_class::of_plugin;
}

object_name name_of(const json::value& entry) { return {text_at(entry, "vhost"), text_at(entry, "name")}; }

std::map<object_name, const json::value*> by_name(const json::array& entries) {
  std::map<object_name, const json::value*> out;
  for (const auto& each : entries) out.emplace(name_of(each), &each);
  return out;
}

bool is_own(const json::value& entry) { return text_at(entry, "name").starts_with(own_name); }

bool is_user_link(const json::value& parameter) {
  const auto component = text_at(parameter, "component");
  return (component == "shovel" || component == "federation-upstream") && !is_own(parameter);
}

std::string counted(std::uint64_t count, std::string_view noun) {
  return with_thousands(count) + ' ' + std::string{noun} + (count == 1 ? "" : "s");
}

}  // namespace posthorn::migration
