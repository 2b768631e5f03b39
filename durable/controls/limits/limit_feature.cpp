#include "durable/controls/limits/limit_feature.hpp"

#include "base/answer_field.hpp"
#include "base/readable_text.hpp"
#include "broker/interfaces/catalog_port.hpp"
#include "broker/node_context.hpp"
#include "durable/controls/core/control_hub.hpp"
#include "durable/controls/limits/limit_actor.hpp"
#include "durable/controls/limits/limit_messages.hpp"
#include "durable/controls/limits/limit_reports.hpp"
#include "durable/controls/limits/limit_rule.hpp"
#include "durable/controls/limits/limit_scope.hpp"
#include "durable/kinds/node_parts.hpp"

#include <atomic>

namespace posthorn::permits {
namespace {

namespace json = boost::json;
using control::argument_reader;
using control::call_outcome;
using control::completion;
using control::control_call;

constexpr std::int64_t usual_page_size = 100, key_page_size_max = 1000;

std::string permitted_name(const control_call& call, const argument_reader& given, permission needed) {
  auto name = name_of_limit(given.text("name"));
  call.by.require(needed, actor_of_limit(name));
  return name;
}

control::call_failure missing_limit(const std::string& name) {
  return {control::failure_kind::not_found,
          "there is no call limit " + in_quotes(name.substr(0, builtin_definition::name_size_max))};
}

json::value owner_in(const json::object& definition) {
  const auto* const found = definition.if_contains(owner_field);
  return found != nullptr ? *found : json::value{};
}

json::object with_owner(json::object rule, const json::value& owner) {
  if (!owner.is_null()) rule[owner_field] = owner;
  return rule;
}

json::object described_limit(const access_registry& access, const std::string& name,
                             const json::object& definition, const json::object& more) {
  json::object out{{"name", name}};
  out.insert(definition.begin(), definition.end());
  if (const auto owner = owner_in(definition); !owner.is_null()) {
    out[owner_field] = text_at(owner, "user");
    if (auto kinds = patterns_of_scope(access, owner); !kinds.empty()) out["kinds"] = std::move(kinds);
  }
  out.insert(more.begin(), more.end());
  return out;
}

// A deploy or an import must not end an operator's pause by omission.
json::object checked_limit(std::string_view, const json::object& given, const json::object* present) {
  auto rule = rule_in(given);
  const auto* const paused = given.if_contains("paused");
  if (present != nullptr && (paused == nullptr || paused->is_null()))
    rule.is_paused = rule_in(*present).is_paused;
  const auto owner = owner_in(given);
  return with_owner(json_of(rule), owner.is_null() ? owner : checked_owner(owner));
}

// A limit keeps its first owner. The owner's own changes store its current permissions.
json::value next_owner(const json::object* present, const json::value& editor) {
  if (present == nullptr) return editor;
  const auto owner = owner_in(*present);
  return is_same_user(owner, editor) ? editor : owner;
}

// `change` returns the next rule.
void edit_limit(node_context& node, const std::string& name, const control::caller& by, bool removes_owner,
                const std::function<json::object(const json::object*)>& change, const completion& done) {
  const auto stored = std::make_shared<json::object>();
  const auto editor = owner_for(by);
  const auto edit = [change, stored, editor, removes_owner](const json::object* present) {
    const auto owner = removes_owner ? json::value{} : next_owner(present, editor);
    return *stored = with_owner(change(present), owner);
  };
  const auto reply = [&node, name, by, stored, editor, done](const call_outcome& how) {
    if (how.failure) return done(how);
    const auto access = node.access->snapshot();
    if (const auto owner = owner_in(*stored); !editor.is_null() && excludes_kinds_of(*access, owner, by)) {
      node.log(log_severity::warning,
               "the user " + in_quotes(text_at(editor, "user")) + " has set the call limit " +
                   in_quotes(name) + ", but it applies only to the kinds of its owner " +
                   in_quotes(text_at(owner, "user")) +
                   ": name it in the option 'limit' of the calls, or use another name");
    }
    done({described_limit(*access, name, *stored, how.value)});
  };
  controls_of(node).edit(limit_kind, name, edit, reply);
}

void put_limit(node_context& node, const control_call& call, const completion& done) {
  const argument_reader given{
      call.arguments,
      {"name", "at_once", "rate", "period", "per_key", "lease", "paused", "if_missing", "all_kinds"}};
  const auto name = permitted_name(call, given, permission::configure);
  const bool keeps = given.flag("if_missing").value_or(false);
  const bool removes_owner = given.flag("all_kinds").value_or(false);
  if (removes_owner && !owner_for(call.by).is_null())
    throw control::call_failure{control::failure_kind::forbidden,
                                "only an administrator can apply a call limit to all kinds"};
  if (removes_owner && keeps)
    control::throw_invalid(
        "'all_kinds' changes an existing limit, and 'if_missing' does not: use one of them");
  auto rule = call.arguments;
  for (const auto* const field : {"name", "if_missing", "all_kinds"}) rule.erase(field);
  const auto change = [rule, keeps](const json::object* present) {
    const auto next = checked_limit({}, rule, present);
    return keeps && present != nullptr ? json_of(rule_in(*present)) : next;
  };
  edit_limit(node, name, call.by, removes_owner, change, done);
}

template <bool IsPaused>
void set_limit_paused(node_context& node, const control_call& call, const completion& done) {
  // These calls are idempotent, so an idempotency key needs no record.
  const auto name = permitted_name(call, {call.arguments, {"name", "key"}}, permission::configure);
  const auto change = [name](const json::object* present) {
    if (present == nullptr && !IsPaused) throw missing_limit(name);
    auto rule = present != nullptr ? rule_in(*present) : limit_rule{};
    rule.is_paused = IsPaused;
    return json_of(rule);
  };
  edit_limit(node, name, call.by, /*removes_owner=*/false, change, done);
}

void delete_limit(node_context& node, const control_call& call, const completion& done) {
  const auto name = permitted_name(call, {call.arguments, {"name"}}, permission::configure);
  const auto change = [name](const json::object* present) {
    if (present == nullptr) throw missing_limit(name);
    return std::nullopt;
  };
  controls_of(node).edit(limit_kind, name, change, [done](const call_outcome& how) {
    done({{}, how.failure});
  });
}

void get_limit(node_context& node, const control_call& call, const completion& done) {
  const argument_reader given{call.arguments, {"name", "after", "count"}};
  const auto name = permitted_name(call, given, permission::read);
  json::object query{{"count", given.number("count", 1, key_page_size_max).value_or(usual_page_size)}};
  if (given.text_or("after").size() > actor_entry::key_size_max)
    control::throw_invalid("a key has at most " + std::to_string(actor_entry::key_size_max) + " bytes");
  if (given.find("after") != nullptr) query["after"] = given.text_or("after");
  const auto access = node.access->snapshot();
  const auto found = access->find_definition(limit_kind, name);
  if (!found) throw missing_limit(name);
  controls_of(node).ask({actor_of_limit(name), std::string{status_type}, std::move(query)},
                        [access, name, found, done](const call_outcome& how) {
                          done({described_limit(*access, name, found->value, how.value), how.failure});
                        });
}

void list_limits(node_context& node, const control_call& call, const completion& done) {
  const argument_reader given{call.arguments, {"after", "count"}};
  const auto count =
      static_cast<std::size_t>(given.number("count", 1, usual_page_size).value_or(usual_page_size));
  const auto access = node.access->snapshot();
  auto names = access->definition_names(limit_kind);
  std::erase_if(names, [&call, after = given.text_or("after")](const std::string& name) {
    return name <= after || !call.by.may(permission::read, actor_of_limit(name));
  });
  const auto page = std::make_shared<json::object>();
  (*page)["next"] = nullptr;
  if (names.size() > count) {
    names.resize(count);
    (*page)["next"] = names.back();
  }
  auto& rows = (*page)["limits"].emplace_array();
  if (names.empty()) return done({*page});
  rows.resize(names.size());
  // Each reply fills its own row, and the last one completes the call.
  const auto open = std::make_shared<std::atomic<std::size_t>>(names.size());
  for (std::size_t index = 0; index < names.size(); ++index) {
    const auto& name = names[index];
    const auto fill = [access, page, open, done, name, row = &rows[index],
                       found = access->find_definition(limit_kind, name)](const call_outcome& how) {
      *row = described_limit(*access, name, found->value, how.value);
      if (how.failure) row->get_object()["error"] = how.failure->what();
      if (--*open == 0) done({*page});
    };
    controls_of(node).ask({actor_of_limit(name), std::string{status_type}}, fill, std::chrono::seconds{5});
  }
}

}  // namespace

control::builtin_feature limit_feature() {
  return {.kind = limit_kind,
          .operations = {{"limits.put", put_limit},
                         {"limits.pause", set_limit_paused<true>},
                         {"limits.resume", set_limit_paused<false>},
                         {"limits.delete", delete_limit},
                         {"limits.get", get_limit},
                         {"limits.list", list_limits}},
          .complete_kind = add_limit_handlers,
          .check_definition = checked_limit,
          .on_definition = apply_limit_definition,
          .add_metrics = add_limit_metrics,
          .find_problems = find_limit_problems};
}

}  // namespace posthorn::permits
