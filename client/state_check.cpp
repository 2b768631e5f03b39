#include "client/state_check.hpp"

#include "access/service_manifest.hpp"
#include "base/exception_text.hpp"
#include "base/readable_text.hpp"
#include "durable/encoding/known_types.hpp"
#include "durable/encoding/message_tree.hpp"
#include "durable/state/list_entry.hpp"
#include "durable/state/state_loading.hpp"
#include "durable/turns/json_bodies.hpp"
#include "persist/lmdb/keys.hpp"

#include <vector>

namespace posthorn {

namespace {

// JSON has the names of the running program's fields. Renaming one is harmless, so an unknown name is only a warning.
result<std::string> read_json_state(const actor_kind& kind, std::string_view json, actor_state& to) try {
  const auto step = kind.migrations.lower_bound(static_cast<std::uint32_t>(to.schema_version));
  const bool is_migrated = step != kind.migrations.end() && step->first < kind.schema_version;
  to.type = is_migrated ? step->second.from : kind.state_type;
  const auto schema = find_type(to.type);
  if (!schema) return refused("the program has no schema for the type " + type_text(to.type));
  try {
    to.state = flat_body(*schema, as_key(json), body_format::json);
    return std::string{};
  } catch (const unreadable_message& why) {
    to.state = flat_body(*schema, as_key(json), body_format::json, unknown_fields::ignore);
    return std::string{"it was checked without a field, which is harmless if that was only renamed: "} +
           why.what();
  }
} catch (...) {
  return refused(current_exception_text());
}

result<std::string> read_flat_state(const actor_line& line, actor_state& to) {
  const auto bytes = as_key(line.state);
  to.type = *line.state_type;
  to.state.assign(bytes.begin(), bytes.end());
  const auto checked = bytes.empty() ? result<void>{} : check_tree(to.state);
  if (!checked) return with_context("'stateBytes' ", checked.error());
  return std::string{};
}

// An error continues the sentence "the index …".
result<void> check_index_of_state(const std::string& name, const actor_kind::indexer& value_of,
                                  const actor_state& stored) try {
  const auto text = value_of(stored.state);
  if (!text) return {};
  if (is_list_name(name)) {
    const auto entry = list_entry::read(*text);
    return entry ? result<void>{} : entry.error();
  }
  if (text->size() <= actor_entry::key_size_max) return {};
  return refused("returned " + std::to_string(text->size()) + " bytes, and the limit is " +
                 std::to_string(actor_entry::key_size_max));
} catch (...) {
  return refused("threw an exception: " + current_exception_text());
}

// The store has no type of a value, and a kind declares no maps. So any valid message passes.
result<void> check_map_values(const actor_line& line) {
  if (!line.maps) return {};
  for (const auto& one : *line.maps) {
    if (line.map_format == body_format::json)
      return refused("the map " + in_quotes(one.map) + " contains JSON, which a kind in C++ cannot read");
    const auto bytes = as_key(one.value);
    // The copy is aligned.
    if (const auto checked = check_tree(std::vector<std::byte>{bytes.begin(), bytes.end()}); !checked)
      return with_context("a value of the map " + in_quotes(one.map) + ' ', checked.error());
  }
  return {};
}

}  // namespace

result<std::string> check_exported_state(const actor_kind& kind, const actor_line& line) {
  actor_state stored{.path = {}, .schema_version = line.version.value_or(kind.schema_version), .state = {}};
  if (stored.schema_version > kind.schema_version)
    return refused("its version is " + std::to_string(stored.schema_version) + ", and the kind's is only " +
                   std::to_string(kind.schema_version));
  auto warning = line.state_type ? read_flat_state(line, stored) : read_json_state(kind, line.state, stored);
  if (!warning) return warning;
  if (const auto migrated = migrate_state(kind, line.actor, stored); !migrated) return migrated.error();
  for (const auto& [name, value_of] : kind.indexes) {
    const auto checked = check_index_of_state(name, value_of, stored);
    if (checked) continue;
    const auto which =
        is_list_name(name) ? "the list " + in_quotes(name.substr(1)) : "the index " + in_quotes(name);
    return with_context(which + ' ', checked.error());
  }
  if (const auto checked = check_map_values(line); !checked) return checked.error();
  return warning;
}

}  // namespace posthorn
