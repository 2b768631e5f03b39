#include "access/links/link_passwords.hpp"

#include "base/json_text.hpp"

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

namespace posthorn {

namespace {

// Returns the password after the user, and the values of the option `password`, in this order.
std::vector<std::string_view> passwords_in_uri(std::string_view uri) {
  std::vector<std::string_view> out;
  if (const auto scheme = uri.find("://"); scheme != uri.npos && scheme == uri.find(':'))
    uri.remove_prefix(scheme + 3);
  if (const auto colon = uri.find(':'), at = uri.rfind('@'); at != uri.npos && colon < at) {
    out.push_back(uri.substr(colon + 1, at - colon - 1));
    uri.remove_prefix(at);
  }
  constexpr std::string_view option = "password=";
  for (auto at = uri.find_first_of("?&"); at != uri.npos; at = uri.find_first_of("?&")) {
    uri.remove_prefix(at + 1);
    if (!uri.starts_with(option)) continue;
    uri.remove_prefix(option.size());
    out.push_back(uri.substr(0, uri.find('&')));
    uri.remove_prefix(out.back().size());
  }
  std::erase(out, std::string_view{});
  return out;
}

std::string with_passwords_replaced(std::string_view uri, std::string_view replacement) {
  std::string out;
  const auto* rest = uri.data();
  for (const auto password : passwords_in_uri(uri)) {
    out.append(rest, password.data()).append(replacement);
    rest = password.data() + password.size();
  }
  return out.append(rest, uri.data() + uri.size());
}

// Calls `visit` with each string that may be a URI, and with the key of the nearest object around it.
template <class Value, class Visit>
void for_each_uri(Value& value, const Visit& visit, std::string_view key = {}) {
  if (auto* const fields = value.if_object()) {
    for (auto& field : *fields) for_each_uri(field.value(), visit, field.key());
  } else if (auto* const list = value.if_array()) {
    for (auto& each : *list) for_each_uri(each, visit, key);
  } else if (auto* const text = value.if_string()) {
    if (key.ends_with("uri") || std::string_view{*text}.find("://") != std::string_view::npos)
      visit(key, *text);
  }
}

}  // namespace

bool has_passwords(const boost::json::value& value) {
  bool out = false;
  for_each_uri(value,
               [&out](std::string_view, std::string_view uri) { out |= !passwords_in_uri(uri).empty(); });
  return out;
}

void replace_passwords(boost::json::value& value, std::string_view replacement) {
  for_each_uri(value, [replacement](std::string_view, boost::json::string& uri) {
    uri = json_of_text(with_passwords_replaced(uri, replacement));
  });
}

result<void> unmask_passwords(boost::json::value& given, const boost::json::value& stored) {
  std::vector<std::pair<std::string_view, std::string_view>> unused;
  for_each_uri(stored,
               [&unused](std::string_view key, std::string_view uri) { unused.emplace_back(key, uri); });
  result<void> out;
  for_each_uri(given, [&](std::string_view key, boost::json::string& uri) {
    if (std::ranges::count(passwords_in_uri(uri), password_mask) == 0) return;
    const auto found = std::ranges::find_if(unused, [&](const auto& one) {
      return one.first == key && with_passwords_replaced(one.second, password_mask) == std::string_view{uri};
    });
    if (found == unused.end()) {
      out = refused("a URI has the mask " + std::string{password_mask} +
                    " as its password, which keeps the stored password only if the rest of the URI is "
                    "unchanged: write the password itself");
      return;
    }
    uri = json_of_text(found->second);
    unused.erase(found);
  });
  return out;
}

}  // namespace posthorn
