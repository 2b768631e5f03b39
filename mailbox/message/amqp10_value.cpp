#include "mailbox/message/amqp10_value.hpp"

#include <array>
#include <bit>

namespace posthorn::amqp10 {

namespace {

constexpr std::pair<descriptor, std::string_view> descriptor_symbols[] = {
    {descriptor::open, "amqp:open:list"},
    {descriptor::begin, "amqp:begin:list"},
    {descriptor::attach, "amqp:attach:list"},
    {descriptor::flow, "amqp:flow:list"},
    {descriptor::transfer, "amqp:transfer:list"},
    {descriptor::disposition, "amqp:disposition:list"},
    {descriptor::detach, "amqp:detach:list"},
    {descriptor::end, "amqp:end:list"},
    {descriptor::close, "amqp:close:list"},
    {descriptor::error, "amqp:error:list"},
    {descriptor::received, "amqp:received:list"},
    {descriptor::accepted, "amqp:accepted:list"},
    {descriptor::rejected, "amqp:rejected:list"},
    {descriptor::released, "amqp:released:list"},
    {descriptor::modified, "amqp:modified:list"},
    {descriptor::source, "amqp:source:list"},
    {descriptor::target, "amqp:target:list"},
    {descriptor::delete_on_close, "amqp:delete-on-close:list"},
    {descriptor::delete_on_no_links, "amqp:delete-on-no-links:list"},
    {descriptor::delete_on_no_messages, "amqp:delete-on-no-messages:list"},
    {descriptor::delete_on_no_links_or_messages, "amqp:delete-on-no-links-or-messages:list"},
    {descriptor::coordinator, "amqp:coordinator:list"},
    {descriptor::declare, "amqp:declare:list"},
    {descriptor::discharge, "amqp:discharge:list"},
    {descriptor::declared, "amqp:declared:list"},
    {descriptor::transactional_state, "amqp:transactional-state:list"},
    {descriptor::sasl_mechanisms, "amqp:sasl-mechanisms:list"},
    {descriptor::sasl_init, "amqp:sasl-init:list"},
    {descriptor::sasl_challenge, "amqp:sasl-challenge:list"},
    {descriptor::sasl_response, "amqp:sasl-response:list"},
    {descriptor::sasl_outcome, "amqp:sasl-outcome:list"},
    {descriptor::header, "amqp:header:list"},
    {descriptor::delivery_annotations, "amqp:delivery-annotations:map"},
    {descriptor::message_annotations, "amqp:message-annotations:map"},
    {descriptor::properties, "amqp:properties:list"},
    {descriptor::application_properties, "amqp:application-properties:map"},
    {descriptor::data, "amqp:data:binary"},
    {descriptor::amqp_sequence, "amqp:amqp-sequence:list"},
    {descriptor::amqp_value, "amqp:amqp-value:*"},
    {descriptor::footer, "amqp:footer:map"},
    {descriptor::sql_filter, "amqp:sql-filter"},
    {descriptor::properties_filter, "amqp:properties-filter"},
    {descriptor::application_properties_filter, "amqp:application-properties-filter"},
    {descriptor::no_local_filter, "apache.org:no-local-filter:list"},
    {descriptor::selector_filter, "apache.org:selector-filter:string"},
};

constexpr auto types_by_code = [] {
  std::array<value_type, 256> types{};
  types[0x40] = value_type::null;
  types[0x41] = types[0x42] = types[0x56] = value_type::boolean;
  types[0x50] = value_type::uint8;
  types[0x60] = value_type::uint16;
  types[0x43] = types[0x52] = types[0x70] = value_type::uint32;
  types[0x44] = types[0x53] = types[0x80] = value_type::uint64;
  types[0x51] = value_type::int8;
  types[0x61] = value_type::int16;
  types[0x54] = types[0x71] = value_type::int32;
  types[0x55] = types[0x81] = value_type::int64;
  types[0x72] = value_type::float32;
  types[0x82] = value_type::float64;
  types[0x74] = value_type::decimal32;
  types[0x84] = value_type::decimal64;
  types[0x94] = value_type::decimal128;
  types[0x73] = value_type::character;
  types[0x83] = value_type::timestamp;
  types[0x98] = value_type::uuid;
  types[0xa0] = types[0xb0] = value_type::binary;
  types[0xa1] = types[0xb1] = value_type::string;
  types[0xa3] = types[0xb3] = value_type::symbol;
  types[0x45] = types[0xc0] = types[0xd0] = value_type::list;
  types[0xc1] = types[0xd1] = value_type::map;
  types[0xe0] = types[0xf0] = value_type::array;
  return types;
}();

// The upper half of a format code gives the width of the value or, from 0xa0 on, the width of its size.
constexpr std::array<std::uint8_t, 16> widths_by_category{0, 0, 0, 0, 0, 1, 2, 4, 8, 16, 1, 4, 1, 4, 1, 4};
constexpr std::size_t width_of(std::uint8_t code) noexcept { return widths_by_category[code >> 4U]; }
constexpr bool has_size(std::uint8_t code) noexcept { return code >= 0xa0; }
constexpr bool has_elements(std::uint8_t code) noexcept { return code >= 0xc0; }

constexpr const char* malformed_value = "a value is cut off or has an invalid constructor";

std::uint64_t number_from(std::string_view bytes) noexcept {
  std::uint64_t out = 0;
  for (const char byte : bytes) out = out << 8U | static_cast<std::uint8_t>(byte);
  return out;
}

}  // namespace

std::string_view symbol_of(descriptor which) noexcept {
  for (const auto& [known, symbol] : descriptor_symbols) {
    if (known == which) return symbol;
  }
  return {};
}

// A descriptor has neither elements nor a descriptor of its own, so reading one needs no recursion.
bool value::take_constructor(std::string_view& input) noexcept {
  const auto* const start = input.data();
  for (std::size_t count = 0; !input.empty() && input[0] == 0; ++count) {
    if (input.size() < 2 || count == nesting_max) return false;
    code_ = static_cast<std::uint8_t>(input[1]);
    input.remove_prefix(2);
    if (type() == value_type::invalid || has_elements(code_) || !take_data(input)) return false;
  }
  if (input.empty()) return false;
  descriptors_ = {start, static_cast<std::size_t>(input.data() - start)};
  code_ = static_cast<std::uint8_t>(input[0]);
  input.remove_prefix(1);
  return type() != value_type::invalid;
}

bool value::take_data(std::string_view& input) noexcept {
  std::uint64_t size = width_of(code_);
  if (has_size(code_)) size += number_from(input.substr(0, size));
  if (size > input.size()) return false;
  data_ = {input.data(), size};
  input.remove_prefix(size);
  return true;
}

std::optional<value> value::take(std::string_view& input) noexcept {
  value out;
  if (!out.take_constructor(input) || !out.take_data(input)) return std::nullopt;
  return out;
}

result<value> value::read(std::string_view& input) {
  const auto out = take(input);
  if (const auto* why = out ? out->defect(0) : malformed_value) return refused(why);
  return *out;
}

// Every element that is visited takes at least one byte, so the work is linear in the size.
const char* value::defect(std::size_t depth) const noexcept {
  if (!has_elements(code_)) return nullptr;
  if (depth == nesting_max) return "values are nested more than 64 levels deep";
  element_range range{*this};
  if (type() == value_type::map && range.size() % 2 != 0) return "a map has a key without a value";
  if (!range.is_array_ || width_of(range.current_.code_) != 0) {
    for (; !range.empty(); ++range) {
      if (const auto* why = range.current_.defect(depth + 1)) return why;
    }
  }
  if (range.is_malformed_) return "a list, map or array has an invalid element or count";
  return range.rest_.empty() ? nullptr : "a list, map or array has bytes after its last element";
}

value_type value::type() const noexcept { return types_by_code[code_]; }

descriptor value::as_descriptor() const noexcept {
  if (type() == value_type::uint64) return static_cast<descriptor>(number_from(data_));
  const auto name = as_text();
  for (const auto& [known, symbol] : descriptor_symbols) {
    if (name == symbol) return known;
  }
  return descriptor::unknown;
}

descriptor value::described_as() const noexcept {
  if (!is_described()) return descriptor::unknown;
  // Nearly every peer writes a descriptor as a one-byte ulong.
  if (descriptors_[1] == 0x53) return static_cast<descriptor>(static_cast<std::uint8_t>(descriptors_[2]));
  return of(descriptors_.substr(1)).as_descriptor();
}

std::string_view value::descriptor_symbol() const noexcept {
  return is_described() ? of(descriptors_.substr(1)).as_text().value_or("") : "";
}

value value::inner() const noexcept {
  if (!is_described()) return *this;
  auto out = *this;
  out.descriptors_.remove_prefix(1);
  return take(out.descriptors_) ? out : value{};
}

std::optional<bool> value::as_bool() const noexcept {
  if (type() != value_type::boolean) return std::nullopt;
  return code_ == 0x41 || number_from(data_) != 0;
}

std::optional<std::uint64_t> value::as_unsigned() const noexcept {
  if (type() < value_type::uint8 || type() > value_type::int64) return std::nullopt;
  if (type() >= value_type::int8 && static_cast<std::int8_t>(data_[0]) < 0) return std::nullopt;
  return number_from(data_);
}

std::optional<std::int64_t> value::as_integer() const noexcept {
  if (type() >= value_type::int8 && type() <= value_type::int64) {
    const auto unused_bits = 64 - 8 * data_.size();
    return static_cast<std::int64_t>(number_from(data_) << unused_bits) >> unused_bits;
  }
  const auto number = as_unsigned();
  if (!number || !std::in_range<std::int64_t>(*number)) return std::nullopt;
  return static_cast<std::int64_t>(*number);
}

std::optional<double> value::as_real() const noexcept {
  if (type() == value_type::float64) return std::bit_cast<double>(number_from(data_));
  if (type() != value_type::float32) return std::nullopt;
  return double{std::bit_cast<float>(static_cast<std::uint32_t>(number_from(data_)))};
}

std::optional<std::int64_t> value::as_timestamp() const noexcept {
  if (type() != value_type::timestamp) return std::nullopt;
  return static_cast<std::int64_t>(number_from(data_));
}

std::optional<std::string_view> value::as_text() const noexcept {
  if (type() != value_type::string && type() != value_type::symbol) return std::nullopt;
  return content();
}

std::optional<std::string_view> value::as_binary() const noexcept {
  if (type() != value_type::binary) return std::nullopt;
  return content();
}

std::string_view value::content() const noexcept {
  return data_.substr(has_size(code_) ? width_of(code_) : 0);
}

element_range value::elements() const noexcept { return element_range{*this}; }

entry_range value::entries() const noexcept {
  return entry_range{type() == value_type::map ? elements() : element_range{}};
}

value value::at(std::size_t index) const noexcept {
  auto range = elements();
  if (index >= range.size()) return {};
  for (; index != 0; --index) ++range;
  return range.next();
}

value value::find(std::string_view key) const noexcept {
  for (const auto& [name, found] : entries()) {
    if (name.as_text() == key) return found;
  }
  return {};
}

void value::append_to(std::string& out) const {
  out += descriptors_;
  out += static_cast<char>(code_);
  out += data_;
}

std::string value::encoded() const {
  std::string out;
  append_to(out);
  return out;
}

element_range::element_range(const value& compound) noexcept {
  if (!has_elements(compound.code_)) return;
  const auto content = compound.content();
  const auto width = width_of(compound.code_);
  is_malformed_ = true;
  if (content.size() < width) return;
  const auto count = number_from(content.substr(0, width));
  rest_ = content.substr(width);
  is_array_ = compound.type() == value_type::array;
  // An empty array is accepted without a constructor.
  if (is_array_ && (count != 0 || !rest_.empty()) && !current_.take_constructor(rest_)) return;
  if (count > (is_array_ && width_of(current_.code_) == 0 ? empty_element_count_max : rest_.size())) return;
  is_malformed_ = false;
  left_ = static_cast<std::uint32_t>(count);
  load();
}

void element_range::load() noexcept {
  if (empty() || ((is_array_ || current_.take_constructor(rest_)) && current_.take_data(rest_))) return;
  is_malformed_ = true;
  left_ = 0;
}

element_range& element_range::operator++() noexcept {
  if (!empty()) --left_;
  load();
  return *this;
}

value element_range::next() noexcept {
  if (empty()) return {};
  const auto out = current_;
  ++*this;
  return out;
}

}  // namespace posthorn::amqp10
