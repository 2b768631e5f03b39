#include "access/links/federation_policy.hpp"

#include "base/json_text.hpp"

#include <algorithm>

namespace posthorn {

namespace {

template <class Table>
bool has_federation_key(const Table& table) {
  return std::any_of(federation_policy_keys.begin(), federation_policy_keys.end(),
                     [&](std::string_view key) { return table.contains(key); });
}

boost::json::object unread_keys_of(const policy& value) {
  if (value.unread.empty()) return {};
  return json_value(value.unread).value().as_object();
}

}  // namespace

bool has_active_federation(const policy& value) { return has_federation_key(value.definition); }

bool has_inactive_federation(const policy& value) { return has_federation_key(unread_keys_of(value)); }

void deactivate_federation(policy& value) {
  for (const auto key : federation_policy_keys) {
    const auto* named = value.definition.find(key);
    if (named == nullptr) continue;
    auto unread = unread_keys_of(value);
    unread[key] = json_of_text(as_string(*named).value_or(""));
    value.unread = json_text(unread);
    value.definition.erase(key);
  }
}

}  // namespace posthorn
