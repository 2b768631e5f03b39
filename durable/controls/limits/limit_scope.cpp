#include "durable/controls/limits/limit_scope.hpp"

#include "base/answer_field.hpp"
#include "base/json_text.hpp"
#include "broker/interfaces/catalog_port.hpp"
#include "broker/node_context.hpp"
#include "durable/controls/core/control_call.hpp"
#include "durable/controls/limits/limit_messages.hpp"

#include <algorithm>
#include <map>

namespace posthorn::permits {
namespace {

// The kinds that a limit covers.
class kind_scope {
public:
  kind_scope(const access_registry& access, const boost::json::value& owner) {
    if (owner.is_null()) return;
    const auto kinds = access.worker_kinds();
    const auto current =
        part(owner, "external") == true ? nullptr : access.users().permissions(text_at(owner, "user"), "/");
    if (current && try_patterns(current->patterns(permission::configure), kinds)) return;
    std::vector<std::string> stored;
    for (const auto& text : items_at(owner, "configure")) stored.emplace_back(text.as_string());
    try_patterns(stored, kinds);
  }

  [[nodiscard]] bool covers(std::string_view kind) const { return patterns_.empty() || matches(kind); }
  [[nodiscard]] const std::vector<pattern>& patterns() const noexcept { return patterns_; }

private:
  [[nodiscard]] bool matches(std::string_view kind) const {
    const auto name = std::string{kind} + '/';
    return std::ranges::any_of(patterns_, [&name](const pattern& one) { return one.matches(name); });
  }

  // Keeps the patterns if they match one of the kinds.
  bool try_patterns(const std::vector<std::string>& texts, const std::set<std::string>& kinds) {
    for (const auto& text : texts) {
      if (auto compiled = pattern::compile_of_any_length(text)) patterns_.push_back(std::move(*compiled));
    }
    if (std::ranges::none_of(kinds, [this](const std::string& kind) { return matches(kind); }))
      patterns_.clear();
    return !patterns_.empty();
  }

  std::vector<pattern> patterns_;  // empty: all kinds
};

// Each attempt asks for the scope, so a thread compiles it once for each snapshot. `owner` is part of that snapshot.
const kind_scope& cached_scope(const access_registry_ptr& access, const boost::json::value& owner) {
  thread_local std::weak_ptr<const access_registry> snapshot;
  thread_local std::map<const boost::json::value*, kind_scope> scopes;
  if (snapshot.lock() != access) {
    scopes.clear();
    snapshot = access;
  }
  return scopes.try_emplace(&owner, *access, owner).first->second;
}

}  // namespace

bool applies(const node_context& node, std::string_view limit, std::string_view kind, bool is_named) {
  const auto access = node.access->snapshot();
  const auto definition = access->find_definition(limit_kind, name_of_limit(limit));
  if (!definition) return false;
  const auto* const owner = is_named ? nullptr : definition->value.if_contains(owner_field);
  return owner == nullptr || cached_scope(access, *owner).covers(kind);
}

boost::json::value owner_for(const control::caller& by) {
  if (!by.who || !by.permissions || by.who->may_administer()) return nullptr;
  boost::json::array patterns;
  for (const auto& text : by.permissions->patterns(permission::configure))
    patterns.emplace_back(json_of_text(text));
  return boost::json::object{{"user", json_of_text(by.permissions->user())},
                             {"configure", std::move(patterns)},
                             {"external", by.permissions->resources() == nullptr}};
}

bool is_same_user(const boost::json::value& owner, const boost::json::value& other) {
  return part(owner, "user") == part(other, "user") && part(owner, "external") == part(other, "external");
}

boost::json::object checked_owner(const boost::json::value& given) {
  if (!given.is_object()) control::throw_invalid("the field 'owner' must be an object");
  const control::argument_reader fields{given.get_object(), {"user", "configure", "external"}};
  const auto& patterns = items_at(given, "configure");
  if (patterns.empty() || !std::ranges::all_of(patterns, &boost::json::value::is_string))
    control::throw_invalid("the field 'configure' of an owner must be a list of regular expressions");
  for (const auto& text : patterns) {
    if (const auto compiled = pattern::compile_of_any_length(std::string{text.get_string()}); !compiled)
      control::throw_invalid("the field 'configure' of an owner has an invalid regular expression: " +
                             compiled.error().text);
  }
  return {{"user", fields.text("user")},
          {"configure", patterns},
          {"external", fields.flag("external").value_or(false)}};
}

boost::json::array patterns_of_scope(const access_registry& access, const boost::json::value& owner) {
  const kind_scope scope{access, owner};
  boost::json::array out;
  for (const auto& one : scope.patterns()) out.emplace_back(json_of_text(one.text()));
  return out;
}

bool excludes_kinds_of(const access_registry& access, const boost::json::value& owner,
                       const control::caller& by) {
  const kind_scope scope{access, owner};
  auto kinds = access.worker_kinds();
  std::erase_if(kinds, [&by](const std::string& kind) { return !by.may(permission::configure, kind + '/'); });
  return !kinds.empty() &&
         std::ranges::none_of(kinds, [&scope](const std::string& kind) { return scope.covers(kind); });
}

}  // namespace posthorn::permits
