#include "mailbox/message/amqp10_annotations.hpp"

#include "mailbox/message/amqp10_fields.hpp"
#include "mailbox/message/amqp10_sections.hpp"
#include "mailbox/message/calling_user.hpp"
#include "mailbox/message/properties.hpp"

#include <algorithm>
#include <set>

namespace posthorn::amqp10 {

namespace {

// A key is a symbol or a ulong. Some clients write strings, which others cannot read.
void write_merged_annotations(writer& out, const value& earlier, const value& later) {
  std::set<std::string_view> names;
  std::set<std::uint64_t> numbers;
  out.map([&](writer& entries) {
    for (const auto* map : {&later, &earlier}) {
      for (const auto& [key, given] : map->entries()) {
        if (const auto name = key.as_text(); name && names.insert(*name).second)
          entries.symbol(*name).copy(given);
        if (const auto number = key.as_unsigned(); number && numbers.insert(*number).second)
          entries.uint64(*number).copy(given);
      }
    }
  });
}

std::optional<std::string> annotated_properties(const envelope& message, const value& annotations) {
  auto headers = decode_table(headers_of(message.properties()));
  if (!headers) return std::nullopt;
  for (const auto& [name, field] : to_table(annotations)) {
    if (name.starts_with("x-") && !is_broker_header(name)) headers->set(name, field);
  }
  std::string out;
  if (!rewrite_properties(message.properties(), {.headers = &*headers}, out) ||
      out.size() > envelope::properties_size_max)
    return std::nullopt;
  return out;
}

}  // namespace

bool is_broker_header(std::string_view name) noexcept {
  static constexpr std::array<std::string_view, 7> names{
      "x-death",           "x-received-from",     "x-stream-offset",       "x-delay",
      "x-scheduled-delay", "x-original-exchange", "x-original-routing-key"};
  static constexpr std::array<std::string_view, 4> prefixes{"x-first-death-", "x-last-death-", "x-shovelled",
                                                            "x-posthorn-"};
  return std::find(names.begin(), names.end(), name) != names.end() ||
         std::any_of(prefixes.begin(), prefixes.end(),
                     [name](auto prefix) { return name.starts_with(prefix); });
}

std::string merge_annotations(std::string_view earlier, std::string_view later) {
  std::string out;
  writer map{out};
  write_merged_annotations(map, value::of(earlier), value::of(later));
  return out;
}

envelope_ptr with_annotations(const envelope_ptr& message, std::string_view map) {
  const auto added = value::read(map);
  if (!added || added->type() != value_type::map || added->elements().empty()) return message;
  const auto properties = annotated_properties(*message, *added);
  if (!properties) return message;
  // A consumer has changed the message, so it is no longer its user's.
  auto source = user_of(*message).empty() ? message->source() : envelope_source{};
  std::string native(1, native_format);
  if (const auto sections = native_sections(*message)) {
    append_section(native, sections->header);
    write_merged_annotations(writer{native}.described(descriptor::message_annotations),
                             sections->message_annotations, *added);
    append_section(native, sections->properties);
    append_section(native, sections->application_properties);
    if (native.size() - 1 > message_metadata_size_max) return message;
    source.native = bytes_of(native.append(sections->body).append(sections->footer));
    if (native.size() > envelope::native_size_max) return message;
  }
  return copy_envelope(*message, {.properties = bytes_of(*properties), .source = source});
}

}  // namespace posthorn::amqp10
