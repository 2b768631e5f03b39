#include "broker/auth/ldap_login.hpp"

#include "base/letter_case.hpp"

#include <deque>
#include <set>
#include <utility>

namespace posthorn {
namespace {

result<void> bind_service_account(ldap_connection& server, const ldap_settings& given) {
  if (given.bind_dn.empty()) return {};
  auto bound = server.bind(given.bind_dn, given.bind_password.reveal());
  if (bound || bound.error().code != errc::refused) return bound;
  return refused(bound.error().text + "; check auth.ldap.bind_dn and its password");
}

class ldap_login_steps {
public:
  ldap_login_steps(ldap_connection& server, const ldap_settings& given, const std::string& name)
      : server_{server}, settings_{given}, name_{name} {}

  // These three return the user's DN.
  result<std::string> authenticate(const secret& password) {
    if (!settings_.user_dn_pattern.empty()) {
      const auto bind_name = ldap_bind_name(settings_.user_dn_pattern, name_);
      if (!bind_name) return refused("the user name contains '='");
      if (const auto bound = server_.bind(*bind_name, password.reveal()); !bound) return bound.error();
      if (settings_.user_base.empty()) return *bind_name;
    }
    auto dn = find_user();
    if (!dn) return dn;
    // The entry that was found need not be the one that the pattern named, so it always has to accept the password.
    if (const auto bound = server_.bind(*dn, password.reveal()); !bound) return bound.error();
    return dn;
  }

  result<std::string> find_user() {
    if (const auto bound = use_service_account(); !bound) return bound.error();
    const auto found = settings_.user_base.empty()
                           ? server_.search(fill_ldap_pattern(settings_.user_dn_pattern, name_), scope::entry,
                                            "(objectClass=*)")
                           : server_.search(settings_.user_base, scope::subtree,
                                            fill_ldap_pattern(settings_.user_filter, name_));
    if (!found) return found.error();
    if (found->size() != 1)
      return refused("the search for the user found " + std::to_string(found->size()) + " entries");
    return found->front();
  }

  // The server rejects the bind of a disabled account, but a user without a password never binds.
  result<std::string> find_enabled_user() {
    auto dn = find_user();
    if (!dn) return dn;
    // These are the marks of Active Directory, OpenLDAP and 389 Directory Server. They need a search of their own,
    // because the negation of an attribute that the server does not know matches nothing.
    const auto marked = server_.search(
        *dn, scope::entry,
        "(|(userAccountControl:1.2.840.113556.1.4.803:=2)(pwdAccountLockedTime=*)(nsAccountLock=TRUE))");
    if (!marked) return marked.error();
    if (!marked->empty()) return refused("the account " + *dn + " is disabled or locked in the directory");
    return dn;
  }

  result<ldap_memberships> memberships_of(const std::string& dn) {
    std::set<std::string> groups;
    for (const auto& one : settings_.grants) groups.insert(one.groups.begin(), one.groups.end());
    if (groups.empty()) return ldap_memberships{};
    if (const auto bound = use_service_account(); !bound) return bound.error();
    // A POSIX group lists names instead of DNs.
    const auto members =
        with_enclosing_groups(http::is_same(settings_.member_attribute, "memberUid") ? name_ : dn);
    if (!members) return members.error();
    return groups_matching(groups, member_filter(*members));
  }

private:
  using scope = ldap_connection::scope;
  static constexpr int nesting_max = 8;
  static constexpr std::size_t searches_in_flight_max = 32;

  // A server that rejects the service account is of no use for any login.
  result<void> use_service_account() {
    const auto bound = bind_service_account(server_, settings_);
    if (!bound)
      return error{errc::unreachable, bound.error().text + " (as the service account)",
                   error_detail::service_account};
    return {};
  }

  [[nodiscard]] std::string member_filter(const std::set<std::string>& members) const {
    std::string out = "(|";
    for (const auto& one : members)
      out += '(' + settings_.member_attribute + '=' + escape_ldap_value(one) + ')';
    return out + ')';
  }

  result<std::set<std::string>> with_enclosing_groups(const std::string& member) {
    std::set<std::string> all{member}, newest{member};
    if (settings_.nested_group_base.empty()) return all;
    for (int level = 0; level < nesting_max && !newest.empty(); ++level) {
      const auto found = server_.search(settings_.nested_group_base, scope::subtree, member_filter(newest));
      if (!found) return found.error();
      newest.clear();
      for (const auto& group : *found) {
        if (all.insert(group).second) newest.insert(group);
      }
      if (all.size() > ldap_connection::entries_max + 1)
        return refused("the user is in more than 1000 groups: narrow auth.ldap.nested_group_base");
    }
    return all;
  }

  // Each group is asked for by its DN, so the server's rules decide which DNs are equal.
  result<ldap_memberships> groups_matching(const std::set<std::string>& groups, const std::string& filter) {
    ldap_memberships out;
    std::deque<int> in_flight;
    auto unsent = groups.begin();
    for (const auto& group : groups) {
      for (; unsent != groups.end() && in_flight.size() < searches_in_flight_max; ++unsent) {
        const auto family = vhost_group::parse(*unsent);
        const auto id = family ? server_.begin_search(family->parent, scope::children, filter)
                               : server_.begin_search(*unsent, scope::entry, filter);
        if (!id) return id.error();
        in_flight.push_back(*id);
      }
      const auto found = server_.end_search(in_flight.front());
      in_flight.pop_front();
      if (!found) return found.error();
      if (!found->empty()) out[group] = vhosts_among(*found, group);
    }
    return out;
  }

  static std::set<std::string> vhosts_among(const std::vector<std::string>& found, const std::string& group) {
    std::set<std::string> out;
    const auto family = vhost_group::parse(group);
    if (!family) return out;
    for (const auto& dn : found) {
      if (auto name = family->vhost_of(dn)) out.insert(std::move(*name));
    }
    return out;
  }

  ldap_connection& server_;
  const ldap_settings& settings_;
  const std::string& name_;
};

}  // namespace

result<identity_ptr> ldap_log_in(ldap_connection& server, const ldap_settings& settings,
                                 const std::string& name, const std::optional<secret>& password) {
  ldap_login_steps steps{server, settings, name};
  const auto dn = password ? steps.authenticate(*password) : steps.find_enabled_user();
  if (!dn) return dn.error();
  const auto memberships = steps.memberships_of(*dn);
  if (!memberships) return memberships.error();
  return identity::make(ldap_rights(name, settings.grants, *memberships));
}

result<void> ldap_probe(ldap_connection& server, const ldap_settings& settings) {
  if (!settings.bind_dn.empty()) return bind_service_account(server, settings);
  // A server that rejects anonymous searches has responded, too.
  const auto root = server.search("", ldap_connection::scope::entry, "(objectClass=*)");
  if (!root && root.error().code == errc::unreachable) return root.error();
  return {};
}

}  // namespace posthorn
