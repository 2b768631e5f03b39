#include "access/links/link_definitions.hpp"

#include "access/links/federation_policy.hpp"
#include "access/links/vhost_links.hpp"

#include <algorithm>

namespace posthorn {

namespace {

template <class Definition>
Definition owned_definition(const active_link& link) {
  auto out = std::get<Definition>(link.parsed);
  out.options.owner = link.owner;
  out.options.instance = static_cast<std::uint64_t>(link.instance);
  out.options.created_at = link.created_at;
  return out;
}

// The result is sorted by name.
template <class Definition>
std::vector<Definition> links_matching(const vhost_entry& vhost, const pattern& names) {
  std::vector<Definition> out;
  if (!vhost.links) return out;
  vhost.links->active.for_each([&](const std::string&, const auto& link) {
    const auto* one = std::get_if<Definition>(&link->parsed);
    if (one != nullptr && names.matches(one->options.name))
      out.push_back(owned_definition<Definition>(*link));
  });
  std::sort(out.begin(), out.end(),
            [](const auto& a, const auto& b) { return a.options.name < b.options.name; });
  return out;
}

std::vector<upstream_definition> upstreams_in_set(const vhost_entry& vhost, std::string_view name) {
  if (name == "all") return links_matching<upstream_definition>(vhost, {});
  std::vector<upstream_definition> out;
  const auto* set = find_active_link(vhost, upstream_set_component, name);
  if (set == nullptr) return out;
  for (const auto& member : std::get<upstream_set>(set->parsed)) {
    const auto* link = find_active_link(vhost, upstream_component, member.upstream);
    if (link == nullptr) continue;
    auto one = member.applied_to(owned_definition<upstream_definition>(*link));
    // Otherwise, a set could point the permissions of the upstream's owner at any queue.
    if (!member.overrides.empty() && !set->owner.empty()) one.options.owner = set->owner;
    if (std::find(out.begin(), out.end(), one) == out.end()) out.push_back(std::move(one));
  }
  return out;
}

}  // namespace

bool has_links(const vhost_entry& vhost) noexcept { return vhost.links && !vhost.links->active.empty(); }

std::vector<shovel_definition> shovels_of(const vhost_entry& vhost) {
  return links_matching<shovel_definition>(vhost, {});
}

std::vector<upstream_definition> upstreams_of(const vhost_entry& vhost, const field_table& policy) {
  const auto named = [&](std::string_view key) {
    const auto* value = policy.find(key);
    return value != nullptr ? as_string(*value) : std::nullopt;
  };
  if (const auto set = named(upstream_set_policy_key)) return upstreams_in_set(vhost, *set);
  if (const auto name = named(upstream_policy_key)) {
    if (const auto* link = find_active_link(vhost, upstream_component, *name))
      return {owned_definition<upstream_definition>(*link)};
  } else if (const auto text = named(upstream_pattern_policy_key)) {
    if (const auto names = pattern::compile(std::string{*text}))
      return links_matching<upstream_definition>(vhost, *names);
  }
  return {};
}

std::uint64_t link_site_of(const vhost_entry& vhost) noexcept {
  return vhost.links ? static_cast<std::uint64_t>(vhost.links->site) : 0;
}

}  // namespace posthorn
