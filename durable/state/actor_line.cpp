// Reads the line of an actor. actor_export.cpp writes it.
#include "durable/state/actor_line.hpp"

#include "access/service_schemas.hpp"
#include "base/base64.hpp"
#include "base/json_members.hpp"
#include "base/json_parse.hpp"
#include "base/json_text.hpp"
#include "base/readable_text.hpp"
#include "base/type_trailer.hpp"
#include "base/url.hpp"
#include "durable/encoding/message_tree.hpp"

#include <algorithm>
#include <map>
#include <stdexcept>

namespace posthorn {

namespace {

constexpr std::size_t line_depth_max = json_nesting_max + 4;

struct invalid_line : std::runtime_error {
  using std::runtime_error::runtime_error;
};

std::string quoted_part(std::string_view name) { return in_quotes(cut_between_characters(name, 64)); }

// The members of an object, as texts. All functions throw `invalid_line`.
class line_object {
public:
  line_object(std::string_view json, std::string what) : what_{std::move(what)} {
    const auto members = json_members(json, line_depth_max, SIZE_MAX);
    if (!members) throw invalid_line{what_ + " must be a JSON object"};
    for (const auto& [name, text] : *members) {
      std::string key{parse_json('"' + std::string{name} + '"').value.as_string()};
      if (!members_.emplace(key, text).second)
        throw invalid_line{what_ + " has " + quoted_part(key) + " twice"};
    }
  }
  line_object(std::string_view json, std::string what, std::initializer_list<std::string_view> known)
      : line_object{json, std::move(what)} {
    for (const auto& [name, text] : members_) {
      if (std::ranges::count(known, name) == 0)
        throw invalid_line{what_ + " has the unknown field " + quoted_part(name)};
    }
  }

  [[nodiscard]] const auto& all() const { return members_; }
  [[nodiscard]] bool has(std::string_view name) const { return members_.contains(name); }
  [[nodiscard]] std::string_view json(std::string_view name) const {
    if (!has(name)) throw invalid_line{what_ + " lacks " + quoted_part(name)};
    return members_.find(name)->second;
  }
  [[nodiscard]] std::string text(std::string_view name) const {
    const auto value = parse_json(json(name)).value;
    if (!value.is_string()) fail(name, "must be a string");
    return std::string{value.get_string()};
  }
  [[nodiscard]] std::string bytes(std::string_view name) const {
    auto decoded = octets_of_base64(text(name));
    if (!decoded) fail(name, "must be Base64");
    return std::move(*decoded);
  }
  [[nodiscard]] std::int64_t number(std::string_view name) const {
    const auto value = parse_json(json(name)).value;
    if (!value.is_int64() || value.get_int64() < 0) fail(name, "must be an integer from 0");
    return value.get_int64();
  }
  [[nodiscard]] std::vector<std::string_view> array(std::string_view name) const {
    auto elements = json_elements(json(name), line_depth_max);
    if (!elements) fail(name, "must be an array");
    return std::move(*elements);
  }
  // Returns an empty string if the field is missing or null.
  [[nodiscard]] std::string type_trailer(std::string_view name) const {
    // The trailer has eight times this size, and must fit into a body beside its value.
    constexpr std::size_t types_size_max = std::size_t{1} << 20U;
    if (!has(name) || json(name) == "null") return {};
    const auto types = json(name);
    if (!types.starts_with('{') || types.size() > types_size_max ||
        !is_valid_json(types, type_trailer_depth_max))
      fail(name, "must be null, or an object of at most 1 MiB and 500 levels");
    return type_trailer_of(types);
  }
  void forbid_both(std::string_view a, std::string_view b) const {
    if (has(a) && has(b)) fail(a, "excludes " + quoted_part(b));
  }
  [[noreturn]] void fail(std::string_view name, const std::string& why) const {
    throw invalid_line{quoted_part(name) + " of " + what_ + ' ' + why};
  }

private:
  std::string what_;
  std::map<std::string, std::string_view, std::less<>> members_;
};

actor_line::message message_in_line(const line_object& from) {
  from.forbid_both("body", "bytes");
  from.forbid_both("types", "bytes");
  if (from.has("bytes")) return {from.text("type"), from.bytes("bytes"), body_format::capnp};
  return {from.text("type"),
          std::string{from.has("body") ? from.json("body") : "{}"} + from.type_trailer("types")};
}

actor_line::reminder reminder_in_line(std::string_view json) {
  const line_object from{
      json, "a reminder", {"name", "type", "body", "types", "bytes", "at", "every", "cron"}};
  from.forbid_both("cron", "every");
  from.forbid_both("cron", "at");
  actor_line::reminder out{from.text("name"), message_in_line(from)};
  if (from.has("cron")) out.cron = from.text("cron");
  if (out.cron.empty()) out.at = from.number("at");
  if (from.has("every")) out.every = from.number("every");
  return out;
}

std::vector<actor_line::map_entry> maps_in_line(const line_object& maps, const line_object& types,
                                                body_format format) {
  const auto decoded = [format](const std::string& name) {
    auto out = format == body_format::json ? std::optional{name} : percent_decode(name);
    if (!out) throw invalid_line{quoted_part(name) + " in 'mapBytes' is not percent-encoded"};
    return std::move(*out);
  };
  std::vector<actor_line::map_entry> out;
  for (const auto& [name, json] : maps.all()) {
    const line_object entries{json, "the map " + quoted_part(name)};
    const line_object own_types{types.has(name) ? types.json(name) : "{}",
                                quoted_part(name) + " in 'mapTypes'"};
    for (const auto& [key, value] : entries.all())
      out.push_back({decoded(name), decoded(key),
                     format == body_format::json ? std::string{value} + own_types.type_trailer(key)
                                                 : entries.bytes(key)});
  }
  return out;
}

void read_state_of_line(const line_object& from, actor_line& to) {
  from.forbid_both("state", "stateBytes");
  from.forbid_both("state", "stateType");
  from.forbid_both("types", "stateBytes");
  if (from.has("version")) to.version = static_cast<std::uint64_t>(from.number("version"));
  if (!from.has("stateBytes")) {
    to.state = std::string{from.json("state")} + from.type_trailer("types");
    to.keeps_types = from.has("ifTag") && !from.has("types");
    return;
  }
  to.state = from.bytes("stateBytes");
  const auto type = from.text("stateType");
  to.state_type = type == "0x0000000000000000" ? std::optional<std::uint64_t>{0} : parse_schema_id(type);
  if (!to.state_type) from.fail("stateType", "must be 0x and 16 hexadecimal digits");
}

}  // namespace

result<actor_line> actor_line::read(std::string_view text) try {
  if (text.size() > size_max)
    return refused("the line has " + std::to_string(text.size()) + " bytes, and the limit is 3 MiB");
  if (!is_valid_json(text, line_depth_max)) {
    const auto parsed = json_value(text);
    auto why = parsed ? "it has too many levels" : parsed.error().text;
    if (constexpr std::string_view first = "line 1, "; why.starts_with(first)) why.erase(0, first.size());
    return refused("the line is not JSON: " + why);
  }
  const line_object from{text,
                         "the line",
                         {"actor", "version", "tag", "ifTag", "state", "types", "stateBytes", "stateType",
                          "maps", "mapTypes", "mapBytes", "reminders", "messages"}};
  actor_line out{name_from_json(from.text("actor"))};
  read_state_of_line(from, out);
  if (from.has("ifTag")) out.if_tag = from.text("ifTag");
  from.forbid_both("maps", "mapBytes");
  const line_object map_types{from.has("mapTypes") ? from.json("mapTypes") : "{}", "'mapTypes'"};
  if (from.has("mapBytes")) out.map_format = body_format::capnp;
  if (const char* const name = from.has("mapBytes") ? "mapBytes" : "maps"; from.has(name))
    out.maps = maps_in_line({from.json(name), in_quotes(name)}, map_types, out.map_format);
  if (from.has("reminders")) {
    auto& all = out.reminders.emplace();
    for (const auto one : from.array("reminders")) all.push_back(reminder_in_line(one));
  }
  if (!from.has("messages")) return out;
  for (const auto one : from.array("messages"))
    out.messages.push_back(message_in_line({one, "a message", {"type", "body", "types", "bytes"}}));
  return out;
} catch (const invalid_line& why) {
  return refused(why.what());
}

std::string name_for_json(std::string_view name) {
  if (is_utf8(name)) return std::string{name};
  const auto id_at = name.find('/') + 1;
  return std::string{name.substr(0, id_at)} + percent_encode(name.substr(id_at));
}

std::string name_from_json(std::string_view shown) {
  auto decoded = shown.find('%') == std::string_view::npos ? std::nullopt : percent_decode(shown);
  return decoded && !is_utf8(*decoded) ? std::move(*decoded) : std::string{shown};
}

}  // namespace posthorn
