#include "access/service_json.hpp"

#include "access/definitions/definitions_entry.hpp"
#include "access/manifest_part.hpp"
#include "access/service_schemas.hpp"
#include "base/closest_word.hpp"
#include "base/json_parse.hpp"
#include "base/json_text.hpp"
#include "base/readable_text.hpp"

#include <algorithm>

namespace posthorn {
namespace {

namespace json = boost::json;

// Every deploy writes all manifests of a service in one metadata entry.
constexpr std::size_t manifest_size_max = std::size_t{512} << 10U, manifest_depth_max = 48;
constexpr std::int64_t option_day = 86'400'000, option_century = 36'525 * option_day;

// The kinds on which an option has an effect, as bits.
constexpr unsigned of_json_actor = 1, of_json_workflow = 2, of_json_activity = 4, of_capnp_actor = 8,
                   of_capnp_workflow = 16, of_capnp_activity = 32;
constexpr unsigned of_json = of_json_actor | of_json_workflow | of_json_activity,
                   of_capnp = of_capnp_actor | of_capnp_workflow | of_capnp_activity,
                   of_any_kind = of_json | of_capnp, of_activity = of_json_activity | of_capnp_activity,
                   of_stateful = of_any_kind & ~of_activity;

bool is_option_of(const kind_manifest& kind, unsigned kinds) {
  const auto type = kind.is_activity   ? of_activity
                    : kind.is_workflow ? of_json_workflow | of_capnp_workflow
                                       : of_json_actor | of_capnp_actor;
  return (kinds & type & (kind.is_capnp ? of_capnp : of_json)) != 0;
}

struct number_option {
  const char* name;
  unsigned kinds;
  std::int64_t kind_manifest::*field;
  std::int64_t min, max;
};
constexpr number_option number_options[] = {
    {"timeout", of_stateful, &kind_manifest::timeout, 1, 365 * option_day},
    {"timeout", of_activity, &kind_manifest::timeout, 0, option_century},
    {"attempts", of_json, &kind_manifest::attempts, 1, UINT16_MAX},
    {"attempts", of_capnp, &kind_manifest::attempts, 1, std::int64_t{UINT32_MAX} + 1},
    {"retryMin", of_any_kind, &kind_manifest::retry_min, 1, 365 * option_day},
    {"retryMax", of_any_kind, &kind_manifest::retry_max, 1, 365 * option_day},
    {"idleAfter", of_stateful, &kind_manifest::idle_after, 0, option_century},
    {"forgetAfter", of_stateful, &kind_manifest::forget_after, 0, option_century},
    {"retention", of_stateful, &kind_manifest::retention, 0, option_century},
    {"keyRetention", of_stateful, &kind_manifest::key_retention, 1000, option_century},
    {"stashMax", of_stateful, &kind_manifest::stash_max, 0, 1'000'000},
    {"maxLength", of_stateful, &kind_manifest::max_length, 0, INT32_MAX},
    {"heartbeatTimeout", of_activity, &kind_manifest::heartbeat_timeout, 0, option_century},
    {"concurrency", of_activity, &kind_manifest::concurrency, 0, 10'000},
    {"timeLimit", of_activity, &kind_manifest::time_limit, 0, option_century},
    {"retryJitter", of_capnp, &kind_manifest::retry_jitter_percent, 0, 100},
    {"snapshotEvery", of_capnp_actor, &kind_manifest::snapshot_every, 0, UINT32_MAX},
    {"messageTtl", of_capnp_actor, &kind_manifest::message_ttl, 0, option_century}};

struct flag_option {
  const char* name;
  unsigned kinds;
  bool kind_manifest::*field;
};
constexpr flag_option flag_options[] = {
    {"strictOrder", of_stateful, &kind_manifest::is_strictly_ordered},
    {"keepEvents", of_capnp_actor, &kind_manifest::keeps_events},
    {"changesTombstones", of_json_actor | of_capnp_actor, &kind_manifest::has_tombstones},
    {"changesAsJson", of_capnp_actor, &kind_manifest::has_json_changes},
    {"handlesUntyped", of_capnp_actor, &kind_manifest::handles_untyped},
    {"handlesErrors", of_capnp_actor, &kind_manifest::handles_errors},
    {"dropHandledFailures", of_capnp, &kind_manifest::drops_handled_failures},
    {"workerQueue", of_capnp_activity, &kind_manifest::has_worker_queue}};

std::uint64_t read_schema_id(const manifest_part& from, const char* field, const json::value& value) {
  const auto id = value.is_string() ? parse_schema_id(value.get_string()) : std::nullopt;
  if (!id) from.fail(field, "needs an id of Cap'n Proto, such as '0x8034662629ab5928'");
  return *id;
}

// Returns 0 if the field is missing.
std::uint64_t read_schema_id(const manifest_part& from, const char* field) {
  return from.has(field) ? read_schema_id(from, field, from.at(field)) : 0;
}

capnp_types read_capnp_types(const manifest_part& kind) {
  capnp_types out{read_schema_id(kind, "state")};
  for (const auto& id : kind.array("stateAliases"))
    out.state_aliases.insert(read_schema_id(kind, "stateAliases", id));
  for (const auto& id : kind.array("events")) out.events.insert(read_schema_id(kind, "events", id));
  const auto aliases = kind.object("aliases");
  for (const auto& one : aliases.all())
    out.aliases[std::string{one.key()}] = read_schema_id(kind, "aliases", one.value());
  return out;
}

std::string read_json_schema(const manifest_part& message, const char* name) {
  if (!message.has(name)) return {};
  const auto& schema = message.at(name);
  if (!schema.is_object() && !schema.is_bool()) message.fail(name, "must be a JSON Schema");
  return json_text(schema);
}

kind_manifest::message_map read_message_map(const manifest_part& from) {
  kind_manifest::message_map out;
  for (const auto& one : from.all()) {
    const manifest_part message{one.value(), in_quotes(shortened(one.key())) + " in " + from.place()};
    out[std::string{one.key()}] = {read_json_schema(message, "schema"), read_json_schema(message, "reply"),
                                   read_schema_id(message, "id"), read_schema_id(message, "replyId")};
  }
  return out;
}

std::set<std::string, std::less<>> read_name_set(const manifest_part& kind, const char* field) {
  std::set<std::string, std::less<>> out;
  for (const auto& one : kind.array(field)) {
    if (!one.is_string()) kind.fail(field, "must contain only strings");
    out.emplace(std::string_view{one.get_string()});
  }
  return out;
}

void refuse_other_options(const manifest_part& from, const std::vector<std::string>& known) {
  for (const auto& one : from.all()) {
    const auto name = shortened(one.key());
    if (std::find(known.begin(), known.end(), name) != known.end()) continue;
    const auto is_named = [&name](const auto& option) { return name == option.name; };
    if (std::ranges::any_of(number_options, is_named) || std::ranges::any_of(flag_options, is_named))
      from.fail(name, "does not apply to a kind of this type and format: remove it");
    const auto meant = closest_word(name, known);
    from.fail(name, meant.empty() ? "is unknown: remove it, or upgrade the node"
                                  : "is unknown: did you mean " + in_quotes(meant) + '?');
  }
}

void read_kind_options(const manifest_part& from, kind_manifest& to) {
  std::vector<std::string> known{"shardBy",       "changes", "deadLetterExchange",
                                 "deadLetterKey", "reuse",   "tokenIssuers"};
  const auto applies = [&](const auto& option) {
    const bool is_own = is_option_of(to, option.kinds);
    if (is_own) known.emplace_back(option.name);
    return is_own;
  };
  if (from.has("reuse")) {
    const auto policy = parse_id_reuse(from.text("reuse"));
    if (!policy) from.fail("reuse", "must be 'join', 'refuse' or 'new'");
    to.reuse = *policy;
  }
  to.shard_by = from.text_or_empty("shardBy");
  to.changes = from.text_or_empty("changes");
  if (from.has("deadLetterExchange")) to.dead_letter_exchange = from.text("deadLetterExchange");
  if (from.has("deadLetterKey")) to.dead_letter_key = from.text("deadLetterKey");
  if (from.has("tokenIssuers")) to.token_issuers = read_name_set(from, "tokenIssuers");
  for (const auto& option : number_options) {
    if (applies(option)) from.read_number(option.name, to.*option.field, option.min, option.max);
  }
  for (const auto& option : flag_options) {
    if (applies(option)) to.*option.field = from.flag(option.name);
  }
  refuse_other_options(from, known);
}

kind_manifest read_kind_manifest(const json::value& value) {
  kind_manifest out{.name = manifest_part{value, "a kind"}.text("name")};
  const manifest_part from{value, "the kind " + in_quotes(shortened(out.name))};
  out.is_workflow = from.text("type") == "workflow";
  out.is_activity = from.text("type") == "activity";
  if (from.text("type") != out.type_name()) from.fail("type", "must be 'actor', 'workflow' or 'activity'");
  out.is_capnp = from.text_or_empty("format") == "capnp";
  if (!out.is_capnp && from.has("format") && from.text("format") != "json")
    from.fail("format", "must be 'json' or 'capnp'");
  out = out.defaults();
  if (out.is_capnp) out.types = read_capnp_types(from);
  from.read_number("version", out.version, 0, UINT32_MAX);
  out.messages = read_message_map(from.object("messages"));
  out.queries = read_message_map(from.object("queries"));
  out.signals = read_message_map(from.object("signals"));
  out.updates = read_message_map(from.object("updates"));
  out.indexes = read_name_set(from, "indexes");
  out.maps = read_name_set(from, "maps");
  const auto outputs = from.object("outputs");
  for (const auto& one : outputs.all()) {
    const manifest_part output{one.value(),
                               "the output " + in_quotes(shortened(one.key())) + " of " + from.place()};
    auto& rule = out.outputs[std::string{one.key()}];
    output.read_number("keep", rule.keep, 0, INT64_MAX);
    output.read_number("sizeMax", rule.size_max, 0, INT64_MAX);
    rule.schema = read_json_schema(output, "schema");
  }
  for (const auto& one : from.array("subscriptions")) {
    const manifest_part source{one, "a subscription of " + from.place()};
    out.subscriptions.push_back({source.text_or_empty("exchange"), source.text_or_empty("pattern"),
                                 source.text_or_empty("topic"), source.text("message")});
  }
  read_kind_options(from.object("options"), out);
  return out;
}

result<void> check_manifest_extent(std::string_view text) {
  if (text.size() > manifest_size_max) {
    return refused("the manifest has " + std::to_string(text.size()) + " bytes, and the limit is " +
                   std::to_string(manifest_size_max) + ": use smaller schemas, or split the service");
  }
  if (is_valid_json(text, manifest_depth_max)) return {};
  return refused("the manifest must be JSON of at most " + std::to_string(manifest_depth_max) + " levels");
}

void put_unless_empty(json::object& to, const char* name, const std::string& text) {
  if (!text.empty()) to[name] = json_of_text(text);
}

json::object message_map_as_json(const kind_manifest::message_map& all) {
  json::object out;
  for (const auto& [name, message] : all) {
    auto& one = out[name].emplace_object();
    if (!message.schema.empty()) one["schema"] = parse_json(message.schema).value;
    if (!message.reply.empty()) one["reply"] = parse_json(message.reply).value;
    if (message.id != 0) one["id"] = schema_id_text(message.id);
    if (message.reply_id != 0) one["replyId"] = schema_id_text(message.reply_id);
  }
  return out;
}

json::object kind_options_as_json(const kind_manifest& kind) {
  const auto defaults = kind.defaults();
  json::object out;
  for (const auto& option : number_options) {
    if (kind.*option.field != defaults.*option.field) out[option.name] = kind.*option.field;
  }
  for (const auto& option : flag_options) {
    if (kind.*option.field) out[option.name] = true;
  }
  put_unless_empty(out, "shardBy", kind.shard_by);
  put_unless_empty(out, "changes", kind.changes);
  if (kind.dead_letter_exchange) out["deadLetterExchange"] = json_of_text(*kind.dead_letter_exchange);
  if (kind.dead_letter_key) out["deadLetterKey"] = json_of_text(*kind.dead_letter_key);
  if (kind.reuse != defaults.reuse) out["reuse"] = json_of_text(to_string(kind.reuse));
  if (kind.token_issuers) {
    auto& names = out["tokenIssuers"].emplace_array();
    for (const auto& name : *kind.token_issuers) names.emplace_back(json_of_text(name));
  }
  return out;
}

// The depth of a manifest has a limit.
void erase_defaults(json::value& schema) {  // NOLINT(misc-no-recursion)
  if (auto* const members = schema.if_object()) {
    members->erase("default");
    for (auto& member : *members) erase_defaults(member.value());
  } else if (auto* const items = schema.if_array()) {
    for (auto& item : *items) erase_defaults(item);
  }
}

json::object without_schema_defaults(const service_manifest& manifest) {
  auto out = manifest_as_json(manifest);
  for (auto& kind : out["kinds"].as_array()) {
    for (const char* const group : {"messages", "queries", "signals", "updates", "outputs"}) {
      auto* const all = kind.as_object().if_contains(group);
      if (all == nullptr) continue;
      for (auto& message : all->as_object()) erase_defaults(message.value());
    }
  }
  return out;
}

void put_capnp_types(json::object& to, const capnp_types& types) {
  to["format"] = "capnp";
  if (types.state != 0) to["state"] = schema_id_text(types.state);
  for (const auto* const ids : {&types.state_aliases, &types.events}) {
    if (ids->empty()) continue;
    auto& list = to[ids == &types.events ? "events" : "stateAliases"].emplace_array();
    for (const auto id : *ids) list.emplace_back(schema_id_text(id));
  }
  if (types.aliases.empty()) return;
  auto& aliases = to["aliases"].emplace_object();
  for (const auto& [earlier, id] : types.aliases) aliases[earlier] = schema_id_text(id);
}

json::object kind_manifest_as_json(const kind_manifest& kind) {
  json::object out{{"name", json_of_text(kind.name)}, {"type", kind.type_name()}};
  if (kind.is_capnp) put_capnp_types(out, kind.types);
  if (kind.version != 0) out["version"] = std::int64_t{kind.version};
  out["messages"] = message_map_as_json(kind.messages);
  if (!kind.queries.empty()) out["queries"] = message_map_as_json(kind.queries);
  if (!kind.signals.empty()) out["signals"] = message_map_as_json(kind.signals);
  if (!kind.updates.empty()) out["updates"] = message_map_as_json(kind.updates);
  const auto append = [&out](const char* field, json::value element) {
    out.emplace(field, json::array{}).first->value().get_array().push_back(std::move(element));
  };
  for (const auto& name : kind.indexes) append("indexes", json_of_text(name));
  for (const auto& name : kind.maps) append("maps", json_of_text(name));
  for (const auto& [name, rule] : kind.outputs) {
    auto& one = out.emplace("outputs", json::object{}).first->value().get_object()[name].emplace_object();
    if (rule.keep != 0) one["keep"] = rule.keep;
    if (rule.size_max != output_rule{}.size_max) one["sizeMax"] = rule.size_max;
    if (!rule.schema.empty()) one["schema"] = parse_json(rule.schema).value;
  }
  for (const auto& source : kind.subscriptions) {
    json::object one;
    put_unless_empty(one, "exchange", source.exchange);
    put_unless_empty(one, "pattern", source.pattern);
    put_unless_empty(one, "topic", source.topic);
    put_unless_empty(one, "message", source.message);
    append("subscriptions", std::move(one));
  }
  if (auto options = kind_options_as_json(kind); !options.empty()) out["options"] = std::move(options);
  return out;
}

}  // namespace

result<service_manifest> read_manifest(const json::value& from) try {
  const manifest_part whole{from, "the manifest"};
  service_manifest out{.service = whole.text("service"), .release = whole.text("release")};
  whole.read_number("shards", out.shards, 1, shard_rule::count_max);
  whole.read_number("replicas", out.replicas, 3, 7);
  for (const auto& kind : whole.array("kinds")) out.kinds.push_back(read_kind_manifest(kind));
  std::sort(out.kinds.begin(), out.kinds.end(), [](const auto& a, const auto& b) { return a.name < b.name; });
  if (whole.has("schemas")) {
    // A definitions file may be much larger than a manifest.
    if (auto checked = check_manifest_extent(json_text(whole.at("schemas"))); !checked)
      return checked.error();
    auto loaded = service_schemas::load(whole.at("schemas"));
    if (!loaded) return loaded.error();
    out.schemas.loaded = std::move(*loaded);
  }
  if (auto checked = check_manifest(out); !checked) return checked.error();
  // The stored form must be readable again.
  if (auto checked = check_manifest_extent(manifest_text(out)); !checked) return checked.error();
  return out;
} catch (const invalid_manifest& why) {
  return refused(why.what());
}

json::object manifest_as_json(const service_manifest& manifest) {
  json::object out{{"service", json_of_text(manifest.service)},
                   {"release", json_of_text(manifest.release)},
                   {"shards", std::int64_t{manifest.shards}},
                   {"replicas", std::int64_t{manifest.replicas}}};
  auto& kinds = out["kinds"].emplace_array();
  for (const auto& kind : manifest.kinds) kinds.emplace_back(kind_manifest_as_json(kind));
  if (const auto& schemas = manifest.schemas.loaded)
    out["schemas"] = parse_json(schemas->description()).value;
  return out;
}

result<service_manifest> parse_manifest(std::string_view text) {
  if (auto checked = check_manifest_extent(text); !checked) return checked.error();
  return read_manifest(parse_json(text).value);
}

std::string manifest_text(const service_manifest& manifest) { return json_text(manifest_as_json(manifest)); }

bool is_same_release(const service_manifest& a, const service_manifest& b) {
  return a == b || without_schema_defaults(a) == without_schema_defaults(b);
}

result<stored_service> read_service(const json::value& from) try {
  const manifest_part whole{from, "the service"};
  stored_service out{whole.text("name"), whole.text("current"), {}, whole.text_or_empty("fell_back_from")};
  if (whole.array("releases").size() > stored_service::releases_max) whole.fail("releases", "is too long");
  for (const auto& one : whole.array("releases")) {
    const manifest_part release{one, "a release"};
    auto manifest = read_manifest(release.at("manifest"));
    if (!manifest) return manifest.error();
    if (manifest->service != out.name) release.fail("manifest", "belongs to another service");
    if (out.find_release(manifest->release) != nullptr) whole.fail(manifest->release, "is listed twice");
    out.releases.push_back({std::make_shared<const service_manifest>(std::move(*manifest))});
    release.read_number("registered_at", out.releases.back().registered_at, INT64_MIN, INT64_MAX);
  }
  if (out.find_release(out.current) == nullptr) whole.fail("current", "must name one of its releases");
  return out;
} catch (const invalid_manifest& why) {
  return refused(why.what());
}

json::object service_as_json(const stored_service& service) {
  json::object out{{"name", json_of_text(service.name)}, {"current", json_of_text(service.current)}};
  put_unless_empty(out, "fell_back_from", service.fell_back_from);
  auto& releases = out["releases"].emplace_array();
  for (const auto& one : service.releases) {
    releases.emplace_back(
        json::object{{"registered_at", one.registered_at}, {"manifest", manifest_as_json(*one.manifest)}});
  }
  return out;
}

}  // namespace posthorn
