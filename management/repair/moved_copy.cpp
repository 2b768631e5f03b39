#include "management/repair/moved_copy.hpp"

#include "mailbox/message/properties.hpp"
#include "management/api/messaging/json_edit.hpp"

#include <algorithm>
#include <charconv>
#include <span>
#include <string>
#include <utility>

namespace posthorn {
namespace {

constexpr std::string_view move_count_header = "x-posthorn-moves", move_mark_header = "x-posthorn-move";

void change_headers(field_table& headers, const copy_order& order) {
  const auto replace = [&](std::string_view name, field_value value) {
    headers.erase(name);
    headers.add(std::string{name}, std::move(value));
  };
  for (const auto& name : order.changes.remove_headers) headers.erase(name);
  for (const auto& [name, value] : order.changes.set_headers) replace(name, value);
  const auto* count = headers.find(move_count_header);
  const auto before = count != nullptr ? as_integer(*count).value_or(0) : 0;
  replace(move_count_header, field_value::of_long(std::clamp<std::int64_t>(before, 0, INT32_MAX) + 1));
  replace(move_mark_header, field_value::of_string(std::to_string(order.mark.move.value) + ':' +
                                                   std::to_string(order.mark.place.value)));
}

result<std::string> changed_body(const envelope& original, const copy_order& order) {
  const std::string_view octets{reinterpret_cast<const char*>(original.body().data()),
                                original.body().size()};
  auto body = order.changes.body.value_or(std::string{order.printed.empty() ? octets : order.printed});
  for (const auto& [pointer, value] : order.changes.fields) {
    if (const auto edited = http::edit_json(body, pointer, value); !edited) return edited.error();
  }
  return body;
}

}  // namespace

std::optional<move_mark> move_mark_of(const envelope& message) {
  if (!message.by_key_alone()) return std::nullopt;  // only the node sets that
  const auto headers = decode_table(headers_of(message.properties()));
  const auto* found = headers ? headers->find(move_mark_header) : nullptr;
  const auto text = found != nullptr ? as_string(*found).value_or("") : std::string_view{};
  const auto colon = text.find(':');
  if (colon == std::string_view::npos) return std::nullopt;
  move_mark mark;
  std::from_chars(text.data(), text.data() + colon, mark.move.value);
  std::from_chars(text.data() + colon + 1, text.data() + text.size(), mark.place.value);
  return mark;
}

result<envelope_ptr> make_moved_copy(const envelope& original, const copy_order& order) {
  auto properties = decode_properties(original.properties());
  if (!properties) return refused("its properties cannot be read: " + properties.error().text);
  if (!properties->headers) properties->headers.emplace();
  change_headers(*properties->headers, order);
  const bool changes_body = order.changes.body || !order.changes.fields.empty();
  const auto changed = changes_body ? changed_body(original, order) : std::string{};
  if (!changed) return changed.error();
  if (changes_body && !order.printed.empty()) properties->content_type = "application/json";
  std::string encoded;
  encode_properties(*properties, encoded);
  if (encoded.size() > envelope::properties_size_max || changed->size() > envelope::body_size_max)
    return refused("it would become too large");
  if (!order.changes.set_headers.empty() && encoded.size() > order.changes.properties_size_max &&
      encoded.size() > original.properties().size())
    return refused(
        "its headers would no longer fit an AMQP frame: set smaller ones, or raise amqp.frame_max");
  envelope_changes copy{order.exchange, order.routing_key, std::as_bytes(std::span{encoded})};
  copy.marks = {.dead_lettered = original.dead_lettered(), .by_key_alone = true};
  if (changes_body) copy.body = std::as_bytes(std::span{*changed});
  // The native metadata would hide the edit from consumers of the original protocol.
  if (changes_body || !order.changes.set_headers.empty() || !order.changes.remove_headers.empty())
    copy.source = {.origin = original.origin(), .text = original.text() && !order.changes.body};
  return copy_envelope(original, copy);
}

}  // namespace posthorn
