#include "management/api/definitions/import_outcomes.hpp"

#include "base/json_text.hpp"
#include "management/views/json_body.hpp"

#include <boost/json/object.hpp>

#include <functional>
#include <map>
#include <string_view>
#include <utility>

namespace posthorn::http {
namespace {

namespace json = boost::json;

template <class Visit>
void each_defined_object(definitions all, const Visit& visit) {
  constexpr std::pair<const char*, std::string_view> kinds[] = {{"vhosts", "vhost"},
                                                                {"users", "user"},
                                                                {"permissions", "permission"},
                                                                {"topic_permissions", "topic_permission"},
                                                                {"policies", "policy"},
                                                                {"parameters", "parameter"},
                                                                {"global_parameters", "global_parameter"},
                                                                {"exchanges", "exchange"},
                                                                {"queues", "queue"},
                                                                {"bindings", "binding"},
                                                                {"posthorn_services", "service"},
                                                                {"posthorn_schedules", "schedule"},
                                                                {"posthorn_limits", "limit"}};
  all.unread.clear();  // it is kept for exports, and is not in effect
  auto sections = to_json(all, "");
  for (const auto& [section, kind] : kinds) {
    if (!sections.contains(section)) continue;
    for (auto& entry : sections.at(section).as_array()) {
      if (entry.is_object()) visit(kind, entry.get_object());
    }
  }
}

std::string identity_of(std::string_view kind, const json::object& entry) {
  json::object out{{"kind", json_of_text(kind)}};
  const auto copy = [&](std::initializer_list<const char*> fields) {
    for (const auto* field : fields) {
      if (const auto text = text_in(entry, field); text && !text->empty()) out[field] = json_of_text(*text);
    }
  };
  if (kind != "binding") {
    copy({"vhost", "component", "name", "user", "exchange"});
    return json_text(out);
  }
  copy({"vhost", "source", "destination", "routing_key"});
  out["destination_type"] = json_of_text(text_in(entry, "destination_type").value_or("queue"));
  std::map<std::string_view, const json::value*> sorted;
  if (const auto* const given = entry.if_contains("arguments"); given != nullptr && given->is_object()) {
    for (const auto& each : given->get_object()) sorted.emplace(each.key(), &each.value());
  }
  auto& arguments = out["arguments"].emplace_object();
  for (const auto& [name, value] : sorted) arguments[name] = *value;
  return json_text(out);
}

std::unordered_map<std::string, std::size_t> fingerprints_of(definitions all) {
  std::unordered_map<std::string, std::size_t> out;
  each_defined_object(std::move(all), [&](std::string_view kind, const json::object& entry) {
    out.emplace(identity_of(kind, entry), std::hash<std::string>{}(json_text(entry)));
  });
  return out;
}

// Every virtual host has these by itself, and no export shows them.
bool is_built_in(std::string_view kind, const json::object& entry) {
  if (kind == "binding") return text_in(entry, "source") == "";
  const auto name = text_in(entry, "name");
  return kind == "exchange" && name && (name->empty() || name->starts_with("amq."));
}

}  // namespace

import_outcomes::import_outcomes(definitions file, const std::optional<std::string>& vhost,
                                 definitions before)
    : before_{fingerprints_of(std::move(before))} {
  each_defined_object(std::move(file), [&](std::string_view kind, json::object& entry) {
    if (vhost && (kind == "exchange" || kind == "queue" || kind == "binding"))
      entry["vhost"] = json_of_text(*vhost);
    if (!is_built_in(kind, entry)) wanted_.push_back(identity_of(kind, entry));
  });
}

json::array import_outcomes::list(definitions after) const {
  const auto now = fingerprints_of(std::move(after));
  json::array out;
  for (const auto& identity : wanted_) {
    auto entry = json_value(identity);
    if (!entry) continue;
    const auto was = before_.find(identity), is = now.find(identity);
    entry->as_object()["outcome"] = is == now.end()             ? "left_out"
                                    : was == before_.end()      ? "created"
                                    : was->second == is->second ? "unchanged"
                                                                : "changed";
    out.push_back(std::move(*entry));
  }
  return out;
}

}  // namespace posthorn::http
