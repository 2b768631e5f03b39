#include "access/identity.hpp"

#include "access/access_registry.hpp"
#include "access/directory_admin.hpp"
#include "base/json_text.hpp"
#include "base/readable_text.hpp"

#include <algorithm>
#include <exception>

namespace posthorn {

namespace {

// Later times would overflow the system clock's nanoseconds.
constexpr std::chrono::sys_seconds latest_expiry{std::chrono::seconds{9'000'000'000}};

result<void> check_external_name(const std::string& name) {
  if (name.empty() || name.size() > access_registry::name_size_max || one_line(name) != name)
    return refused("a user name must have 1 to 255 bytes of UTF-8 without control characters");
  if (name == directory_admin_name) return refused("the name " + in_quotes(name) + " is reserved");
  return {};
}

std::string identity_string(const boost::json::value& value) {
  return std::string{std::string_view{value.as_string()}};
}

// Throws if a field is missing or has another type.
result<identity_ptr> identity_of_json(const boost::json::value& fields) {
  identity_spec spec{identity_string(fields.at("name")), identity_string(fields.at("backend"))};
  for (const auto& tag : fields.at("tags").as_array()) spec.tags.push_back(identity_string(tag));
  for (const auto& each : fields.at("grants").as_array()) {
    const auto& parts = each.as_array();
    const auto which = parts.at(1).as_int64();
    if (which < 0 || which > static_cast<int>(permission::read))
      return refused("an identity has an unknown permission");
    spec.grants.push_back({identity_string(parts.at(0)), static_cast<permission>(which),
                           identity_string(parts.at(2)), identity_string(parts.at(3))});
  }
  if (const auto& end = fields.at("expires_at"); !end.is_null())
    spec.expires_at = std::chrono::sys_seconds{std::chrono::seconds{end.as_int64()}};
  spec.uses_registry = fields.at("uses_registry").as_bool();
  return identity::make(std::move(spec));
}

}  // namespace

result<identity_ptr> identity::make(identity_spec spec) {
  if (const auto checked = check_external_name(spec.name); !checked) return checked.error();
  if (spec.grants.size() > grants_max)
    return refused("a user can have up to " + std::to_string(grants_max) + " permissions");
  auto tags = user_tags_of(spec.tags);
  if (!tags) return tags.error();
  if (spec.expires_at)
    spec.expires_at = std::clamp(*spec.expires_at, std::chrono::sys_seconds{}, latest_expiry);
  identity made;
  for (const auto& one : spec.grants) {
    std::vector<pattern> parts;
    for (const auto* given : {&one.vhost, &one.name, &one.routing_key}) {
      auto part = expanded_pattern(*given, spec.name, "{vhost}");
      if (!part) return refused("a permission is not a valid regular expression: " + part.error().text);
      parts.push_back(std::move(*part));
    }
    made.compiled_.push_back({parts[0], parts[1], parts[2]});
  }
  made.user_ = std::make_shared<const user>(user{spec.name, {}, std::move(*tags)});
  made.spec_ = std::move(spec);
  return std::make_shared<const identity>(std::move(made));
}

bool identity::is_expired(std::chrono::system_clock::time_point now) const noexcept {
  return spec_.expires_at && now >= *spec_.expires_at;
}

vhost_permissions_ptr identity::permissions_in(std::string_view vhost) const {
  const auto in_vhost = [&](const std::string& given, const pattern& general) -> result<pattern> {
    if (given.find("{vhost}") == std::string::npos) return general;
    return expanded_pattern(given, name(), vhost);
  };
  auto out = std::make_shared<vhost_permissions>(name(), std::string{vhost});
  for (std::size_t i = 0; i < compiled_.size(); ++i) {
    if (!compiled_[i].vhost.matches(vhost)) continue;
    const auto& given = spec_.grants[i];
    auto names = in_vhost(given.name, compiled_[i].name);
    auto keys = in_vhost(given.routing_key, compiled_[i].routing_key);
    if (names && keys) out->add({given.which, std::move(*names), std::move(*keys), given.routing_key});
  }
  return out;
}

bool involves_local_user(const identity* external) noexcept {
  return uses_registry(external) || external->spec().backend == "internal";
}

std::shared_ptr<const user> user_of(const user_accounts& users, std::string_view name,
                                    const identity* external) {
  return uses_registry(external) ? find_caller(users, name) : external->as_user();
}

vhost_permissions_ptr permissions_of(const user_accounts& users, std::string_view name,
                                     const identity* external, std::string_view vhost) {
  return uses_registry(external) ? users.permissions(name, vhost) : external->permissions_in(vhost);
}

std::string encode_identity(const identity& who) {
  const auto& spec = who.spec();
  boost::json::array tags, grants;
  for (const auto& tag : spec.tags) tags.emplace_back(json_of_text(tag));
  for (const auto& one : spec.grants) {
    grants.emplace_back(boost::json::array{json_of_text(one.vhost), static_cast<int>(one.which),
                                           json_of_text(one.name), json_of_text(one.routing_key)});
  }
  boost::json::object out{{"name", json_of_text(spec.name)}, {"backend", json_of_text(spec.backend)},
                          {"tags", std::move(tags)},         {"grants", std::move(grants)},
                          {"expires_at", nullptr},           {"uses_registry", spec.uses_registry}};
  if (spec.expires_at) out["expires_at"] = spec.expires_at->time_since_epoch().count();
  return json_text(out);
}

result<identity_ptr> decode_identity(std::string_view text) {
  const auto parsed = json_value(text);
  if (!parsed) return parsed.error();
  try {
    return identity_of_json(*parsed);
  } catch (const std::exception&) {
    return refused("a field of an identity is missing or has the wrong type");
  }
}

}  // namespace posthorn
