#include "broker/auth/ldap_rules.hpp"

#include "base/letter_case.hpp"
#include "base/url.hpp"
#include "base/utf8.hpp"

#include <ldap.h>

#include <algorithm>
#include <memory>
#include <utility>

namespace posthorn {
namespace {

constexpr std::string_view ldap_user_variable = "{username}", ldap_vhost_variable = "{vhost}";
// With this as the whole pattern, a user's name is its DN.
constexpr std::string_view ldap_dn_variable = "{dn}";

bool has_substring(std::string_view text, std::string_view part) {
  return text.find(part) != std::string_view::npos;
}

bool is_alphanumeric_or(char c, std::string_view others) {
  return (http::lower(c) >= 'a' && http::lower(c) <= 'z') || (c >= '0' && c <= '9') ||
         others.find(c) != std::string_view::npos;
}

bool is_word_with(std::string_view text, std::string_view others) {
  return !text.empty() &&
         std::all_of(text.begin(), text.end(), [others](char c) { return is_alphanumeric_or(c, others); });
}

std::string with_user_name(std::string_view text, std::string_view name) {
  std::string out;
  for (auto at = text.find(ldap_user_variable); at != std::string_view::npos;
       at = text.find(ldap_user_variable)) {
    out.append(text.substr(0, at)).append(name);
    text.remove_prefix(at + ldap_user_variable.size());
  }
  return out.append(text);
}

using parsed_dn = std::unique_ptr<LDAPRDN, decltype(&ldap_dnfree)>;

// Returns null for an invalid or empty DN. The result points into `text`.
parsed_dn parse_dn(const std::string& text) {
  LDAPDN out = nullptr;
  if (ldap_str2dn(text.c_str(), &out, LDAP_DN_FORMAT_LDAPV3) != LDAP_SUCCESS) out = nullptr;
  return {out, &ldap_dnfree};
}

// Returns the attribute and the unescaped value of the first component, or nullopt unless it has exactly one.
std::optional<std::pair<std::string, std::string>> first_dn_component(const parsed_dn& dn) {
  if (dn == nullptr || (*dn)[1] != nullptr) return std::nullopt;
  const LDAPAVA& first = *(*dn)[0];
  if (first.la_value.bv_len == 0) return std::nullopt;
  return std::pair{std::string{first.la_attr.bv_val, first.la_attr.bv_len},
                   std::string{first.la_value.bv_val, first.la_value.bv_len}};
}

result<void> check_ldap_grant(const ldap_grant& one) {
  for (const auto& group : one.groups) {
    if (parse_dn(group) == nullptr)
      return refused("the group '" + group + "' is not a DN, such as cn=ops,ou=groups,dc=example,dc=org");
    if (!has_substring(group, ldap_vhost_variable)) continue;
    if (!vhost_group::parse(group))
      return refused("{vhost} may appear only once in a group's DN, in its first component");
    if (!one.tags.empty())
      return refused("tags apply to all virtual hosts, so their group cannot contain {vhost}");
  }
  if (one.vhost.empty() && (one.tags.empty() || !(one.configure + one.write + one.read).empty()))
    return refused(R"(vhost is missing: name a virtual host, or "*" for all)");
  for (const auto* text : {&one.configure, &one.write, &one.read, &one.routing_key}) {
    if (const auto checked = pattern::compile(*text); !checked)
      return refused("'" + *text + "' is not a valid regular expression: " + checked.error().text);
  }
  return {};
}

result<void> check_ldap_users(const ldap_settings& given) {
  const auto& bind_name = given.user_dn_pattern;
  const bool is_name_dn = bind_name == ldap_dn_variable;
  if (bind_name.empty() && given.user_base.empty())
    return refused("set auth.ldap.user_dn_pattern or auth.ldap.user_base, so that the node can find users");
  for (const auto& [key, text] :
       {std::pair{"user_dn_pattern", bind_name.empty() || is_name_dn ? "{username}" : bind_name},
        std::pair{"user_filter", given.user_filter}}) {
    if (!has_substring(text, ldap_user_variable) || has_substring(text, "${"))
      return refused(std::string{"auth.ldap."} + key + " must contain {username}, without a $ before it");
  }
  const auto& filter = given.user_filter;
  if (std::count(filter.begin(), filter.end(), '(') != std::count(filter.begin(), filter.end(), ')') ||
      !has_substring(filter, "="))
    return refused("auth.ldap.user_filter is not a filter, such as (uid={username})");
  const bool is_dn = has_substring(bind_name, "=");
  for (const auto& [key, text] :
       {std::pair{"user_dn_pattern", is_dn ? bind_name : ""}, std::pair{"user_base", given.user_base},
        std::pair{"nested_group_base", given.nested_group_base}}) {
    if (!text.empty() && parse_dn(text) == nullptr)
      return refused(std::string{"auth.ldap."} + key + " is not a valid DN: " + text);
  }
  const auto has_groups = [](const ldap_grant& one) { return !one.groups.empty(); };
  if (!is_dn && !is_name_dn && given.user_base.empty() &&
      std::any_of(given.grants.begin(), given.grants.end(), has_groups))
    return refused(
        "groups list their members by DN, and auth.ldap.user_dn_pattern is not one: also set "
        "auth.ldap.user_base, or use the pattern {dn} if users log in with their full DN");
  return {};
}

// Returns a pattern for each virtual host in which a member of all the grant's groups has its permissions.
std::vector<std::string> granted_vhosts(const ldap_grant& one, const ldap_memberships& memberships) {
  if (one.vhost.empty()) return {};
  std::optional<std::set<std::string>> names;
  if (one.vhost != "*") names.emplace().insert(one.vhost);
  for (const auto& group : one.groups) {
    if (!has_substring(group, ldap_vhost_variable)) continue;
    const auto& allowed = memberships.at(group);
    if (!names) names = allowed;
    std::erase_if(*names, [&allowed](const std::string& name) { return !allowed.contains(name); });
  }
  if (!names) return {".*"};
  std::vector<std::string> out;
  for (const auto& name : *names) out.push_back('^' + pattern::quote(name) + '$');
  return out;
}

template <class Item>
void append_if_new(std::vector<Item>& all, Item item) {
  if (std::find(all.begin(), all.end(), item) == all.end()) all.push_back(std::move(item));
}

}  // namespace

std::optional<ldap_server> parse_ldap_server(std::string_view url) {
  const std::string scheme{url_scheme(url).value_or("")};
  const auto parts = parse_url(url);
  if ((scheme != "ldap" && scheme != "ldaps") || !parts || parts->user || parts->path.size() > 1)
    return std::nullopt;
  const bool is_ldaps = scheme == "ldaps";
  const auto port = is_ldaps ? parts->port_or(LDAPS_PORT) : parts->port_or(LDAP_PORT);
  if (port == 0 || !is_word_with(parts->host, ".-_:")) return std::nullopt;
  const auto host = has_substring(parts->host, ":") ? '[' + parts->host + ']' : parts->host;
  return ldap_server{scheme + "://" + host + ':' + std::to_string(port), parts->host, port, is_ldaps};
}

result<void> check_ldap_settings(const ldap_settings& settings) {
  const auto is_server = [](const std::string& url) { return parse_ldap_server(url).has_value(); };
  if (settings.servers.empty() || !std::all_of(settings.servers.begin(), settings.servers.end(), is_server))
    return refused("auth.ldap.servers must list URLs of the form ldap://HOST[:PORT] or ldaps://HOST[:PORT]");
  if (settings.bind_dn.empty() != settings.bind_password.empty())
    return refused("set both auth.ldap.bind_dn and auth.ldap.bind_password_file, or neither");
  if (settings.certificate.empty() != settings.key.empty())
    return refused("set both auth.ldap.certificate and auth.ldap.key, or neither");
  if (!is_word_with(settings.member_attribute, "-.:"))
    return refused("auth.ldap.member_attribute is not the name of an attribute, such as member");
  if (settings.threads == 0 || settings.timeout.count() <= 0)
    return refused("auth.ldap.threads and auth.ldap.timeout must be greater than 0");
  for (std::size_t i = 0; i < settings.grants.size(); ++i) {
    if (const auto checked = check_ldap_grant(settings.grants[i]); !checked)
      return refused("auth.ldap.grant, table " + std::to_string(i + 1) + ": " + checked.error().text);
  }
  return check_ldap_users(settings);
}

bool is_ldap_user_name(std::string_view name) {
  // Servers ignore surrounding and repeated spaces, which would give one user any number of names.
  if (name.empty() || name.size() > 255 || http::trimmed(name) != name || has_substring(name, "  "))
    return false;
  while (!name.empty()) {
    const auto character = take_character(name);
    if (character < 0x20 || (character >= 0x7F && character <= 0xA0) || character == replacement_character)
      return false;
  }
  return true;
}

bool is_ldap_password(std::string_view password) {
  return !password.empty() && password.size() <= 1024 && password.find('\0') == std::string_view::npos;
}

std::string escape_ldap_value(std::string_view value) {
  constexpr std::string_view digits = "0123456789abcdef";
  std::string out;
  for (const char c : value) {
    const auto code = static_cast<unsigned char>(c);
    if (code >= 0x80 || is_alphanumeric_or(c, ".-_@"))
      out += c;
    else
      out += {'\\', digits[code >> 4U], digits[code & 15U]};
  }
  return out;
}

std::string fill_ldap_pattern(std::string_view text, std::string_view name) {
  if (text == ldap_dn_variable) return std::string{name};
  return with_user_name(text, escape_ldap_value(name));
}

std::optional<std::string> ldap_bind_name(std::string_view text, std::string_view name) {
  if (text == ldap_dn_variable || has_substring(text, "=")) return fill_ldap_pattern(text, name);
  if (has_substring(name, "=")) return std::nullopt;
  return with_user_name(text, name);
}

std::optional<vhost_group> vhost_group::parse(std::string_view dn) {
  if (!has_substring(dn, ldap_vhost_variable) ||
      dn.find(ldap_vhost_variable) != dn.rfind(ldap_vhost_variable))
    return std::nullopt;
  const std::string text{dn};
  const auto parsed = parse_dn(text);
  const auto first = first_dn_component(parsed);
  const auto at = first ? first->second.find(ldap_vhost_variable) : std::string::npos;
  if (at == std::string::npos || parsed.get()[1] == nullptr) return std::nullopt;
  char* rest = nullptr;
  if (ldap_dn2str(parsed.get() + 1, &rest, LDAP_DN_FORMAT_LDAPV3) != LDAP_SUCCESS) return std::nullopt;
  const std::unique_ptr<char, decltype(&ldap_memfree)> owned{rest, &ldap_memfree};
  return vhost_group{first->first, first->second.substr(0, at),
                     first->second.substr(at + ldap_vhost_variable.size()), rest};
}

std::optional<std::string> vhost_group::vhost_of(const std::string& child_dn) const {
  const auto first = first_dn_component(parse_dn(child_dn));
  if (!first || !http::is_same(first->first, attribute)) return std::nullopt;
  const auto& name = first->second;
  if (name.size() <= prefix.size() + suffix.size()) return std::nullopt;
  const auto end = name.size() - suffix.size();
  if (!http::is_same(name.substr(0, prefix.size()), prefix) || !http::is_same(name.substr(end), suffix))
    return std::nullopt;
  return name.substr(prefix.size(), end - prefix.size());
}

identity_spec ldap_rights(std::string name, const std::vector<ldap_grant>& grants,
                          const ldap_memberships& memberships) {
  identity_spec out{std::move(name), "ldap"};
  const auto is_member = [&memberships](const std::string& group) { return memberships.contains(group); };
  for (const auto& one : grants) {
    if (!std::all_of(one.groups.begin(), one.groups.end(), is_member)) continue;
    for (const auto& tag : one.tags) append_if_new(out.tags, tag);
    for (const auto& where : granted_vhosts(one, memberships)) {
      if (!one.configure.empty()) append_if_new(out.grants, {where, permission::configure, one.configure});
      if (!one.write.empty())
        append_if_new(out.grants, {where, permission::write, one.write, one.routing_key});
      // Even an empty pattern lets the user open the virtual host.
      append_if_new(out.grants, {where, permission::read, one.read, one.routing_key});
    }
  }
  return out;
}

}  // namespace posthorn
