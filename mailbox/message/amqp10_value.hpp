// Reads the type system of AMQP 1.0 (part 1 of the specification). A value is a view into its encoding.
//
// Ownership   the caller keeps the encoded bytes alive.
// Threads     plain values.
#pragma once

#include "base/result.hpp"

#include <cstddef>
#include <cstdint>
#include <iterator>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>

namespace posthorn::amqp10 {

// The limit for lists, maps and arrays inside each other, and for the descriptors of one value.
inline constexpr std::size_t nesting_max = 64;
// The size of an array does not bound its count if its elements take no bytes, as null and true do.
inline constexpr std::uint32_t empty_element_count_max = 255;

[[nodiscard]] inline std::string_view chars_of(std::span<const std::byte> bytes) noexcept {
  return {reinterpret_cast<const char*>(bytes.data()), bytes.size()};
}
[[nodiscard]] inline std::span<const std::byte> bytes_of(std::string_view chars) noexcept {
  return std::as_bytes(std::span{chars});
}

enum class value_type : std::uint8_t {
  invalid,
  null,
  boolean,
  uint8,
  uint16,
  uint32,
  uint64,
  int8,
  int16,
  int32,
  int64,
  float32,
  float64,
  decimal32,
  decimal64,
  decimal128,
  character,
  timestamp,
  uuid,
  binary,
  string,
  symbol,
  list,
  map,
  array,
};

// The descriptors that Posthorn knows, by number and by symbol.
enum class descriptor : std::uint64_t {
  open = 0x10,
  begin = 0x11,
  attach = 0x12,
  flow = 0x13,
  transfer = 0x14,
  disposition = 0x15,
  detach = 0x16,
  end = 0x17,
  close = 0x18,
  error = 0x1d,
  received = 0x23,
  accepted = 0x24,
  rejected = 0x25,
  released = 0x26,
  modified = 0x27,
  source = 0x28,
  target = 0x29,
  delete_on_close = 0x2b,
  delete_on_no_links = 0x2c,
  delete_on_no_messages = 0x2d,
  delete_on_no_links_or_messages = 0x2e,
  coordinator = 0x30,
  declare = 0x31,
  discharge = 0x32,
  declared = 0x33,
  transactional_state = 0x34,
  sasl_mechanisms = 0x40,
  sasl_init = 0x41,
  sasl_challenge = 0x42,
  sasl_response = 0x43,
  sasl_outcome = 0x44,
  header = 0x70,
  delivery_annotations = 0x71,
  message_annotations = 0x72,
  properties = 0x73,
  application_properties = 0x74,
  data = 0x75,
  amqp_sequence = 0x76,
  amqp_value = 0x77,
  footer = 0x78,
  sql_filter = 0x120,
  properties_filter = 0x173,
  application_properties_filter = 0x174,
  no_local_filter = 0x468c00000003,
  selector_filter = 0x468c00000004,
  unknown = UINT64_MAX,  // also for a value without a descriptor
};

// Returns a symbol such as "amqp:open:list", or an empty string.
[[nodiscard]] std::string_view symbol_of(descriptor which) noexcept;

class element_range;
class entry_range;

// Null by default. The accessors ignore a descriptor, and return nullopt or nothing for another type.
class value {
public:
  // Removes one value from the front of `input`, and validates all that it contains.
  [[nodiscard]] static result<value> read(std::string_view& input);
  // The same without validating the elements. Reading them is still safe, but ends at the first bad one.
  [[nodiscard]] static std::optional<value> take(std::string_view& input) noexcept;
  // A view of bytes that were validated earlier or come from a `writer`. No bytes give null.
  [[nodiscard]] static value of(std::string_view encoded) noexcept { return take(encoded).value_or(value{}); }

  [[nodiscard]] value_type type() const noexcept;
  [[nodiscard]] bool is_null() const noexcept { return code_ == null_code; }

  [[nodiscard]] bool is_described() const noexcept { return !descriptors_.empty(); }
  [[nodiscard]] descriptor described_as() const noexcept;
  // Empty unless the descriptor is written as a symbol.
  [[nodiscard]] std::string_view descriptor_symbol() const noexcept;
  // The value without its outermost descriptor.
  [[nodiscard]] value inner() const noexcept;
  // Interprets this ulong or symbol as a descriptor.
  [[nodiscard]] descriptor as_descriptor() const noexcept;

  [[nodiscard]] std::optional<bool> as_bool() const noexcept;
  // Both accept every integer type if the number fits.
  [[nodiscard]] std::optional<std::uint64_t> as_unsigned() const noexcept;
  [[nodiscard]] std::optional<std::int64_t> as_integer() const noexcept;
  [[nodiscard]] std::optional<double> as_real() const noexcept;
  [[nodiscard]] std::optional<std::int64_t> as_timestamp() const noexcept;  // milliseconds since 1970
  // A string or a symbol. It is not checked for UTF-8.
  [[nodiscard]] std::optional<std::string_view> as_text() const noexcept;
  [[nodiscard]] std::optional<std::string_view> as_binary() const noexcept;
  // The bytes after the constructor and the size, such as the 16 of a uuid.
  [[nodiscard]] std::string_view content() const noexcept;

  // The elements of a list or an array; of a map, keys and values alternate.
  [[nodiscard]] element_range elements() const noexcept;
  // The pairs of key and value of a map.
  [[nodiscard]] entry_range entries() const noexcept;
  // Returns null beyond the last element.
  [[nodiscard]] value at(std::size_t index) const noexcept;
  // Returns the first value of a map under this string or symbol, or null.
  [[nodiscard]] value find(std::string_view key) const noexcept;

  // Both give the bytes that were read, with the descriptor.
  void append_to(std::string& out) const;
  [[nodiscard]] std::string encoded() const;

private:
  friend class element_range;
  static constexpr std::uint8_t null_code = 0x40;

  bool take_constructor(std::string_view& input) noexcept;
  bool take_data(std::string_view& input) noexcept;
  // Returns why the value is invalid, or null.
  [[nodiscard]] const char* defect(std::size_t depth) const noexcept;

  // The elements of an array share a constructor, so the parts need not be adjacent.
  std::string_view descriptors_{}, data_{};
  std::uint8_t code_ = null_code;
};

// A range that is its own iterator.
class element_range {
public:
  element_range() noexcept = default;
  explicit element_range(const value& compound) noexcept;

  [[nodiscard]] element_range begin() const noexcept { return *this; }
  [[nodiscard]] static std::default_sentinel_t end() noexcept { return {}; }
  [[nodiscard]] std::uint32_t size() const noexcept { return left_; }
  [[nodiscard]] bool empty() const noexcept { return left_ == 0; }
  bool operator==(std::default_sentinel_t) const noexcept { return empty(); }
  const value& operator*() const noexcept { return current_; }
  element_range& operator++() noexcept;
  // Removes the first element and returns it; null if there is none.
  value next() noexcept;

private:
  friend class value;
  void load() noexcept;

  value current_;
  std::string_view rest_;
  std::uint32_t left_ = 0;  // with `current_`
  bool is_array_ = false, is_malformed_ = false;
};

class entry_range {
public:
  explicit entry_range(const element_range& elements) noexcept : rest_{elements} { ++*this; }

  [[nodiscard]] entry_range begin() const noexcept { return *this; }
  [[nodiscard]] static std::default_sentinel_t end() noexcept { return {}; }
  bool operator==(std::default_sentinel_t) const noexcept { return has_ended_; }
  const std::pair<value, value>& operator*() const noexcept { return current_; }
  entry_range& operator++() noexcept {
    has_ended_ = rest_.empty();
    current_.first = rest_.next();
    current_.second = rest_.next();
    return *this;
  }

private:
  element_range rest_;
  std::pair<value, value> current_;
  bool has_ended_ = false;
};

}  // namespace posthorn::amqp10
