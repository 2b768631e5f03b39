#include "access/links/vhost_links.hpp"

#include "access/definitions/definitions_entry.hpp"
#include "access/links/federation_policy.hpp"
#include "access/links/link_passwords.hpp"
#include "base/answer_field.hpp"
#include "base/json_text.hpp"
#include "base/random.hpp"
#include "base/readable_text.hpp"
#include "mailbox/queue/balance.hpp"

#include <algorithm>

namespace posthorn {

namespace {

namespace json = boost::json;

std::string link_key(std::string_view component, std::string_view name) {
  return std::string{component}.append("/").append(name);
}

// The links of one import share a random number, so their names are mixed in. The result is positive.
std::int64_t link_number(const link_author& author, std::string_view vhost, std::string_view key) {
  auto state = author.random ^ stable_hash(std::string{vhost}.append(1, '\0').append(key));
  return static_cast<std::int64_t>((next_random(state) >> 1U) | 1U);
}

std::vector<link_uri> uris_in(const link_parameter& parsed) {
  if (const auto* upstream = std::get_if<upstream_definition>(&parsed)) return upstream->uris;
  const auto* shovel = std::get_if<shovel_definition>(&parsed);
  if (shovel == nullptr) return {};
  auto out = shovel->source.uris;
  out.insert(out.end(), shovel->destination.uris.begin(), shovel->destination.uris.end());
  return out;
}

result<void> check_link_rights(const link_parameter& parsed, const std::string& owner,
                               const user_accounts& users) {
  if (owner.empty()) return {};
  const auto who = users.find(owner);
  if (!who) return refused("there is no user " + in_quotes(owner));
  for (const auto& uri : uris_in(parsed)) {
    if (!(uri.ca_file + uri.certificate_file + uri.key_file).empty() && !who->may_administer())
      return refused("cacertfile, certfile and keyfile in a URI need the tag administrator");
    if (uri.is_local() && !uri.user && !users.permissions(owner, uri.vhost)->may_open())
      return refused("user \"" + owner + "\" may not connect to vhost \"" + shortened(uri.vhost) + '"');
  }
  return {};
}

// Returns JSON's null if the parameter is missing.
json::value stored_link_value(const vhost_entry& vhost, std::string_view component, std::string_view name) {
  for (const auto& each : vhost.parameters) {
    if (says(each.get_object(), "name", name) && says(each.get_object(), "component", component))
      return part(each, "value");
  }
  return nullptr;
}

void put_active_link(vhost_links& links, const std::string& key, active_link link) {
  if (const auto* before = links.active.find(key)) links.total_size -= (*before)->size;
  links.total_size += link.size;
  links.active.set(key, std::make_shared<const active_link>(std::move(link)));
}

}  // namespace

const active_link* find_active_link(const vhost_entry& vhost, std::string_view component,
                                    std::string_view name) {
  if (!vhost.links || !is_link_component(component)) return nullptr;
  const auto* found = vhost.links->active.find(link_key(component, name));
  return found != nullptr ? found->get() : nullptr;
}

bool is_inactive_link(const vhost_entry& vhost, const json::object& parameter) {
  const auto component = string_field(parameter, "component");
  return is_link_component(component) &&
         find_active_link(vhost, component, string_field(parameter, "name")) == nullptr;
}

std::vector<std::string> inactive_links_of(const vhost_entry& vhost) {
  std::vector<std::string> out;
  for (const auto& each : vhost.parameters) {
    const auto& fields = each.get_object();
    if (is_inactive_link(vhost, fields))
      out.push_back(string_field(fields, "component") + ' ' +
                    in_quotes(shortened(string_field(fields, "name"))));
  }
  vhost.policies.ordinary.for_each([&](const policy& one) {
    if (has_inactive_federation(one)) out.push_back("federation by policy " + in_quotes(shortened(one.name)));
  });
  return out;
}

result<void> unmask_link(const vhost_entry& vhost, std::string_view component, std::string_view name,
                         json::value& value) {
  return has_passwords(value) ? unmask_passwords(value, stored_link_value(vhost, component, name))
                              : result<void>{};
}

result<void> activate_link(vhost_entry& vhost, const put_parameter& command, const user_accounts& users) {
  expects(command.value && command.author, "an active link has a value and an author");
  const auto& author = *command.author;
  const auto size = json_text(*command.value).size();
  if (size > vhost_links::value_size_max)
    return refused("the value is larger than " + std::to_string(vhost_links::value_size_max) + " bytes");
  auto parsed = parse_link_parameter(vhost.what.name, command.component, command.name, *command.value);
  if (!parsed) return parsed.error();
  if (auto allowed = check_link_rights(*parsed, author.user, users); !allowed) return allowed;

  const auto key = link_key(command.component, command.name);
  active_link link{std::move(*parsed), author.user, link_number(author, vhost.what.name, key), author.now,
                   size};
  if (const auto* before = find_active_link(vhost, command.component, command.name)) {
    link.instance = before->instance;
    if (stored_link_value(vhost, command.component, command.name) == *command.value)
      link.created_at = before->created_at;
  }
  auto next = vhost.links ? *vhost.links : vhost_links{link_number(author, vhost.what.name, ""), {}};
  put_active_link(next, key, std::move(link));
  if (next.active.size() > vhost_links::count_max || next.total_size > vhost_links::total_size_max) {
    return refused("a virtual host can have up to " + std::to_string(vhost_links::count_max) +
                   " shovels, upstreams and upstream sets, with " +
                   std::to_string(vhost_links::total_size_max) + " bytes in total");
  }
  vhost.links = std::make_shared<const vhost_links>(std::move(next));
  return {};
}

void deactivate_link(vhost_entry& vhost, std::string_view component, std::string_view name) {
  const auto* link = find_active_link(vhost, component, name);
  if (link == nullptr) return;
  auto next = *vhost.links;
  next.total_size -= link->size;
  next.active.erase(link_key(component, name));
  vhost.links = std::make_shared<const vhost_links>(std::move(next));
}

json::object links_record(const vhost_links& links) {
  std::map<std::string_view, const active_link*> sorted;
  links.active.for_each([&](const std::string& key, const auto& link) { sorted.emplace(key, link.get()); });
  json::object active;
  for (const auto& [key, link] : sorted) {
    active[key] = json::object{
        {"owner", json_of_text(link->owner)}, {"instance", link->instance}, {"created_at", link->created_at}};
  }
  return {{"site", links.site}, {"active", std::move(active)}};
}

result<void> restore_links(vhost_entry& vhost, const json::object& record) {
  if (record.empty()) return {};
  vhost_links links;
  try {
    links.site = record.at("site").as_int64();
    const auto& active = record.at("active").as_object();
    for (const auto& each : vhost.parameters) {
      const auto component = string_field(each.get_object(), "component"),
                 name = string_field(each.get_object(), "name");
      const auto key = link_key(component, name);
      const auto* stored = active.if_contains(key);
      if (stored == nullptr || !is_link_component(component)) continue;
      auto parsed = parse_link_parameter(vhost.what.name, component, name, each.at("value"));
      if (!parsed) continue;  // A value that this release does not accept is inactive, and is listed as such.
      put_active_link(links, key,
                      {std::move(*parsed), std::string{std::string_view{stored->at("owner").as_string()}},
                       stored->at("instance").as_int64(), stored->at("created_at").as_int64(),
                       json_text(each.at("value")).size()});
    }
  } catch (const std::exception& e) {
    return corrupted(std::string{"its list of links is invalid: "} + e.what());
  }
  vhost.links = std::make_shared<const vhost_links>(std::move(links));
  return {};
}

}  // namespace posthorn
