#include "node/config/login_setting.hpp"

#include "base/password_text.hpp"
#include "base/readable_text.hpp"
#include "base/typed_text.hpp"
#include "node/config/settings_file.hpp"

#include <algorithm>
#include <array>
#include <sstream>

namespace posthorn {
namespace {

constexpr std::size_t ldap_grant_count_max = 1024;

constexpr std::array<std::pair<std::string_view, std::string ldap_grant::*>, 5> ldap_grant_strings{{
    {"vhost", &ldap_grant::vhost},
    {"configure", &ldap_grant::configure},
    {"write", &ldap_grant::write},
    {"read", &ldap_grant::read},
    {"routing_key", &ldap_grant::routing_key},
}};

bool says_none(const found_value& found) {
  return found.text() != nullptr && with_plain_spaces(*found.text()) == "none";
}

found_value with_toml_parsed(const found_value& found) {
  const auto start = found.text() != nullptr ? with_plain_spaces(*found.text()) : "";
  return start.starts_with('[') || start.starts_with('{') ? value_from_toml(*found.text()) : found;
}

// An empty list of groups is rejected, because it would apply the grant to every user.
bool read_groups(const found_value& found, string_list_setting& out) {
  if (found.text() == nullptr) return read_value(found, out) && !out.empty();
  if (*found.text() == "*") return true;
  return read_value(found, out.emplace_back()) && !out.back().empty();
}

result<void> set_grant_key(ldap_grant& out, const found_value& field) {
  const auto check = [&field](bool is_valid, const char* expected) -> result<void> {
    if (is_valid) return {};
    return refused(field.key + " = " + field.shown + ": expected " + expected);
  };
  if (field.key == "group")
    return check(read_groups(field, out.groups), R"(a DN, a list of DNs, or "*" for every user)");
  if (field.key == "tags") return check(read_value(field, out.tags), R"(a list, such as ["monitoring"])");
  for (const auto& [name, member] : ldap_grant_strings) {
    if (field.key == name) return check(read_value(field, out.*member), "a string");
  }
  return refused("unknown key " + toml_string(field.key) +
                 ": a grant has group, tags, vhost, configure, write, read and routing_key");
}

std::optional<auth_source> auth_source_named(std::string_view name) {
  for (const auto source : {auth_source::internal, auth_source::ldap, auth_source::oauth2}) {
    if (in_capitals(name) == in_capitals(to_string(source))) return source;
  }
  return std::nullopt;
}

}  // namespace

bool read_value(const found_value& found, string_list_setting& out) {
  const auto given = with_toml_parsed(found);
  if (given.text() != nullptr) {
    out = says_none(given) ? string_list_setting{} : words_of(*given.text());
    return true;
  }
  if (!given.is_array()) return false;
  string_list_setting all;
  for (const auto& item : given.children) {
    if (!read_value(item, all.emplace_back()) || all.back().empty()) return false;
  }
  out = std::move(all);
  return true;
}

bool read_value(const found_value& found, string_map_setting& out) {
  const auto given = with_toml_parsed(found);
  if (given.text() == nullptr && !given.is_table) return false;
  string_map_setting all;
  for (const auto& field : given.children) {
    if (!read_value(field, all[field.key])) return false;
  }
  std::istringstream pairs{given.is_table || says_none(given) ? "" : *given.text()};
  for (std::string pair; std::getline(pairs, pair, ',');) {
    const auto equals = pair.find('=');
    if (equals == std::string::npos) return false;
    auto value = with_plain_spaces(pair.substr(equals + 1));
    // A table rejects control characters, too. A path need not be UTF-8.
    if (!value.empty() && is_utf8(value) && password_fault(value)) return false;
    all[with_plain_spaces(pair.substr(0, equals))] = std::move(value);
  }
  out = std::move(all);
  return true;
}

result<std::vector<ldap_grant>> read_ldap_grants(const found_value& found) {
  std::vector<ldap_grant> all;
  if (says_none(found)) return all;
  const auto given = with_toml_parsed(found);
  const auto& tables = given.children;
  if (!given.is_array() || !std::all_of(tables.begin(), tables.end(), std::mem_fn(&found_value::is_table)))
    return refused(
        R"(expected tables [[auth.ldap.grant]], in double brackets, or [{ group = "DN", tags = "monitoring" }])");
  if (tables.size() > ldap_grant_count_max) return refused("a node has at most 1024 grants");
  for (const auto& table : tables) {
    all.emplace_back();
    for (const auto& field : table.children) {
      if (const auto set = set_grant_key(all.back(), field); !set)
        return refused("table " + std::to_string(all.size()) + ": " + set.error().text);
    }
    if (std::ranges::count(table.children, "group", &found_value::key) == 0)
      return refused(
          "table " + std::to_string(all.size()) +
          R"(: group is missing: name a group's DN, or write group = "*" for every user of the directory)");
  }
  return all;
}

std::string as_toml(const string_list_setting& list) {
  std::string out;
  for (const auto& item : list) out += (out.empty() ? "" : ", ") + toml_string(item);
  return '[' + out + ']';
}

std::string as_toml(const string_map_setting& map) {
  std::string out;
  for (const auto& [key, value] : map)
    out += (out.empty() ? "" : ", ") + toml_string(key) + " = " + toml_string(value);
  return '{' + out + '}';
}

std::string as_toml(const std::vector<ldap_grant>& grants) {
  const ldap_grant usual;
  std::string out;
  for (const auto& one : grants) {
    std::string fields =
        " group = " + (one.groups.size() > 1 ? as_toml(one.groups)
                                             : toml_string(one.groups.empty() ? "*" : one.groups.front()));
    if (!one.tags.empty()) fields += ", tags = " + as_toml(one.tags);
    for (const auto& [name, member] : ldap_grant_strings) {
      if (one.*member != usual.*member) fields += ", " + std::string{name} + " = " + toml_string(one.*member);
    }
    out += "  {" + fields + " },\n";
  }
  return out.empty() ? "[]" : "[\n" + out + ']';
}

result<std::vector<auth_step>> parse_auth_backends(const string_list_setting& entries) {
  if (entries.empty())
    return refused(R"(auth.backends is empty: list one or more of "internal", "ldap" and "oauth2")");
  std::vector<auth_step> steps;
  for (const auto& entry : entries) {
    const auto plus = entry.find('+');
    const auto authn = auth_source_named(entry.substr(0, plus));
    const auto authz = plus == std::string::npos ? authn : auth_source_named(entry.substr(plus + 1));
    if (!authn || !authz)
      return refused("auth.backends: unknown back end " + toml_string(entry) +
                     R"(: write "internal", "ldap", "oauth2", or a pair such as "ldap+internal")");
    if (authz == auth_source::oauth2 && authn != authz)
      return refused("auth.backends: " + toml_string(entry) +
                     ": oauth2 can authorize only users who have sent a token");
    steps.push_back({*authn, authz == authn ? std::nullopt : authz});
  }
  return steps;
}

bool names_backend(const std::vector<auth_step>& steps, auth_source source) {
  return std::any_of(steps.begin(), steps.end(),
                     [source](const auth_step& one) { return one.authn == source || one.authz == source; });
}

void check_logins(settings& values, setting_faults& wrong) {
  const auto steps = parse_auth_backends(values.auth_backends);
  if (!steps) return wrong.add(steps.error().text);
  if (values.ldap_bind_password && values.ldap_bind_password_file)
    wrong.add("auth.ldap.bind_password and auth.ldap.bind_password_file are both set: remove one");
  if (values.http_oauth_client_secret && values.http_oauth_client_secret_file)
    wrong.add("http.oauth_client_secret and http.oauth_client_secret_file are both set: remove one");
  const bool has_oauth = names_backend(*steps, auth_source::oauth2);
  if (values.http_oauth_client_id && !has_oauth)
    wrong.add(R"(http.oauth_client_id needs "oauth2" in auth.backends)");
  if (!has_oauth && (values.oauth2_issuer || values.oauth2_resource_server_id))
    values.hints.emplace_back(R"([auth.oauth2] has no effect: add "oauth2" to auth.backends)");
  if (!names_backend(*steps, auth_source::ldap) && !values.ldap_servers.empty())
    values.hints.emplace_back(R"([auth.ldap] has no effect: add "ldap" to auth.backends)");
}

}  // namespace posthorn
