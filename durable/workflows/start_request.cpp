#include "durable/workflows/start_request.hpp"
#include <array>
#include "base/json_members.hpp"
#include "base/json_parse.hpp"
#include "base/readable_text.hpp"
#include "base/type_trailer.hpp"
#include "broker/interfaces/requests.hpp"
#include "durable/encoding/equal_values.hpp"
#include "durable/encoding/flat_records.hpp"
#include "durable/encoding/known_types.hpp"
#include "durable/encoding/message_tree.hpp"
#include "durable/kinds/served_kind.hpp"
#include "durable/turns/json_bodies.hpp"
#include "durable/turns/typed_kind.hpp"
#include "mailbox/message/properties.hpp"

namespace posthorn::workflows {

namespace {

std::string_view start_text(std::span<const std::byte> body) {
  return {reinterpret_cast<const char*>(body.data()), body.size()};
}

id_reuse reuse_named(std::string_view name) {
  if (const auto policy = parse_id_reuse(name)) return *policy;
  throw unreadable_message{"the policy for a reused id must be join, refuse or new"};
}

// Returns the texts of the named fields, with their type trailers. That of a missing one is empty.
template <std::size_t Count>
std::array<std::string_view, Count> start_fields(std::string_view object,
                                                 const std::array<std::string_view, Count>& names) {
  const auto members = json_members(object.empty() ? "{}" : object, json_nesting_max);
  if (!members)
    throw unreadable_message{R"(a start is such as {"input": {}, "signal": {"type": "add", "body": {}}})"};
  std::array<std::string_view, Count> out{};
  for (const auto& [name, text] : *members) {
    const auto index = static_cast<std::size_t>(std::ranges::find(names, name) - names.begin());
    if (index == Count)
      throw unreadable_message{"a start has no field " + in_quotes(cut_between_characters(name, 100))};
    out[index] = with_following_trailer(object, text);
  }
  return out;
}

std::string start_string(std::string_view json) {
  const auto parsed = parse_json(json).value;
  return parsed.is_string() ? std::string{parsed.get_string()} : std::string{};
}

std::chrono::milliseconds start_delay(std::string_view json) {
  const auto parsed = parse_json(json).value;
  const auto* const count = parsed.if_int64();
  if (count == nullptr || *count < 0 || *count > requests::delay_max.count())
    throw unreadable_message{"the delay of a start must be a whole number of milliseconds, up to ten years"};
  return std::chrono::milliseconds{*count};
}

value start_value(const actor_kind& kind, const std::string& type, std::string_view json) {
  const auto body = std::as_bytes(std::span{json.empty() ? std::string_view{"{}"} : json});
  if (kind.reads_only_json()) return json_value_of(type, body);
  const auto& schema = *kind.forms.at(kind.forms.contains(type) ? type : kind.type_names.at(type)).schema;
  return {schema.getProto().getId(), flat_body(schema, body, body_format::json)};
}

}  // namespace

start_headers start_headers::of(std::span<const std::byte> properties) {
  start_headers out;
  if (!has_headers(properties)) return out;
  const auto headers = decode_table(headers_of(properties));
  if (!headers) return out;
  if (const auto* const policy = headers->find(requests::reuse_header))
    out.reuse = reuse_named(as_string(*policy).value_or(""));
  if (const auto* const count = headers->find(requests::continuations_header))
    out.parent_continuations = static_cast<std::uint64_t>(as_integer(*count).value_or(0));
  out.is_detached = headers->find(requests::detached_header) != nullptr;
  return out;
}

start_request start_request::of(const actor_kind& kind, std::span<const std::byte> body) {
  const auto is_given = [](std::string_view text) { return !text.empty() && text != "null"; };
  const auto [input, reuse, signal, delay] =
      start_fields<4>(start_text(body), {"input", "reuse", "signal", "delay"});
  start_request out{start_value(kind, kind.workflow_input, input)};
  if (is_given(reuse)) out.reuse = reuse_named(start_string(reuse));
  if (is_given(delay)) out.delay = start_delay(delay);
  if (!is_given(signal)) return out;
  const auto [name, fields] = start_fields<2>(signal, {"type", "body"});
  const auto type = start_string(name);
  if (const auto clear = check_unambiguous(kind, type); !clear) throw unreadable_message{clear.error().text};
  if (kind.updates.contains(type)) {
    out.read_by = step_kind::update;
    if (out.delay.count() != 0) throw unreadable_message{"a start with an update cannot have a delay"};
  } else if (!kind.signals.contains(type)) {
    throw unreadable_message{"the workflow " + in_quotes(kind.name) + " has no signal or update " +
                             in_quotes(cut_between_characters(type, 100))};
  }
  out.message = start_value(kind, type, fields);
  return out;
}

bool are_equal(const actor_kind& kind, const value& a, const value& b) {
  if (a.type != b.type || a.body == b.body) return a.type == b.type;
  if (!a.json_type.empty())
    return parse_json(start_text(a.body), json_nesting_max).value ==
           parse_json(start_text(b.body), json_nesting_max).value;
  const auto schema = find_type(kind, a.type);
  auto left = record_reader(a.body), right = record_reader(b.body);
  return schema && equal_values(left.getRoot<capnp::DynamicStruct>(*schema),
                                right.getRoot<capnp::DynamicStruct>(*schema));
}

}  // namespace posthorn::workflows
