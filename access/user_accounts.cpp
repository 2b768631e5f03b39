#include "access/user_accounts.hpp"

#include "access/directory_admin.hpp"

#include <algorithm>
#include <vector>

namespace posthorn {

result<void> user_accounts::set(user value) {
  if (value.name.empty()) return refused("a user must have a name");
  if (value.name == directory_admin_name) return refused("the name '" + value.name + "' is reserved");
  account next;
  if (const auto* present = accounts_.find(value.name)) next.vhosts = present->vhosts;
  const std::string name = value.name;
  next.who = std::make_shared<const user>(std::move(value));
  accounts_.set(name, std::move(next));
  ++version_;
  return {};
}

bool user_accounts::erase(std::string_view name) {
  if (!accounts_.erase(name)) return false;
  ++version_;
  return true;
}

std::vector<const vhost_permissions*> user_accounts::in_order(const by_vhost& all) {
  std::vector<const vhost_permissions*> out;
  all.for_each([&](const std::string&, const vhost_permissions_ptr& one) { out.push_back(one.get()); });
  std::sort(out.begin(), out.end(), [](const auto* a, const auto* b) { return a->vhost() < b->vhost(); });
  return out;
}

// Calls change with a copy of the user's permissions in the virtual host, and keeps the copy if it says so.
template <class Change>
bool user_accounts::change(std::string_view user, std::string_view vhost, Change change) {
  const auto* present = accounts_.find(user);
  if (present == nullptr) return false;
  const auto* const found = present->vhosts.find(vhost);
  auto copy = found == nullptr ? vhost_permissions{std::string{user}, std::string{vhost}} : **found;
  if (!change(copy)) return false;
  auto vhosts = present->vhosts;
  if (copy.empty()) {
    vhosts.erase(vhost);
  } else {
    vhosts.set(vhost, std::make_shared<const vhost_permissions>(std::move(copy)));
  }
  accounts_.set(user, account{present->who, std::move(vhosts)});
  ++version_;
  return true;
}

namespace {

error no_account(std::string_view name) { return refused("User " + std::string{name} + " does not exist"); }

}  // namespace

result<void> user_accounts::set_permissions(std::string_view user, std::string_view vhost,
                                            resource_permissions given) {
  if (accounts_.find(user) == nullptr) return no_account(user);
  result<void> done;
  change(user, vhost, [&](vhost_permissions& permissions) {
    done = permissions.set(std::move(given));
    return done.has_value();
  });
  return done;
}

result<void> user_accounts::set_topic_permissions(std::string_view user, std::string_view vhost,
                                                  std::string_view exchange, topic_permissions given) {
  if (accounts_.find(user) == nullptr) return no_account(user);
  result<void> done;
  change(user, vhost, [&](vhost_permissions& permissions) {
    done = permissions.set(exchange, std::move(given));
    return done.has_value();
  });
  return done;
}

bool user_accounts::clear_permissions(std::string_view user, std::string_view vhost) {
  return change(user, vhost, [](vhost_permissions& permissions) {
    if (!permissions.may_open()) return false;
    permissions.clear();
    return true;
  });
}

bool user_accounts::clear_topic_permissions(std::string_view user, std::string_view vhost,
                                            std::string_view exchange) {
  return change(user, vhost,
                [&](vhost_permissions& permissions) { return permissions.clear_topic(exchange); });
}

bool user_accounts::clear_topic_permissions(std::string_view user, std::string_view vhost) {
  return change(user, vhost, [](vhost_permissions& permissions) {
    bool some = false;
    permissions.for_each_topic([&](const auto&, const auto&) { some = true; });
    permissions.clear_topics();
    return some;
  });
}

std::vector<std::string> user_accounts::with_topic_permissions(std::string_view vhost,
                                                               std::string_view exchange) const {
  std::vector<std::string> out;
  accounts_.for_each([&](const std::string& name, const account& a) {
    const auto* const permissions = a.vhosts.find(vhost);
    if (permissions == nullptr) return;
    (*permissions)->for_each_topic([&](const std::string& of, const topic_permissions&) {
      if (of == exchange) out.push_back(name);
    });
  });
  return out;
}

void user_accounts::erase_vhost(std::string_view vhost) {
  std::vector<std::string> concerned;
  accounts_.for_each([&](const std::string& name, const account& a) {
    if (a.vhosts.find(vhost) != nullptr) concerned.push_back(name);
  });
  for (const auto& name : concerned) {
    change(name, vhost, [](vhost_permissions& permissions) {
      permissions.clear();
      permissions.clear_topics();
      return true;
    });
  }
}

std::shared_ptr<const user> user_accounts::find(std::string_view name) const {
  const auto* present = accounts_.find(name);
  return present == nullptr ? nullptr : present->who;
}

vhost_permissions_ptr user_accounts::permissions(std::string_view user, std::string_view vhost) const {
  if (const auto* present = accounts_.find(user)) {
    if (const auto* const found = present->vhosts.find(vhost)) return *found;
  } else if (user == directory_admin_name) {
    auto all = std::make_shared<vhost_permissions>(std::string{user}, std::string{vhost});
    expects(all->set(resource_permissions{".*", ".*", ".*"}).has_value(), "the patterns are valid");
    return all;
  }
  return std::make_shared<const vhost_permissions>(std::string{user}, std::string{vhost});
}

password_check user_accounts::check(std::string_view user, secret password, password_cost cost) const {
  const auto found = find(user);
  return {found ? std::optional{found->password} : std::nullopt, std::move(password), cost};
}

}  // namespace posthorn
