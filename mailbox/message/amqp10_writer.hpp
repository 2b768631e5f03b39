// Appends values of AMQP 1.0 to a string, each in its shortest encoding:
//
//   writer{out}.map([&](writer& w) { w.symbol("queue").string(name).symbol("count").uint32(3); });
//
// Threads   one at a time.
#pragma once

#include "mailbox/message/amqp10_value.hpp"

namespace posthorn::amqp10 {

class writer {
public:
  explicit writer(std::string& out) noexcept : out_{out} {}

  // The descriptor belongs to the value that is written next.
  writer& described(descriptor which);
  writer& described(std::string_view name);

  writer& null();
  writer& boolean(bool given);
  writer& wide_boolean(bool given);  // the two-byte form
  writer& uint8(std::uint8_t given);
  writer& uint16(std::uint16_t given);
  writer& uint32(std::uint32_t given);
  writer& uint64(std::uint64_t given);
  writer& int8(std::int8_t given);
  writer& int16(std::int16_t given);
  writer& int32(std::int32_t given);
  writer& int64(std::int64_t given);
  writer& float32(float given);
  writer& float64(double given);
  writer& timestamp(std::int64_t milliseconds);
  writer& uuid(std::string_view sixteen_bytes);
  writer& binary(std::string_view given);
  writer& string(std::string_view given);
  writer& symbol(std::string_view given);
  // Writes a binary, a string or a symbol up to its content, which the caller sends next.
  writer& prefix(value_type type, std::size_t size);
  writer& copy(const value& given);

  writer& symbol_array(std::span<const std::string_view> given);
  writer& string_array(std::span<const std::string_view> given);
  // Writes the elements of a list of maps as an array.
  writer& map_array(const value& maps);

  // `fill` gets a writer for the elements; those of a map are keys and values in turn.
  template <class Fill>
  writer& list(const Fill& fill) {
    return compound(shape::list, fill);
  }
  template <class Fill>
  writer& map(const Fill& fill) {
    return compound(shape::map, fill);
  }
  // A described list without its trailing nulls.
  template <class Fill>
  writer& composite(descriptor which, const Fill& fill) {
    return described(which).compound(shape::fields, fill);
  }

private:
  enum class shape : std::uint8_t { list, fields, map, array };

  template <class Fill>
  writer& compound(shape kind, const Fill& fill) {
    const auto start = open_compound();
    writer elements{out_};
    fill(elements);
    return close_compound(kind, start, elements);
  }
  std::size_t open_compound();
  writer& close_compound(shape kind, std::size_t start, const writer& elements);
  writer& text_array(std::uint8_t short_code, std::span<const std::string_view> given);
  writer& constructor(std::uint8_t code);
  template <class Number>
  writer& fixed(std::uint8_t code, Number bits);

  std::string& out_;
  std::uint32_t count_ = 0, trailing_nulls_ = 0;
  bool has_descriptor_ = false;  // for the next value
};

}  // namespace posthorn::amqp10
