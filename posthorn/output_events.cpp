#include "posthorn/output_events.hpp"

#include "base/answer_field.hpp"
#include "base/json_members.hpp"
#include "base/json_parse.hpp"
#include "base/json_text.hpp"
#include "base/readable_text.hpp"
#include "durable/encoding/known_types.hpp"
#include "durable/turns/json_bodies.hpp"

namespace posthorn {

namespace {

constexpr std::size_t output_depth_max = 100;

result<detail::json_output_event> output_event_in(std::string_view json) {
  using enum output_event_type;
  const auto members = json_members(json, output_depth_max);
  if (!members) return corrupted("an event of an output is not a JSON object");
  detail::json_output_event out;
  boost::json::value head(boost::json::object_kind);
  for (const auto& [name, text] : *members) {
    // Parsing and printing a value could change its numbers.
    if (name == "value") {
      out.value = text;
    } else {
      head.get_object()[name] = parse_json(text).value;
    }
  }
  const auto type = text_at(head, "type");
  if (type != "value" && type != "retract" && type != "reset" && type != "end")
    return corrupted("an event of an output has the unknown type " + in_quotes(type));
  out.type = type == "value" ? value : type == "retract" ? retract : type == "reset" ? reset : end;
  out.cursor = text_at(head, "cursor");
  out.attempt = number_at(head, "attempt");
  out.state = text_at(head, "state");
  if (out.cursor.empty() || out.value.has_value() != (out.type == value))
    return corrupted("an event of an output lacks its cursor or its value");
  return out;
}

}  // namespace

result<std::vector<detail::json_output_event>> detail::output_events_in(std::string_view json) {
  const auto elements = json_elements(json, output_depth_max);
  if (!elements) return corrupted("the events of an output are not a JSON array");
  std::vector<json_output_event> out;
  for (const auto element : *elements) {
    auto event = output_event_in(element);
    if (!event) return event.error();
    out.push_back(std::move(*event));
  }
  return out;
}

result<std::string> detail::output_text_in(std::string_view json) {
  const auto value = parse_json(json).value;
  if (!value.is_string()) return corrupted("a value of the output is not a string");
  return std::string{value.get_string()};
}

result<std::vector<std::byte>> detail::output_struct_in(capnp::StructSchema schema,
                                                        std::string_view json) try {
  return flat_body(schema, std::as_bytes(std::span{json}), body_format::json, unknown_fields::ignore);
} catch (const std::exception& why) {
  return corrupted("a value of the output is not a " + struct_name(schema) + ": " + why.what());
}

stored_outputs::json_events stored_outputs::page(std::string_view name, std::string_view output,
                                                 std::string_view after) const {
  boost::json::object arguments{{"name", name}, {"output", output}};
  if (!after.empty()) arguments["after"] = after;
  const auto reply = call_("outputs.read", json_text(arguments));
  if (!reply) return reply.error();
  for (const auto& [field, text] :
       json_members(*reply, output_depth_max).value_or(std::vector<json_member>{})) {
    if (field == "events") return detail::output_events_in(text);
  }
  return corrupted("the reply to 'outputs.read' has no events");
}

stored_outputs::json_events stored_outputs::kept_values(std::string_view name,
                                                        std::string_view output) const {
  using enum output_event_type;
  std::vector<detail::json_output_event> out;
  for (std::string after;;) {
    auto events = page(name, output, after);
    if (!events) return events;
    if (events->empty()) return out;
    after = events->back().cursor;
    for (auto& event : *events) {
      if (event.type == end) return out;
      if (event.type == reset) out.clear();
      if (event.type == retract)
        std::erase_if(out, [&event](const auto& one) { return one.attempt == event.attempt; });
      if (event.type == value) out.push_back(std::move(event));
    }
  }
}

}  // namespace posthorn
