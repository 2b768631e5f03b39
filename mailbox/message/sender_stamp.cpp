#include "mailbox/message/sender_stamp.hpp"

#include "mailbox/message/outbox_ids.hpp"
#include "mailbox/message/properties.hpp"

#include <array>
#include <charconv>
#include <utility>

namespace posthorn {

namespace {

constexpr char stamp_start = '@', stamp_separator = '.';
constexpr int stamp_base = 16;
constexpr std::size_t stamp_digits_max = 16, stamp_size_max = 2 * (1 + stamp_digits_max);
// The flag of `cluster_id` is in the second byte of the properties.
constexpr unsigned stamp_flag = flag_of(property::cluster_id);
static_assert(stamp_flag <= UINT8_MAX);

unsigned low_flags_in(const std::string& properties) { return static_cast<unsigned char>(properties.at(1)); }

void append_stamp_part(std::string& to, char prefix, std::uint64_t number) {
  std::array<char, stamp_digits_max> digits{};
  const auto written = std::to_chars(digits.data(), digits.data() + digits.size(), number, stamp_base);
  to += prefix;
  to.append(digits.data(), written.ptr);
}

}  // namespace

// A collision only makes one sender wait for another.
std::uint64_t sender_named(std::string_view name, std::string_view scope) noexcept {
  const auto hash = lasting_hash(name, lasting_hash(scope));
  return hash != 0 ? hash : 1;
}

bool may_have_stamp(std::span<const std::byte> properties) noexcept {
  return properties.size() >= 2 && (std::to_integer<unsigned>(properties[1]) & stamp_flag) != 0;
}

sender_stamp stamp_of(std::span<const std::byte> properties) noexcept {
  const auto text = text_property(properties, property::cluster_id).value_or("");
  if (!text.starts_with(stamp_start)) return {};
  const auto* const end = text.data() + text.size();
  sender_stamp out;
  auto read = std::from_chars(text.data() + 1, end, out.sender, stamp_base);
  if (read.ptr != end && *read.ptr == stamp_separator)
    read = std::from_chars(read.ptr + 1, end, out.position, stamp_base);
  return read.ptr == end && out.sender != 0 ? out : sender_stamp{};
}

void append_stamp(std::string& properties, const sender_stamp& stamp) {
  if (properties.empty()) properties.assign(2, '\0');
  expects((low_flags_in(properties) & stamp_flag) == 0, "a message has one stamp");
  properties[1] = static_cast<char>(low_flags_in(properties) | stamp_flag);
  const auto length_at = properties.size();
  properties += '\0';
  append_stamp_part(properties, stamp_start, stamp.sender);
  if (stamp.position != 0) append_stamp_part(properties, stamp_separator, stamp.position);
  properties[length_at] = static_cast<char>(properties.size() - length_at - 1);
}

envelope_ptr with_stamp(const envelope_ptr& message, const sender_stamp& stamp) {
  const auto given = message->properties();
  if (given.size() == 1 || given.size() + stamp_size_max >= envelope::properties_size_max) return message;
  std::string properties;
  properties.reserve(given.size() + stamp_size_max + 1);
  if (!given.empty()) properties.append(reinterpret_cast<const char*>(given.data()), given.size());
  if (may_have_stamp(given)) {
    const auto former = detail::offset_of(given, property::cluster_id);
    if (former < 0) return message;
    properties.resize(static_cast<std::size_t>(former));
    properties[1] = static_cast<char>(low_flags_in(properties) & ~stamp_flag);
  }
  append_stamp(properties, stamp);
  auto copy = copy_envelope(*message, {.properties = std::as_bytes(std::span{properties})});
  copy->set_trace_mark(message->trace_mark());
  if (message->is_fanned_out()) return fanned_out(std::move(copy), message->fan_out_number());
  return copy;
}

}  // namespace posthorn
