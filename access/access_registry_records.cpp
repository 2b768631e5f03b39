// How the access registry becomes definitions, for an export and for the records in the store, and comes back from them.
#include "access/access_record.hpp"
#include "access/access_registry.hpp"
#include "access/definitions/definitions_entry.hpp"
#include "access/group_record.hpp"
#include "access/held_copy.hpp"
#include "access/links/federation_policy.hpp"
#include "access/links/link_passwords.hpp"
#include "access/links/vhost_links.hpp"
#include "access/shard_json.hpp"
#include "base/answer_field.hpp"
#include "base/json_text.hpp"
#include "base/readable_text.hpp"

#include <boost/json/object.hpp>
#include <boost/json/string.hpp>

#include <algorithm>
#include <tuple>
#include <utility>

namespace posthorn {

namespace {

namespace json = boost::json;

// A record has these beside what every file of definitions has.
constexpr std::string_view closing_key = "posthorn-closing", unread_key = "posthorn-unread",
                           later_key = "posthorn-later", passes_key = "posthorn-passes",
                           kinds_key = "posthorn-kinds", shards_key = "posthorn-shards",
                           links_key = "posthorn-links", identity_key = "posthorn-identity",
                           losses_key = "posthorn-losses", encrypted_key = "posthorn-encrypted";

// Takes out what the versions before this would call damage: policies with keys, and users with hashes, that mean nothing
// here. The record has them as a text under a name that those versions pass over, and they open the store as ever.
// Older releases stored federation keys there, so they are inactive there and active elsewhere [link 10].
definitions take_later(definitions& content) {
  definitions out;
  const auto later = std::stable_partition(
      content.policies.begin(), content.policies.end(),
      [](const auto& p) { return p.value.unread.empty() || has_active_federation(p.value); });
  out.policies.assign(later, content.policies.end());
  content.policies.erase(later, content.policies.end());
  for (auto& entry : content.users) {
    if (entry.value.password.kind() != password_hash::scheme::unread) continue;
    out.users.push_back({entry.value, std::nullopt});
    entry.value.password = {};
  }
  return out;
}

void put_back_later(definitions& content, definitions later) {
  for (auto& p : later.policies) deactivate_federation(p.value);
  content.policies.insert(content.policies.end(), later.policies.begin(), later.policies.end());
  for (const auto& entry : later.users) {
    for (auto& known : content.users) {
      if (known.value.name == entry.value.name) known.value.password = entry.value.password;
    }
  }
}

// A text, so that it may stand as deep as in the file that it came from. Empty: there was none.
json::object taken_text(json::object& from, std::string_view key) {
  const auto* value = from.if_contains(key);
  auto parsed = value != nullptr && value->is_string() ? json_value(std::string_view{value->get_string()})
                                                       : result<json::value>{json::value{}};
  from.erase(key);
  return parsed && parsed->is_object() ? std::move(parsed->get_object()) : json::object{};
}

result<std::optional<wrapped_key>> take_wrapped_key(json::object& from) {
  const auto* value = from.if_contains(wrapped_key::field);
  if (value == nullptr) return std::optional<wrapped_key>{};
  const auto key = wrapped_key::of_text(value->is_string() ? std::string_view{value->get_string()} : "");
  if (!key) return key.error();
  from.erase(wrapped_key::field);
  return std::optional{*key};
}

result<persistent_map<shard_rule>> shard_rules_in(const json::object& all) {
  persistent_map<shard_rule> out;
  try {
    for (const auto& one : all) out.set(std::string{one.key()}, shard_rule_in(one.value()));
  } catch (const std::exception& e) {
    return corrupted(std::string{"a shard rule is invalid: "} + e.what());
  }
  return out;
}

}  // namespace

void access_registry::export_user(std::string_view name, definitions& out) const {
  const auto who = users_.find(name);
  if (!who) return;
  out.users.push_back({*who, std::nullopt});
  users_.for_each_permissions(name, [&](const vhost_permissions& p) {
    if (const auto* given = p.resources()) out.permissions.push_back({p.user(), p.vhost(), *given});
    p.for_each_topic([&](const std::string& exchange, const topic_permissions& rules) {
      out.topic_permissions.push_back({p.user(), p.vhost(), exchange, rules});
    });
  });
}

namespace {

void export_vhost(const vhost_entry& entry, definitions& out) {
  out.vhosts.push_back(entry.what);
  entry.policies.ordinary.for_each([&](const policy& p) {
    out.policies.push_back({policy_kind::ordinary, entry.what.name, p});
  });
  entry.policies.of_operator.for_each([&](const policy& p) {
    out.policies.push_back({policy_kind::of_operator, entry.what.name, p});
  });
  out.parameters.insert(out.parameters.end(), entry.parameters.begin(), entry.parameters.end());
}

}  // namespace

definitions access_registry::exported(std::optional<std::string_view> vhost) const {
  definitions out;
  for (const auto& entry : vhosts()) {
    if (!entry->closing && (!vhost || entry->what.name == *vhost)) export_vhost(*entry, out);
  }
  users_.for_each_user([&](const user& who) {
    if (!vhost) out.users.push_back({who, std::nullopt});
  });
  users_.for_each_permissions([&](const vhost_permissions& p) {
    if (vhost && p.vhost() != *vhost) return;
    if (const auto* given = p.resources()) out.permissions.push_back({p.user(), p.vhost(), *given});
    p.for_each_topic([&](const std::string& exchange, const topic_permissions& rules) {
      out.topic_permissions.push_back({p.user(), p.vhost(), exchange, rules});
    });
  });
  if (!vhost) {
    for (const auto& one : global_parameters_) {
      if (!is_mark_of_held_copy(one)) out.global_parameters.push_back(one);
    }
    out.unread = *unread_;
    for (const auto& [name, service] : *services_) out.services.push_back(service);
    for (const auto& section : builtin_sections) {
      for (const auto& name : definition_names(section.kind))
        out.builtins.push_back({section, name, find_definition(section.kind, name)->value});
    }
  } else {
    for (const auto& [section, list] : *unread_) {
      if (!list.is_array()) continue;
      for (const auto& entry : list.get_array()) {
        if (entry.is_object() && says(entry.get_object(), "vhost", *vhost))
          add_unread(out.unread, section, entry);
      }
    }
  }
  const auto by_names = [](const auto& a, const auto& b) {
    return std::tie(a.vhost, a.user) < std::tie(b.vhost, b.user);
  };
  std::stable_sort(out.permissions.begin(), out.permissions.end(), by_names);
  std::stable_sort(out.topic_permissions.begin(), out.topic_permissions.end(), by_names);
  std::sort(out.users.begin(), out.users.end(),
            [](const auto& a, const auto& b) { return a.value.name < b.value.name; });
  return out;
}

// --- journal groups ----------------------------------------------------------------------------------------

std::vector<std::shared_ptr<const group_record>> access_registry::groups() const {
  std::vector<std::shared_ptr<const group_record>> out;
  groups_.for_each([&](const std::string&, const auto& group) { out.push_back(group); });
  std::sort(out.begin(), out.end(), [](const auto& a, const auto& b) { return a->id < b->id; });
  return out;
}

// --- records -----------------------------------------------------------------------------------------------

std::optional<std::string> access_registry::record(std::string_view name) const {
  expects(!name.empty(), "a record has a name");
  if (is_service_record(name)) return service_record(name);
  if (name.front() == record_kind::builtin) return builtin_record(name);
  if (name.front() == record_kind::group) {
    const auto* group = groups_.find(name);
    return group != nullptr ? std::optional{(*group)->text()} : std::nullopt;
  }
  definitions content;
  const auto rest = name.substr(1);
  bool is_closing = false;
  std::uint64_t identity = 0;
  std::shared_ptr<const vhost_links> links;
  std::optional<wrapped_key> wrapped;
  std::string encrypted;
  if (name.front() == record_kind::user) {
    export_user(rest, content);
    if (content.users.empty()) return std::nullopt;
  } else if (name.front() == record_kind::vhost) {
    const auto entry = find_vhost(rest);
    if (!entry) return std::nullopt;
    export_vhost(*entry, content);
    is_closing = entry->closing;
    links = entry->links;
    wrapped = entry->key;
    identity = entry->identity;
    encrypted = entry->encrypted_parameters;
    for (auto& parameter : content.parameters) {
      auto* const value = parameter.get_object().if_contains("value");
      if (value != nullptr && !encrypted.empty()) replace_passwords(*value, "");
    }
  } else {
    identity = last_vhost_identity_;
    content.global_parameters = global_parameters_;
  }
  const auto later = take_later(content);
  auto out = to_json(content, "");
  // Empty lists are left out.
  std::vector<std::string> unsaid;
  for (const auto& [key, value] : out) {
    if ((value.is_array() && value.get_array().empty()) || value.is_string()) unsaid.emplace_back(key);
  }
  for (const auto& key : unsaid) out.erase(key);
  if (is_closing) out.emplace(closing_key, true);
  if (identity != 0) out.emplace(identity_key, identity);
  if (wrapped) out.emplace(wrapped_key::field, wrapped->text());
  if (!encrypted.empty()) out.emplace(encrypted_key, json_of_text(encrypted));
  if (links) out.emplace(links_key, json_text(links_record(*links)));
  if (name.front() == record_kind::node && !unread_->empty()) out.emplace(unread_key, json_text(*unread_));
  if (name.front() == record_kind::node && !passes_->key().empty()) out.emplace(passes_key, passes_->text());
  if (name.front() == record_kind::node && !kind_homes_.empty()) {
    json::object homes;
    kind_homes_.for_each([&](const std::string& kind, node_number home) { homes.emplace(kind, home.value); });
    out.emplace(kinds_key, json_text(homes));
  }
  if (name.front() == record_kind::node && has_shard_rules()) {
    json::object rules;
    shard_rules_.for_each([&](const std::string& kind, const shard_rule& rule) {
      rules.emplace(kind, shard_rule_as_json(rule));
    });
    out.emplace(shards_key, json_text(rules));
  }
  if (name.front() == record_kind::node && (losses_.count != 0 || losses_.is_complete_backup)) {
    out.emplace(losses_key, json_text(json::object{{"count", losses_.count},
                                                   {"torn", losses_.last_torn},
                                                   {"complete", losses_.is_complete_backup}}));
  }
  if (!later.policies.empty() || !later.users.empty()) out.emplace(later_key, json_text(to_json(later, "")));
  return json_text(out);
}

access_registry::touched access_registry::record_names() const {
  touched out{record_name(record_kind::node, "")};
  users_.for_each_user([&](const user& who) { out.insert(record_name(record_kind::user, who.name)); });
  for (const auto& entry : vhosts()) out.insert(record_name(record_kind::vhost, entry->what.name));
  for (const auto& group : groups()) out.insert(group->name());
  for (const auto& [name, service] : *services_) out.insert(record_name(record_kind::service, name));
  for (const auto& [kind, all] : builtins_) {
    out.insert(record_name(record_kind::builtin, kind));
    for (const auto& name : definition_names(kind))
      out.insert(record_name(record_kind::builtin, kind + '/' + name));
  }
  deleted_kinds_.for_each([&](const std::string& kind, const auto&) {
    out.insert(record_name(record_kind::deleted_kind, kind));
  });
  return out;
}

result<void> access_registry::replace(std::string_view name, const std::optional<std::string>& text) {
  if (name.starts_with(record_kind::builtin)) return replace_builtin_record(name, text);
  if (name.starts_with(record_kind::user)) users_.erase(name.substr(1));
  if (name.starts_with(record_kind::vhost)) vhosts_.erase(name.substr(1));
  if (name.starts_with(record_kind::service)) set_service(std::string{name.substr(1)}, std::nullopt);
  if (name.starts_with(record_kind::deleted_kind)) deleted_kinds_.erase(name.substr(1));
  if (name.starts_with(record_kind::node)) passes_ = std::make_shared<const session_token_registry>();
  if (const auto* group = groups_.find(name)) {
    remove_placements(**group);
    groups_.erase(name);
  }
  return text ? restore(name, *text) : result<void>{};
}

result<void> access_registry::restore(std::string_view name, std::string_view text) {
  const auto damaged = [&](std::string_view why) {
    return corrupted("the record " + in_quotes(name) +
                     " of the access registry cannot be read: " + std::string{why});
  };
  if (name.starts_with(record_kind::group)) {
    auto group = group_record::of_text(text);
    if (!group) return damaged(group.error().text);
    add_placements(*group);
    groups_.set(name, std::make_shared<const group_record>(std::move(*group)));
    return {};
  }
  if (name.starts_with(record_kind::builtin)) return replace_builtin_record(name, text);
  if (is_service_record(name)) {
    const auto read = restore_service_record(name, text);
    return read ? read : damaged(read.error().text);
  }
  auto parsed = json_value(text);
  if (!parsed) return damaged(parsed.error().text);
  if (!parsed->is_object()) return damaged("it is not a JSON object");
  auto& fields = parsed->get_object();
  const bool is_closing = fields.erase(closing_key) != 0;
  std::uint64_t identity = 0;
  if (const auto* number = fields.if_contains(identity_key)) {
    if (!number->is_int64() || number->get_int64() < 0)
      return damaged("the identity of a virtual host is invalid");
    identity = static_cast<std::uint64_t>(number->get_int64());
    fields.erase(identity_key);
  }
  auto unread = taken_text(fields, unread_key);
  const auto later = taken_text(fields, later_key);
  const auto passes = taken_text(fields, passes_key);
  const auto homes = taken_text(fields, kinds_key);
  const auto shards = taken_text(fields, shards_key);
  const auto links = taken_text(fields, links_key);
  const json::value losses = taken_text(fields, losses_key);
  const auto encrypted = string_field(fields, encrypted_key);
  fields.erase(encrypted_key);
  const auto wrapped = take_wrapped_key(fields);
  if (!wrapped) return damaged(wrapped.error().text);
  auto content = definitions_in(fields);
  put_back_later(content, definitions_in(later));
  if (!content.invalid_restrictions.empty()) return damaged(content.invalid_restrictions.front());
  if (!content.report.left_out.empty()) return damaged(content.report.left_out.front());
  const auto kind = name.empty() ? '\0' : name.front();
  if (kind == record_kind::vhost) {
    for (const auto& vhost : content.vhosts) {
      vhost_entry entry;
      entry.what = vhost;
      entry.parameters = content.parameters;
      entry.closing = is_closing;
      entry.key = *wrapped;
      entry.identity = identity;
      entry.encrypted_parameters = encrypted;
      if (const auto read = restore_links(entry, links); !read) return damaged(read.error().text);
      for (const auto& p : content.policies) entry.policies.of(p.kind).set(p.value);
      vhosts_.set(vhost.name, std::make_shared<const vhost_entry>(std::move(entry)));
    }
    return {};
  }
  if (kind == record_kind::node) {
    global_parameters_ = content.global_parameters;
    last_vhost_identity_ = identity;
    losses_ = {number_at(losses, "count"), number_at(losses, "torn"), part(losses, "complete") == true};
    kind_homes_ = {};
    for (const auto& [its_kind, home] : homes) {
      if (!home.is_int64()) return damaged("the owner node of a kind is not a number");
      kind_homes_.set(std::string{its_kind}, node_number{static_cast<std::uint64_t>(home.get_int64())});
    }
    auto rules = shard_rules_in(shards);
    if (!rules) return damaged(rules.error().text);
    shard_rules_ = std::move(*rules);
    unread_ = std::make_shared<const json::object>(std::move(unread));
    if (auto book = session_token_registry::of_text(json_text(passes)))
      passes_ = std::make_shared<const session_token_registry>(std::move(*book));
    return {};
  }
  if (kind != record_kind::user) return damaged("its type is unknown to this version");
  for (const auto& entry : content.users) {
    if (auto set = users_.set(entry.value); !set) return damaged(set.error().text);
  }
  for (const auto& p : content.permissions) {
    if (auto set = users_.set_permissions(p.user, p.vhost, p.given); !set) return damaged(set.error().text);
  }
  for (const auto& p : content.topic_permissions) {
    if (auto set = users_.set_topic_permissions(p.user, p.vhost, p.exchange, p.given); !set) {
      return damaged(set.error().text);
    }
  }
  return {};
}

}  // namespace posthorn
