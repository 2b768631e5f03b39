#include "access/service_json.hpp"

#include "access/definitions/definitions_entry.hpp"
#include "base/closest_word.hpp"
#include "base/json_parse.hpp"
#include "base/json_text.hpp"
#include "base/readable_text.hpp"

#include <algorithm>
#include <stdexcept>

namespace posthorn {
namespace {

namespace json = boost::json;

// Every deploy writes all manifests of a service in one metadata entry.
constexpr std::size_t manifest_size_max = std::size_t{512} << 10U, manifest_depth_max = 48;
constexpr std::int64_t option_day = 86'400'000, option_century = 36'500 * option_day;

struct number_option {
  const char* name;
  std::int64_t kind_manifest::*field;
  std::int64_t min, max;
};
constexpr number_option number_options[] = {{"timeout", &kind_manifest::timeout, 1, 365 * option_day},
                                            {"attempts", &kind_manifest::attempts, 1, UINT16_MAX},
                                            {"retryMin", &kind_manifest::retry_min, 1, 365 * option_day},
                                            {"retryMax", &kind_manifest::retry_max, 1, 365 * option_day},
                                            {"idleAfter", &kind_manifest::idle_after, 0, option_century},
                                            {"forgetAfter", &kind_manifest::forget_after, 0, option_century},
                                            {"retention", &kind_manifest::retention, 0, option_century},
                                            {"stashMax", &kind_manifest::stash_max, 0, 1'000'000},
                                            {"maxLength", &kind_manifest::max_length, 0, INT32_MAX}};

// It never leaves this file.
class invalid_manifest : public std::runtime_error {
public:
  using std::runtime_error::runtime_error;
};

// Gives checked access to the fields of one object. A field that is null counts as missing.
class manifest_part {
public:
  manifest_part(const json::value& value, std::string place)
      : fields_{value.if_object()}, place_{std::move(place)} {
    if (fields_ == nullptr) throw invalid_manifest{place_ + " must be a JSON object"};
  }

  [[nodiscard]] const json::object& all() const { return *fields_; }
  [[nodiscard]] const std::string& place() const { return place_; }
  [[nodiscard]] bool has(const char* name) const {
    const auto* const found = fields_->if_contains(name);
    return found != nullptr && !found->is_null();
  }
  [[nodiscard]] const json::value& at(const char* name) const {
    if (!has(name)) fail(name, "is missing");
    return fields_->at(name);
  }
  [[nodiscard]] std::string text(const char* name) const {
    if (!at(name).is_string()) fail(name, "must be a string");
    return std::string{std::string_view{at(name).get_string()}};
  }
  [[nodiscard]] std::string text_or_empty(const char* name) const { return has(name) ? text(name) : ""; }
  [[nodiscard]] bool flag(const char* name) const {
    if (has(name) && !at(name).is_bool()) fail(name, "must be true or false");
    return has(name) && at(name).get_bool();
  }
  // Leaves `to` as it is if the field is missing.
  template <class Number>
  void read_number(const char* name, Number& to, std::int64_t min, std::int64_t max) const {
    if (!has(name)) return;
    const auto* const number = at(name).if_int64();
    if (number == nullptr || *number < min || *number > max)
      fail(name, "must be a whole number from " + std::to_string(min) + " to " + std::to_string(max));
    to = static_cast<Number>(*number);
  }
  // A missing array or object counts as empty.
  [[nodiscard]] const json::array& array(const char* name) const {
    static const json::array none;
    if (has(name) && !at(name).is_array()) fail(name, "must be an array");
    return has(name) ? at(name).get_array() : none;
  }
  [[nodiscard]] manifest_part object(const char* name) const {
    static const json::value none(json::object_kind);
    return {has(name) ? at(name) : none, std::string{"the "} + name + " of " + place_};
  }
  [[noreturn]] void fail(std::string_view name, const std::string& what) const {
    throw invalid_manifest{in_quotes(shortened(name)) + " in " + place_ + ' ' + what};
  }

private:
  const json::object* fields_;
  std::string place_;
};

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
    out[std::string{one.key()}] = {read_json_schema(message, "schema"), read_json_schema(message, "reply")};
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

void read_kind_options(const manifest_part& from, kind_manifest& to) {
  std::vector<std::string> known{"strictOrder", "shardBy", "changes", "deadLetterExchange", "reuse"};
  if (from.has("reuse")) {
    const auto policy = parse_id_reuse(from.text("reuse"));
    if (!policy) from.fail("reuse", "must be 'join', 'refuse' or 'new'");
    to.reuse = *policy;
  }
  to.is_strictly_ordered = from.flag("strictOrder");
  to.shard_by = from.text_or_empty("shardBy");
  to.changes = from.text_or_empty("changes");
  if (from.has("deadLetterExchange")) to.dead_letter_exchange = from.text("deadLetterExchange");
  for (const auto& option : number_options) {
    from.read_number(option.name, to.*option.field, option.min, option.max);
    known.emplace_back(option.name);
  }
  for (const auto& one : from.all()) {
    const auto name = shortened(one.key());
    if (std::find(known.begin(), known.end(), name) != known.end()) continue;
    const auto meant = closest_word(name, known);
    from.fail(name, meant.empty() ? "is unknown: remove it, or upgrade the node"
                                  : "is unknown: did you mean " + in_quotes(meant) + '?');
  }
}

kind_manifest read_kind_manifest(const json::value& value) {
  kind_manifest out{.name = manifest_part{value, "a kind"}.text("name")};
  const manifest_part from{value, "the kind " + in_quotes(shortened(out.name))};
  out.is_workflow = from.text("type") == "workflow";
  if (!out.is_workflow && from.text("type") != "actor") from.fail("type", "must be 'actor' or 'workflow'");
  if (from.has("format") && from.text("format") != "json") from.fail("format", "must be 'json'");
  from.read_number("version", out.version, 0, UINT32_MAX);
  out.messages = read_message_map(from.object("messages"));
  out.queries = read_message_map(from.object("queries"));
  out.signals = read_message_map(from.object("signals"));
  out.updates = read_message_map(from.object("updates"));
  out.indexes = read_name_set(from, "indexes");
  out.maps = read_name_set(from, "maps");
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
  }
  return out;
}

json::object kind_options_as_json(const kind_manifest& kind) {
  const kind_manifest defaults;
  json::object out;
  for (const auto& option : number_options) {
    if (kind.*option.field != defaults.*option.field) out[option.name] = kind.*option.field;
  }
  if (kind.is_strictly_ordered) out["strictOrder"] = true;
  put_unless_empty(out, "shardBy", kind.shard_by);
  put_unless_empty(out, "changes", kind.changes);
  if (kind.dead_letter_exchange) out["deadLetterExchange"] = json_of_text(*kind.dead_letter_exchange);
  if (kind.reuse != defaults.reuse) out["reuse"] = json_of_text(to_string(kind.reuse));
  return out;
}

json::object kind_manifest_as_json(const kind_manifest& kind) {
  json::object out{{"name", json_of_text(kind.name)}, {"type", kind.is_workflow ? "workflow" : "actor"}};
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
  return out;
}

result<service_manifest> parse_manifest(std::string_view text) {
  if (auto checked = check_manifest_extent(text); !checked) return checked.error();
  return read_manifest(parse_json(text).value);
}

std::string manifest_text(const service_manifest& manifest) { return json_text(manifest_as_json(manifest)); }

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
