#include "durable/controls/limits/limit_feature.hpp"

#include "base/readable_text.hpp"
#include "broker/interfaces/catalog_port.hpp"
#include "durable/actor_registry.hpp"
#include "durable/controls/core/control_hub.hpp"
#include "durable/controls/limits/limit_actor.hpp"
#include "durable/controls/limits/limit_messages.hpp"
#include "durable/controls/limits/limit_reports.hpp"
#include "durable/controls/limits/limit_rule.hpp"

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

json::object described_limit(const std::string& name, const json::object& rule, const json::object& more) {
  json::object out{{"name", name}};
  out.insert(rule.begin(), rule.end());
  out.insert(more.begin(), more.end());
  return out;
}

// A deploy or an import must not end an operator's pause by omission.
json::object checked_limit(std::string_view, const json::object& given, const json::object* present) {
  auto rule = rule_in(given);
  const auto* const paused = given.if_contains("paused");
  if (present != nullptr && (paused == nullptr || paused->is_null()))
    rule.is_paused = rule_in(*present).is_paused;
  return json_of(rule);
}

void edit_limit(node_context& node, const std::string& name,
                const std::function<json::object(const json::object*)>& change, const completion& done) {
  const auto stored = std::make_shared<json::object>();
  node.actors->controls().edit(
      limit_kind, name, [change, stored](const json::object* present) { return *stored = change(present); },
      [name, stored, done](const call_outcome& how) {
        done({described_limit(name, *stored, how.value), how.failure});
      });
}

void put_limit(node_context& node, const control_call& call, const completion& done) {
  const argument_reader given{
      call.arguments, {"name", "at_once", "rate", "period", "per_key", "lease", "paused", "if_missing"}};
  const auto name = permitted_name(call, given, permission::configure);
  auto rule = call.arguments;
  rule.erase("name");
  rule.erase("if_missing");
  const auto change = [rule, keeps = given.flag("if_missing").value_or(false)](const json::object* present) {
    const auto next = checked_limit({}, rule, present);
    return keeps && present != nullptr ? *present : next;
  };
  edit_limit(node, name, change, done);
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
  edit_limit(node, name, change, done);
}

void delete_limit(node_context& node, const control_call& call, const completion& done) {
  const auto name = permitted_name(call, {call.arguments, {"name"}}, permission::configure);
  const auto change = [name](const json::object* present) {
    if (present == nullptr) throw missing_limit(name);
    return std::nullopt;
  };
  node.actors->controls().edit(limit_kind, name, change, [done](const call_outcome& how) {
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
  const auto found = node.access->snapshot()->find_definition(limit_kind, name);
  if (!found) throw missing_limit(name);
  node.actors->controls().ask({actor_of_limit(name), std::string{status_type}, std::move(query)},
                              [name, found, done](const call_outcome& how) {
                                done({described_limit(name, found->value, how.value), how.failure});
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
    const auto fill = [page, open, done, name, row = &rows[index],
                       found = access->find_definition(limit_kind, name)](const call_outcome& how) {
      *row = described_limit(name, found->value, how.value);
      if (how.failure) row->get_object()["error"] = how.failure->what();
      if (--*open == 0) done({*page});
    };
    node.actors->controls().ask({actor_of_limit(name), std::string{status_type}}, fill,
                                std::chrono::seconds{5});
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
