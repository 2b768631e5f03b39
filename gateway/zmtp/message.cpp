#include "gateway/zmtp/message.hpp"

#include "base/base64.hpp"
#include "base/readable_text.hpp"

#include <algorithm>

namespace posthorn::zmtp {

namespace {

// In Base64, and after a number of 20 digits, this fits into a correlation id.
constexpr std::size_t return_path_size_max = 175;
// This leaves room for the headers that the broker adds.
constexpr std::size_t encoded_properties_size_max = envelope::properties_size_max - (std::size_t{1} << 20U);

std::string_view body_of(const envelope& message) noexcept {
  return {reinterpret_cast<const char*>(message.body().data()), message.body().size()};
}

void add_leading_frames(basic_properties& properties, frame_list frames) {
  field_array leading;
  for (const auto frame : frames.first(frames.size() - 1))
    leading.push_back(field_value::of_bytes(std::string{frame}));
  if (!properties.headers) properties.headers.emplace();
  properties.headers->add(std::string{frames_header}, field_value::of_array(std::move(leading)));
}

result<envelope_ptr> persistent_message(std::string_view exchange, std::string_view key,
                                        basic_properties& properties, std::string_view body) {
  properties.delivery_mode = 2;
  std::string encoded;
  encode_properties(properties, encoded);
  if (encoded.size() > encoded_properties_size_max)
    return refused("the frames before the last exceed the limit of 15 MiB");
  return make_envelope(exchange, key, std::as_bytes(std::span{encoded}), true,
                       std::as_bytes(std::span{body}));
}

// Returns null unless the header is valid: a publisher of another protocol can set it to anything.
const field_array* leading_frames(const result<field_table>& headers) {
  const auto* value = headers ? headers->find(frames_header) : nullptr;
  const auto* frames = value != nullptr ? as_array(*value) : nullptr;
  const auto is_string = [](const field_value& frame) { return as_string(frame).has_value(); };
  return frames != nullptr && frames->size() < frame_count_max && std::ranges::all_of(*frames, is_string)
             ? frames
             : nullptr;
}

void append_frames(std::string& out, const field_array* leading, const envelope& message) {
  if (leading != nullptr) {
    for (const auto& frame : *leading) append_frame(out, *as_string(frame));
  }
  append_last_frame(out, body_of(message));
}

}  // namespace

result<envelope_ptr> queue_message(std::string_view queue, frame_list frames, basic_properties properties) {
  if (frames.size() > 1) add_leading_frames(properties, frames);
  return persistent_message("", queue, properties, frames.back());
}

result<envelope_ptr> published_message(std::string_view exchange, frame_list frames) {
  basic_properties properties;
  add_leading_frames(properties, frames);
  return persistent_message(exchange, frames[0].substr(0, envelope::name_size_max), properties,
                            frames.back());
}

result<envelope_ptr> actor_message(std::string actor, frame_list frames, basic_properties properties) {
  const bool has_id = actor.ends_with('/');
  const auto id = has_id ? frames[0] : "";
  if (has_id) frames = frames.subspan(1);
  if (frames.empty() || frames.size() > 2)
    return refused("a message to " + in_quotes(actor) + " must have the frames " + (has_id ? "id, " : "") +
                   "type and body");
  const auto type = frames.size() == 2 ? frames[0] : "";
  if (std::max(actor.size() + id.size(), type.size()) > envelope::name_size_max)
    return refused("the name of an actor and the type of a message may have at most 255 bytes");
  if (!type.empty()) properties.type = type;
  if (!type.starts_with("0x")) properties.content_type = "application/json";
  return persistent_message("", actor += id, properties, frames.back());
}

void append_message(std::string& out, const envelope& message) {
  const auto headers = decode_table(headers_of(message.properties()));
  append_frames(out, leading_frames(headers), message);
}

void append_published(std::string& out, const envelope& message) {
  const auto headers = decode_table(headers_of(message.properties()));
  const auto* leading = leading_frames(headers);
  const auto key = message.routing_key();
  if (leading == nullptr ||
      !(leading->empty() ? body_of(message) : *as_string(leading->front())).starts_with(key))
    append_frame(out, key);
  append_frames(out, leading, message);
}

void append_actor_reply(std::string& out, const envelope& message) {
  append_frame(out, text_property(message.properties(), property::type).value_or(""));
  append_last_frame(out, body_of(message));
}

result<std::string> take_return_path(frame_list& frames, std::uint64_t request_number) {
  auto id = std::to_string(request_number);
  const auto body = frames.end() - 1;
  const auto delimiter = std::find(frames.begin(), body, "");
  if (delimiter == body) return id;
  std::string path;
  for (const auto frame : frame_list{frames.begin(), delimiter + 1}) append_short_string(path, frame);
  if (path.size() > return_path_size_max)
    return refused("the frames of a request up to its first empty one exceed the limit of " +
                   std::to_string(return_path_size_max) + " bytes");
  frames = {delimiter + 1, frames.end()};
  return id + '.' + base64_of(path, base64_form::url_safe);
}

void append_return_path(std::string& out, std::string_view correlation_id) {
  const auto dot = correlation_id.find('.');
  if (dot == std::string_view::npos) return;
  const auto path = octets_of_base64(correlation_id.substr(dot + 1), base64_form::url_safe).value_or("");
  const auto start = out.size();
  std::string_view rest = path;
  while (const auto frame = take_short_string(rest)) append_frame(out, *frame);
  if (!rest.empty()) out.resize(start);
}

std::string topic_pattern(std::string_view prefix) {
  // Only complete words narrow the pattern, and only those that are text without wildcards.
  const auto plain = prefix.substr(0, std::min(prefix.find_first_of("*#"), envelope::name_size_max - 1));
  const auto dot = plain.rfind('.');
  if (dot == std::string_view::npos || !is_utf8(plain.substr(0, dot))) return "#";
  return std::string{plain.substr(0, dot)} + ".#";
}

}  // namespace posthorn::zmtp
