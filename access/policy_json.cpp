// Policies as JSON: how they are checked, read and written. Complaints have RabbitMQ's words.
#include "access/definitions/definitions_entry.hpp"
#include "access/json_term.hpp"
#include "access/links/federation_policy.hpp"
#include "access/policy.hpp"
#include "access/policy_key.hpp"
#include "access/replica_count.hpp"
#include "base/json_text.hpp"
#include "mailbox/message/erlang_term.hpp"

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <utility>

namespace posthorn {

namespace {

namespace json = boost::json;

using group = policy_key::group;

using sorted_fields = std::map<std::string_view, const json::value*>;
using complaint = std::optional<std::string>;

// A key and a value, in RabbitMQ's way to print them.
std::string printed(const sorted_fields& fields) {
  std::string out;
  for (const auto& [key, value] : fields) {
    out += (out.empty() ? "{" : ",{") + erlang_binary(key) + "," + erlang_term(*value) + "}";
  }
  return "[" + out + "]";
}

std::optional<std::int64_t> whole(const sorted_fields& fields, std::string_view key) {
  const auto found = fields.find(key);
  if (found == fields.end() || !found->second->is_int64()) return std::nullopt;
  return found->second->get_int64();
}

complaint check_delayed_retry(const sorted_fields& fields) {
  const auto type = fields.find("delayed-retry-type");
  const auto least = whole(fields, "delayed-retry-min"), most = whole(fields, "delayed-retry-max");
  if (type != fields.end() && !least && type->second->get_string() != "disabled") {
    return "delayed-retry-min is required when delayed-retry-type is " +
           std::string{std::string_view{type->second->get_string()}};
  }
  if (least && most && *most < *least) {
    return "delayed-retry-max (" + std::to_string(*most) + ") must not be smaller than delayed-retry-min (" +
           std::to_string(*least) + ")";
  }
  return std::nullopt;
}

complaint check_federation(const sorted_fields& fields) {
  std::size_t count = 0;
  for (const auto key : federation_policy_keys) count += fields.count(key);
  if (count <= 1) return std::nullopt;
  return "cannot specify federation-upstream, federation-upstream-set or federation-upstream-pattern "
         "together";
}

complaint check_fields(policy_kind kind, const sorted_fields& fields) {
  sorted_fields unknown = fields;
  for (const auto whose : {group::locator, group::general, group::quorum_queues, group::ours}) {
    sorted_fields theirs;
    for (const auto& [key, value] : fields) {
      const auto* rule = find_policy_key(key);
      if (rule == nullptr || rule->checked_in != whose) continue;
      if (kind == policy_kind::of_operator && !rule->for_operator) continue;
      unknown.erase(key);
      theirs.emplace(key, value);
      if (rule->valid(*value)) continue;
      if (whose == group::locator) return std::string{rule->complaint};
      return erlang_term(*value) + " " + std::string{rule->complaint};
    }
    if (whose == group::quorum_queues) {
      if (auto wrong = check_delayed_retry(theirs)) return wrong;
    }
  }
  if (!unknown.empty()) return printed(unknown) + " are not recognised policy settings";
  return check_federation(fields);
}

complaint check_definition(policy_kind kind, const json::value* value) {
  const auto unreadable = [&](const std::string& what) {
    return "parse error while reading policy definition: " + what + ". Validator: " +
           (kind == policy_kind::ordinary ? "policy_validator." : "operator_policy_validator.");
  };
  if (value == nullptr) return unreadable("undefined");
  if (const auto* list = value->if_array()) {
    if (list->empty()) return "no policy provided";
    return "definition must be a dictionary: " + erlang_term(*value);
  }
  const auto* object = value->if_object();
  if (object == nullptr) return unreadable(erlang_term(*value));
  if (object->empty()) return "no policy provided";
  sorted_fields fields;
  for (const auto& [key, field] : *object) fields.emplace(key, &field);
  return check_fields(kind, fields);
}

std::optional<policy_target> target_of(std::string_view text) {
  for (const auto target : {policy_target::all, policy_target::queues, policy_target::classic_queues,
                            policy_target::quorum_queues, policy_target::streams, policy_target::exchanges}) {
    if (to_string(target) == text) return target;
  }
  return std::nullopt;
}

// A whole number, whether or not it was written like one.
std::optional<std::int64_t> priority_of(const json::value& value) {
  if (value.is_int64()) return value.get_int64();
  if (!value.is_double()) return std::nullopt;
  const double number = value.get_double();
  constexpr double most = 9007199254740992.0;  // up to here, every whole number is one
  if (!(number >= -most && number <= most)) return std::nullopt;
  const auto rounded = static_cast<std::int64_t>(number);
  if (static_cast<double>(rounded) != number) return std::nullopt;
  return rounded;
}

field_value value_in_definition(const json::value& value) {
  if (value.is_int64()) return field_value::of_long(value.get_int64());
  if (value.is_string()) return field_value::of_string(std::string_view{value.get_string()});
  expects(value.is_array(), "only what was checked becomes a definition");
  field_array list;
  for (const auto& element : value.get_array()) list.push_back(value_in_definition(element));
  return field_value::of_array(std::move(list));
}

json::value definition_json(const field_value& value) {
  if (const auto number = as_integer(value)) return *number;
  if (const auto text = as_string(value)) return json::value(json::string_view{text->data(), text->size()});
  json::array list;
  if (const auto* elements = as_array(value)) {
    for (const auto& element : *elements) list.push_back(definition_json(element));
  }
  return list;
}

// Reads all but the definition. The result has a line for each complaint, each after a line feed; it is empty when there is
// none.
std::string read_frame(const json::object& fields, policy& out) {
  std::string wrong;
  const auto complain = [&](const std::string& text) { wrong += "\n" + text; };
  if (const auto* apply_to = fields.if_contains("apply-to")) {
    const auto* text = apply_to->if_string();
    const auto target = text == nullptr ? std::nullopt : target_of(*text);
    if (target) {
      out.apply_to = *target;
    } else {
      complain("apply-to '" +
               (text == nullptr ? erlang_term(*apply_to) : std::string{std::string_view{*text}}) +
               "' unrecognised; should be one of: 'queues', 'classic_queues',  'quorum_queues', 'streams', "
               "'exchanges', or 'all'");
    }
  }

  const auto* names = fields.if_contains("pattern");
  if (names == nullptr || !names->is_string()) {
    complain("pattern should be a binary but was " + (names == nullptr ? "undefined" : erlang_term(*names)));
  } else if (names->get_string().size() > pattern::length_max) {
    complain("pattern must not exceed " + std::to_string(pattern::length_max) + " bytes");
  } else if (auto compiled = pattern::compile(std::string{std::string_view{names->get_string()}})) {
    out.names = std::move(*compiled);
  } else {
    complain("pattern should be regular expression but is invalid: " + compiled.error().text);
  }

  if (const auto* priority = fields.if_contains("priority")) {
    if (const auto number = priority_of(*priority)) {
      out.priority = *number;
    } else {
      complain("priority should be a number, actually was " + erlang_term(*priority));
    }
  }
  return wrong;
}

// Every key is known by now, and its value is valid.
void read_definition(const json::object& definition, checked_policy& out) {
  sorted_fields sorted;
  for (const auto& [key, value] : definition) sorted.emplace(key, &value);
  for (const auto& [key, value] : sorted) {
    out.value.definition.add(std::string{key}, value_in_definition(*value));
    if (const auto& warning = find_policy_key(key)->warning; !warning.empty()) {
      out.warnings.push_back(std::string{key} + std::string{warning});
    }
  }
}

// The value as it is to be read, if the key means something in such a policy, or why it is kept unread.
result<json::value> usable_value(policy_kind kind, std::string_view key, const json::value& value) {
  const auto* rule = find_policy_key(key);
  if (rule == nullptr || rule->checked_in == group::locator ||
      (kind == policy_kind::of_operator && !rule->for_operator)) {
    return refused("is not supported");
  }
  if (rule->valid(value)) return value;
  if (const auto number = whole_number(value); number && rule->valid(json::value(*number)))
    return json::value(*number);
  return refused("has an invalid value: " + shortened(erlang_term(value)) + " " +
                 std::string{rule->complaint});
}

}  // namespace

result<checked_policy> policy_of(policy_kind kind, std::string name, const json::object& fields) {
  checked_policy out;
  out.value.name = std::move(name);
  const auto* definition = fields.if_contains("definition");
  std::string wrong;
  if (const auto complaint = check_definition(kind, definition)) wrong = "\n" + *complaint;
  wrong += read_frame(fields, out.value);
  if (!wrong.empty()) return refused("Validation failed\n" + wrong);
  read_definition(definition->get_object(), out);
  return out;
}

result<checked_policy> imported_policy_of(policy_kind kind, std::string name, const json::object& fields) {
  const auto* definition = fields.if_contains("definition");
  if (is_none(definition))
    return refused("the field 'definition' is missing or empty: the policy sets nothing");
  if (!definition->is_object()) return refused("the field 'definition' is not an object");
  checked_policy out;
  out.value.name = std::move(name);

  json::object frame;
  for (const auto* key : {"apply-to", "pattern", "priority"}) {
    if (const auto* value = fields.if_contains(key); value != nullptr && !value->is_null())
      frame[key] = *value;
  }
  if (const auto* priority = frame.if_contains("priority")) {
    const auto number = whole_number(*priority);
    if (!number) out.warnings.push_back("its priority is not an integer, so 0 was used");
    frame["priority"] = number.value_or(0);
  }
  if (const auto wrong = read_frame(frame, out.value); !wrong.empty()) return refused(wrong.substr(1));

  json::object known, unread;
  const auto set_aside = [&](std::string_view key, const json::value& value, std::string_view why) {
    out.warnings.push_back(shortened(key) + " " + std::string{why} + "; it is kept for an export");
    unread[json::string_view{key.data(), key.size()}] = value;
  };
  for (const auto& [name_of_key, value] : definition->get_object()) {
    const std::string_view key{name_of_key.data(), name_of_key.size()};
    if (value.is_null()) continue;
    if (auto usable = usable_value(kind, key, value)) {
      known[name_of_key] = std::move(*usable);
    } else {
      set_aside(key, value, usable.error().text);
    }
  }
  sorted_fields sorted;
  for (const auto& [key, value] : known) sorted.emplace(key, &value);
  const auto wrong_retry = check_delayed_retry(sorted), wrong_federation = check_federation(sorted);
  const auto ignore = [&](std::string_view key, const complaint& wrong) {
    const auto* value = known.if_contains(key);
    if (!wrong || value == nullptr) return;
    set_aside(key, *value, "was ignored: " + *wrong);
    known.erase(key);
  };
  for (const auto* key : {"delayed-retry-type", "delayed-retry-min", "delayed-retry-max"})
    ignore(key, wrong_retry);
  for (const auto key : federation_policy_keys) ignore(key, wrong_federation);
  read_definition(known, out);
  if (const auto ha = check_ha_keys(out.value.definition); !ha)
    out.warnings.push_back("it replicates nothing: " + ha.error().text);
  if (!unread.empty()) out.value.unread = json_text(unread);
  return out;
}

json::object to_json(const policy& value) {
  json::object definition;
  for (const auto& [key, field] : value.definition) definition.emplace(key, definition_json(field));
  if (!value.unread.empty()) {
    const auto unread = json_value(value.unread);
    expects(unread && unread->is_object(), "what was kept unread is a JSON object");
    for (const auto& [key, field] : unread->get_object()) definition.emplace(key, field);
  }
  json::object out;
  out.emplace("pattern", value.names.text());
  out.emplace("apply-to", json::string_view{to_string(value.apply_to)});
  out.emplace("definition", std::move(definition));
  out.emplace("priority", value.priority);
  return out;
}

}  // namespace posthorn
