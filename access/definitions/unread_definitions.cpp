#include "access/definitions/unread_definitions.hpp"

#include <boost/json/array.hpp>
#include <boost/json/serialize.hpp>
#include <boost/json/string.hpp>

#include <algorithm>
#include <set>
#include <string>
#include <utility>

namespace posthorn {

namespace {

namespace json = boost::json;

// By what an entry is known in its list. A binding is known by all that it says.
std::string identity_of(std::string_view section, const json::value& entry) {
  const auto* fields = entry.if_object();
  if (fields == nullptr || section == "bindings") return json::serialize(entry);
  std::string out;
  for (const auto* key : {"vhost", "component", "user", "exchange", "name"}) {
    const auto* value = fields->if_contains(key);
    if (value == nullptr || !value->is_string()) continue;
    out += key;
    out += '\0';
    out += std::string_view{value->get_string()};
    out += '\0';
  }
  return out.empty() ? json::serialize(entry) : out;
}

std::set<std::string> identities_in(std::string_view section, const json::array& list) {
  std::set<std::string> out;
  for (const auto& entry : list) out.insert(identity_of(section, entry));
  return out;
}

}  // namespace

void add_unread(json::object& to, std::string_view section, json::value entry) {
  auto& list = to[json::string_view{section.data(), section.size()}];
  if (!list.is_array()) list.emplace_array();
  list.get_array().push_back(std::move(entry));
}

bool merge_unread(json::object& into, const json::object& from) {
  auto next = into;
  for (const auto& [name, value] : from) {
    const std::string_view section{name.data(), name.size()};
    auto* present = next.if_contains(name);
    if (present == nullptr || !present->is_array() || !value.is_array()) {
      next[name] = value;
      continue;
    }
    auto& list = present->get_array();
    const auto fresh = identities_in(section, value.get_array());
    list.erase(
        std::remove_if(list.begin(), list.end(),
                       [&](const json::value& entry) { return fresh.contains(identity_of(section, entry)); }),
        list.end());
    list.insert(list.end(), value.get_array().begin(), value.get_array().end());
  }
  if (json::serialize(next).size() > unread_size_max) return false;
  into = std::move(next);
  return true;
}

bool forget_unread(json::object& in, const unread_choice& chosen) {
  bool some = false;
  for (auto& [name, value] : in) {
    const std::string_view section{name.data(), name.size()};
    if (!value.is_array()) continue;
    auto& list = value.get_array();
    const auto end = std::remove_if(list.begin(), list.end(), [&](const json::value& entry) {
      return entry.is_object() && chosen(section, entry.get_object());
    });
    some = some || end != list.end();
    list.erase(end, list.end());
  }
  return some;
}

void export_unread(const json::object& from, json::object& to) {
  for (const auto& [section, value] : from) {
    auto* present = to.if_contains(section);
    if (present == nullptr) {
      to[section] = value;
      continue;
    }
    if (!present->is_array() || !value.is_array()) continue;
    auto& list = present->get_array();
    const auto understood = identities_in(section, list);
    for (const auto& entry : value.get_array()) {
      if (!understood.contains(identity_of(section, entry))) list.push_back(entry);
    }
  }
}

}  // namespace posthorn
