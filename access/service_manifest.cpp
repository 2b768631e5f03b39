#include "access/service_manifest.hpp"

#include "access/definitions/definitions_entry.hpp"
#include "access/service_schemas.hpp"
#include "base/readable_text.hpp"

#include <algorithm>

namespace posthorn {
namespace {

constexpr std::size_t manifest_types_max = 1000, manifest_list_max = 64, manifest_address_size_max = 255;

// These names appear in URLs, in paths of the supervision tree and in keys of the store.
struct manifest_name_rule {
  std::size_t size_max;
  std::string_view punctuation;
};
constexpr manifest_name_rule kind_names{64, "_-."}, release_names{128, "_-.+:@"}, handler_names{64, "_-.:$"},
    entry_names{32, "_-.$"};

result<void> check_manifest_name(const std::string& what, std::string_view name, manifest_name_rule rule) {
  const auto fits = [&rule](char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
           rule.punctuation.find(c) != std::string_view::npos;
  };
  const auto cannot = [&](const std::string& remedy) {
    return refused(in_quotes(shortened(name)) + " cannot be the name of " + what + ": " + remedy);
  };
  if (name.empty() || name.size() > rule.size_max || !std::all_of(name.begin(), name.end(), fits)) {
    return cannot("use 1 to " + std::to_string(rule.size_max) + " ASCII letters, digits and characters of " +
                  in_quotes(rule.punctuation));
  }
  if (name.front() == '.' || name.front() == '-') return cannot("it must not start with '.' or '-'");
  return {};
}

error reserved_for_node(const std::string& what, const std::string& name) {
  return refused(in_quotes(name) + " cannot be the name of " + what +
                 ": it is reserved for the node, so choose another");
}

bool has_node_prefix(std::string_view name) {
  return name.starts_with("amq.") || name.starts_with("posthorn.");
}

result<void> check_handler_names(const kind_manifest& kind) {
  std::map<std::string_view, std::string> seen;
  for (const auto* const all : {&kind.messages, &kind.queries, &kind.signals, &kind.updates}) {
    const std::string what = all == &kind.messages  ? "a message"
                             : all == &kind.queries ? "a query"
                             : all == &kind.signals ? "a signal"
                                                    : "an update";
    for (const auto& [name, message] : *all) {
      if (auto checked = check_manifest_name(what, name, handler_names); !checked) return checked;
      const bool is_of_runs = name == kind_manifest::start_type || name == kind_manifest::progress_type;
      if (name.starts_with("posthorn.") || (name.starts_with("0x") && parse_schema_id(name) != message.id) ||
          ((all == &kind.signals || all == &kind.updates) && is_of_runs))
        return reserved_for_node(what, name);
      if (const auto [first, is_new] = seen.emplace(name, what); !is_new)
        return refused(in_quotes(name) + " is both " + first->second + " and " + what);
    }
  }
  if (seen.empty()) return refused("it has no handlers: add a message");
  if (seen.size() > manifest_types_max)
    return refused("it has more than " + std::to_string(manifest_types_max) + " handlers");
  return {};
}

result<void> check_entry_names(const kind_manifest& kind) {
  for (const auto* const all : {&kind.indexes, &kind.maps}) {
    for (const auto& name : *all) {
      const bool is_list = all == &kind.indexes && is_list_name(name);
      auto checked = is_list
                         ? check_manifest_name("a list", name.substr(1),
                                               {entry_names.size_max - 1, entry_names.punctuation})
                         : check_manifest_name(all == &kind.maps ? "a map" : "an index", name, entry_names);
      if (!checked) return checked;
      if (is_list && all->contains(name.substr(1)))
        return refused(in_quotes(name.substr(1)) + " is both an index and a list");
    }
  }
  for (const auto& [name, rule] : kind.outputs) {
    if (auto checked = check_manifest_name("an output", name, entry_names); !checked) return checked;
    if (auto checked = check_output_rule(name, rule); !checked) return checked;
  }
  if (kind.outputs.size() > output_rule::count_max)
    return refused("it has more than " + std::to_string(output_rule::count_max) + " outputs");
  if (kind.is_activity && !kind.outputs.empty())
    return refused("an activity writes to the outputs of its run: declare them in the workflow");
  if (std::max({kind.indexes.size(), kind.maps.size(), kind.subscriptions.size()}) > manifest_list_max)
    return refused("it has more than " + std::to_string(manifest_list_max) +
                   " indexes, maps or subscriptions");
  return {};
}

// A kind in Cap'n Proto names its message after the struct.
result<void> check_input(const kind_manifest& kind) {
  const auto input = kind.is_workflow ? kind_manifest::start_type : kind_manifest::call_type;
  if (kind.messages.size() != 1 || (!kind.is_capnp && !kind.messages.contains(input))) {
    return refused(kind.is_workflow
                       ? "a workflow has exactly one message, 'start': use signals for the others"
                       : "an activity has exactly one message, 'call'");
  }
  if (kind.is_activity && (!kind.shard_by.empty() || !kind.subscriptions.empty()))
    return refused("an activity has neither 'shardBy' nor subscriptions: remove them");
  return {};
}

// Refuses what would have no effect for this type of kind.
result<void> check_parts_apply(const kind_manifest& kind) {
  const kind_manifest defaults;
  if (!kind.is_workflow) {
    if (!kind.signals.empty()) return refused("only a workflow has signals: use messages");
    if (!kind.updates.empty()) return refused("only a workflow has updates: use messages");
    if (kind.reuse != defaults.reuse) return refused("only a workflow has 'reuse': remove it");
    if (kind.retention != defaults.retention)
      return refused("only a workflow has 'retention': use 'forgetAfter'");
    if (!kind.is_activity) return {};
  }
  if (auto checked = check_input(kind); !checked) return checked;
  const std::pair<const char*, bool> parts[] = {
      {"queries", !kind.queries.empty() && !(kind.is_capnp && kind.is_workflow)},
      {"indexes", !kind.indexes.empty()},
      {"maps", !kind.maps.empty()},
      {"version", kind.version != 0},
      {"state", kind.types.state != 0},
      {"stateAliases", !kind.types.state_aliases.empty()},
      {"events", !kind.types.events.empty()},
      {"aliases", !kind.types.aliases.empty()},
      {"changes", !kind.changes.empty()},
      {"forgetAfter", kind.forget_after != 0},
      {"stashMax", kind.stash_max != defaults.stash_max}};
  for (const auto& [name, is_set] : parts) {
    if (is_set) return refused("only an actor has " + in_quotes(name) + ": remove it");
  }
  return {};
}

result<void> check_kind_options(const kind_manifest& kind) {
  if (kind.has_tombstones && kind.changes.empty()) return refused("'changesTombstones' needs 'changes'");
  if (kind.retry_min > kind.retry_max) {
    return refused("'retryMin' is " + std::to_string(kind.retry_min) +
                   " ms, and must not exceed 'retryMax', " + std::to_string(kind.retry_max) + " ms");
  }
  if (kind.shard_by.size() > 1) return refused("'shardBy' must be one ASCII character, such as '.'");
  // The default exchange would return a dead letter to its actor.
  if (kind.dead_letter_exchange == "" && !kind.dead_letter_key)
    return refused("'deadLetterExchange' is empty: name an exchange");
  if (kind.dead_letter_key && (!kind.is_capnp || !kind.dead_letter_exchange ||
                               kind.dead_letter_key->size() > manifest_address_size_max))
    return refused(
        "'deadLetterKey' has at most 255 bytes, and needs 'deadLetterExchange' and the format 'capnp'");
  if (std::max(kind.changes.size(), kind.dead_letter_exchange.value_or("").size()) >
      manifest_address_size_max)
    return refused("'changes' and 'deadLetterExchange' have at most 255 bytes");
  return {};
}

bool has_one_id_word(const std::string& pattern) {
  return ('.' + pattern + '.').find(".{id}.") != std::string::npos &&
         pattern.find("{id}") == pattern.rfind("{id}");
}

result<void> check_kind_subscriptions(const kind_manifest& kind) {
  std::set<std::string_view> topics;
  for (const auto& one : kind.subscriptions) {
    if (one.exchange.empty() != one.pattern.empty() || one.exchange.empty() == one.topic.empty())
      return refused("a subscription has either an 'exchange' and a 'pattern', or a Kafka 'topic'");
    if (std::max({one.exchange.size(), one.pattern.size(), one.topic.size()}) > manifest_address_size_max)
      return refused("the exchange, pattern and topic of a subscription have at most 255 bytes");
    if (one.topic.empty() && !has_one_id_word(one.pattern))
      return refused("the pattern " + in_quotes(one.pattern) +
                     " must have the word {id} exactly once, as in 'delivered.{id}'");
    if (!one.topic.empty() && !topics.insert(one.topic).second)
      return refused("it subscribes to the topic " + in_quotes(one.topic) + " twice");
    if (!kind.messages.contains(one.message) && !kind.signals.contains(one.message))
      return refused("a subscription names " + in_quotes(shortened(one.message)) +
                     ", which is not one of its messages");
    if (std::count(kind.subscriptions.begin(), kind.subscriptions.end(), one) > 1)
      return refused("a subscription of " + in_quotes(one.message) + " is listed twice");
  }
  return {};
}

// Returns the structs that the node needs for the kind. One that the manifest leaves out is 0.
std::set<std::uint64_t> needed_structs(const kind_manifest& kind) {
  auto out = kind.types.events;
  if (!kind.is_workflow && !kind.is_activity) out.insert(kind.types.state);
  for (const auto* const all : {&kind.messages, &kind.queries, &kind.signals, &kind.updates}) {
    const bool replies = kind.is_activity || all == &kind.queries || all == &kind.updates;
    for (const auto& [name, message] : *all) {
      out.insert(message.id);
      if (replies || message.reply_id != 0) out.insert(message.reply_id);
    }
  }
  return out;
}

// A message is listed under the name of its struct, or under its id if another struct has the same name.
result<void> check_struct_names(const kind_manifest& kind, const service_schemas& schemas) {
  std::set<std::uint64_t> seen;
  for (const auto* const all : {&kind.messages, &kind.queries, &kind.signals, &kind.updates}) {
    for (const auto& [name, message] : *all) {
      const bool may_be_unnamed = all != &kind.messages || (!kind.is_workflow && !kind.is_activity);
      const std::string own = schemas.structs().at(message.id).getShortDisplayName().cStr();
      const bool is_taken = kind.messages.contains(own) || kind.queries.contains(own) ||
                            kind.signals.contains(own) || kind.updates.contains(own);
      if (!seen.insert(message.id).second ||
          (name != own && !(name.starts_with("0x") && may_be_unnamed && is_taken)))
        return refused("the struct " + in_quotes(own) + " must be listed once, under its name");
    }
  }
  for (const auto& [earlier, id] : kind.types.aliases) {
    // The replies of TypeScript and Python have this type.
    if (earlier == "posthorn.result" && !kind.is_workflow && !kind.is_activity) continue;
    if (earlier.starts_with("posthorn.")) return reserved_for_node("an alias", shortened(earlier));
  }
  return {};
}

result<void> check_kind_structs(const kind_manifest& kind, const service_schemas* schemas) {
  for (const auto id : needed_structs(kind)) {
    if (!kind.is_capnp && id != 0) return refused("only the format 'capnp' has 'id' and 'replyId'");
    if (!kind.is_capnp) continue;
    if (id == 0) return refused("it lacks its 'state', or the 'id' or 'replyId' of a message");
    if (schemas == nullptr || !schemas->structs().contains(id))
      return refused("the manifest has no schema of the struct " + schema_id_text(id));
  }
  return kind.is_capnp && schemas != nullptr ? check_struct_names(kind, *schemas) : result<void>{};
}

// Estimates the memory of a struct's JSON Schema, in which each field repeats the values of its enum. Stops beyond `limit`.
void add_json_schema_size(capnp::StructSchema of, std::size_t limit, std::size_t& sum) {
  constexpr std::size_t per_field = 256, per_value = 24;
  for (const auto field : of.getFields()) {
    if ((sum += per_field) > limit) return;
    auto type = field.getType();
    if (field.getProto().isGroup()) add_json_schema_size(type.asStruct(), limit, sum);
    for (; type.isList(); sum += per_field) type = type.asList().getElementType();
    if (!type.isEnum()) continue;
    for (const auto value : type.asEnum().getEnumerants())
      sum += per_value + value.getProto().getName().size();
  }
}

// The OpenAPI document may repeat all structs for each kind.
result<void> check_openapi_size(const service_manifest& manifest) {
  if (!manifest.schemas.loaded) return {};
  const auto limit = (std::size_t{128} << 20U) / manifest.kinds.size();
  std::size_t sum = 0;
  for (const auto& [id, schema] : manifest.schemas.loaded->structs())
    add_json_schema_size(schema, limit, sum);
  if (sum <= limit) return {};
  return refused(
      "the OpenAPI document of these kinds could exceed 128 MiB: use smaller enums, or split the service");
}

result<void> check_kind_manifest(const kind_manifest& kind, const service_schemas* schemas) {
  const auto& name = kind.name;
  if (auto checked = check_manifest_name("a kind", name, kind_names); !checked) return checked;
  if (has_node_prefix(name) || name == "reminders" || name == "clients" || name == "routers")
    return reserved_for_node("a kind", name);
  const auto invalid = "the kind " + in_quotes(name) + " is invalid: ";
  for (const auto check : {check_parts_apply, check_handler_names, check_entry_names, check_kind_options,
                           check_kind_subscriptions}) {
    if (const auto checked = check(kind); !checked) return with_context(invalid, checked.error());
  }
  const auto checked = check_kind_structs(kind, schemas);
  return checked ? checked : with_context(invalid, checked.error());
}

}  // namespace

const char* kind_manifest::type_name() const noexcept {
  return is_activity ? "activity" : is_workflow ? "workflow" : "actor";
}

kind_manifest kind_manifest::defaults() const {
  kind_manifest out{
      .name = name, .is_workflow = is_workflow, .is_activity = is_activity, .is_capnp = is_capnp};
  if (is_activity) out.timeout = 0;
  return out;
}

bool shared_schemas::operator==(const shared_schemas& other) const {
  return loaded == other.loaded ||
         (loaded && other.loaded && loaded->description() == other.loaded->description());
}

result<void> check_manifest(const service_manifest& manifest) {
  if (auto checked = check_manifest_name("a service", manifest.service, kind_names); !checked) return checked;
  if (has_node_prefix(manifest.service)) return reserved_for_node("a service", manifest.service);
  if (auto checked = check_manifest_name("a release", manifest.release, release_names); !checked)
    return checked;
  if (manifest.kinds.empty() || manifest.kinds.size() > stored_service::kinds_max)
    return refused("a service must have 1 to " + std::to_string(stored_service::kinds_max) + " kinds");
  for (const auto& kind : manifest.kinds) {
    if (auto checked = check_kind_manifest(kind, manifest.schemas.loaded.get()); !checked) return checked;
    if (manifest.find_kind(kind.name) != &kind)
      return refused("the kind " + in_quotes(kind.name) + " is listed twice");
    if (auto checked = check_shard_rule(kind.name, manifest.shard_rule_of(kind)); !checked) return checked;
  }
  return check_openapi_size(manifest);
}

const kind_manifest* service_manifest::find_kind(std::string_view name) const {
  const auto found =
      std::find_if(kinds.begin(), kinds.end(), [name](const auto& one) { return one.name == name; });
  return found == kinds.end() ? nullptr : &*found;
}

shard_rule service_manifest::shard_rule_of(const kind_manifest& kind) const {
  if (kind.is_activity) return {service, shards, replicas, {shard_key::part::position}};
  return {service, shards, replicas,
          kind.shard_by.empty() ? shard_key{}
                                : shard_key{shard_key::part::before_separator, kind.shard_by.front()}};
}

const service_manifest* stored_service::find_release(std::string_view which) const {
  for (const auto& one : releases) {
    if (one.manifest->release == which) return one.manifest.get();
  }
  return nullptr;
}

const service_manifest* stored_service::release_with(std::string_view kind) const {
  if (const auto* const own = find_release(current); own != nullptr && own->find_kind(kind) != nullptr)
    return own;
  for (auto one = releases.rbegin(); one != releases.rend(); ++one) {
    if (one->manifest->find_kind(kind) != nullptr) return one->manifest.get();
  }
  return nullptr;
}

std::set<std::string> stored_service::kinds() const {
  std::set<std::string> out;
  for (const auto& one : releases) {
    for (const auto& kind : one.manifest->kinds) out.insert(kind.name);
  }
  return out;
}

}  // namespace posthorn
