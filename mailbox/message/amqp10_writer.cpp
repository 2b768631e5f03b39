#include "mailbox/message/amqp10_writer.hpp"

#include "mailbox/message/field_table.hpp"

#include <algorithm>
#include <bit>

namespace posthorn::amqp10 {

namespace {

// Turns the format code of a value with a one-byte size into the code for a four-byte size.
constexpr std::uint8_t wide_code(std::uint8_t code) noexcept { return code | 0x10U; }

// A compound value begins with code, size and count. It is written in the short form, and widened if necessary.
constexpr std::size_t short_compound_prefix = 3;

}  // namespace

writer& writer::constructor(std::uint8_t code) {
  out_ += static_cast<char>(code);
  ++count_;
  trailing_nulls_ = code == 0x40 && !has_descriptor_ ? trailing_nulls_ + 1 : 0;
  has_descriptor_ = false;
  return *this;
}

template <class Number>
writer& writer::fixed(std::uint8_t code, Number bits) {
  constructor(code);
  if constexpr (sizeof(Number) == 1) {
    out_ += static_cast<char>(bits);
  } else {
    big_endian::append(out_, static_cast<std::make_unsigned_t<Number>>(bits));
  }
  return *this;
}

writer& writer::described(descriptor which) {
  out_ += '\0';
  writer{out_}.uint64(static_cast<std::uint64_t>(which));
  has_descriptor_ = true;
  return *this;
}

writer& writer::described(std::string_view name) {
  out_ += '\0';
  writer{out_}.symbol(name);
  has_descriptor_ = true;
  return *this;
}

writer& writer::null() { return constructor(0x40); }
writer& writer::boolean(bool given) { return constructor(given ? 0x41 : 0x42); }
writer& writer::wide_boolean(bool given) { return fixed(0x56, static_cast<std::uint8_t>(given)); }
writer& writer::uint8(std::uint8_t given) { return fixed(0x50, given); }
writer& writer::uint16(std::uint16_t given) { return fixed(0x60, given); }
writer& writer::int8(std::int8_t given) { return fixed(0x51, given); }
writer& writer::int16(std::int16_t given) { return fixed(0x61, given); }
writer& writer::float32(float given) { return fixed(0x72, std::bit_cast<std::uint32_t>(given)); }
writer& writer::float64(double given) { return fixed(0x82, std::bit_cast<std::uint64_t>(given)); }
writer& writer::timestamp(std::int64_t milliseconds) { return fixed(0x83, milliseconds); }

writer& writer::uint32(std::uint32_t given) {
  if (given == 0) return constructor(0x43);
  return given <= UINT8_MAX ? fixed(0x52, static_cast<std::uint8_t>(given)) : fixed(0x70, given);
}

writer& writer::uint64(std::uint64_t given) {
  if (given == 0) return constructor(0x44);
  return given <= UINT8_MAX ? fixed(0x53, static_cast<std::uint8_t>(given)) : fixed(0x80, given);
}

writer& writer::int32(std::int32_t given) {
  return std::in_range<std::int8_t>(given) ? fixed(0x54, static_cast<std::int8_t>(given))
                                           : fixed(0x71, given);
}

writer& writer::int64(std::int64_t given) {
  return std::in_range<std::int8_t>(given) ? fixed(0x55, static_cast<std::int8_t>(given))
                                           : fixed(0x81, given);
}

writer& writer::uuid(std::string_view sixteen_bytes) {
  expects(sixteen_bytes.size() == 16, "a uuid has 16 bytes");
  constructor(0x98).out_ += sixteen_bytes;
  return *this;
}

writer& writer::prefix(value_type type, std::size_t size) {
  expects(size <= UINT32_MAX, "the size of a value fits 32 bits");
  const std::uint8_t code = type == value_type::binary ? 0xa0 : type == value_type::string ? 0xa1 : 0xa3;
  if (size <= UINT8_MAX) return fixed(code, static_cast<std::uint8_t>(size));
  return fixed(wide_code(code), static_cast<std::uint32_t>(size));
}

writer& writer::binary(std::string_view given) {
  prefix(value_type::binary, given.size()).out_ += given;
  return *this;
}

writer& writer::string(std::string_view given) {
  prefix(value_type::string, given.size()).out_ += given;
  return *this;
}

writer& writer::symbol(std::string_view given) {
  prefix(value_type::symbol, given.size()).out_ += given;
  return *this;
}

writer& writer::copy(const value& given) {
  if (given.is_null() && !given.is_described()) return null();
  given.append_to(out_);
  ++count_;
  trailing_nulls_ = 0;
  has_descriptor_ = false;
  return *this;
}

writer& writer::text_array(std::uint8_t short_code, std::span<const std::string_view> given) {
  const bool is_wide =
      std::any_of(given.begin(), given.end(), [](auto text) { return text.size() > UINT8_MAX; });
  return compound(shape::array, [&](writer& elements) {
    out_ += static_cast<char>(is_wide ? wide_code(short_code) : short_code);
    for (const auto text : given) {
      if (is_wide) {
        big_endian::append(out_, static_cast<std::uint32_t>(text.size()));
      } else {
        out_ += static_cast<char>(text.size());
      }
      out_ += text;
      ++elements.count_;
    }
  });
}

writer& writer::symbol_array(std::span<const std::string_view> given) { return text_array(0xa3, given); }
writer& writer::string_array(std::span<const std::string_view> given) { return text_array(0xa1, given); }

writer& writer::map_array(const value& maps) {
  return compound(shape::array, [&](writer& elements) {
    out_ += static_cast<char>(0xd1);
    for (const auto& one : maps.elements()) {
      expects(one.type() == value_type::map, "an array of maps contains only maps");
      std::string entries;
      for (const auto& part : one.elements()) part.append_to(entries);
      big_endian::append(out_, static_cast<std::uint32_t>(4 + entries.size()));
      big_endian::append(out_, one.elements().size());
      out_ += entries;
      ++elements.count_;
    }
  });
}

std::size_t writer::open_compound() {
  fixed(0xc0, std::uint16_t{0});
  return out_.size() - short_compound_prefix;
}

writer& writer::close_compound(shape kind, std::size_t start, const writer& elements) {
  const auto omitted = kind == shape::fields ? elements.trailing_nulls_ : 0;
  const auto count = elements.count_ - omitted;
  expects(kind != shape::map || count % 2 == 0, "every key of a map has a value");
  out_.erase(out_.size() - omitted);
  const auto size = out_.size() - start - short_compound_prefix;
  const std::uint8_t code = kind == shape::map ? 0xc1 : kind == shape::array ? 0xe0 : 0xc0;
  if (code == 0xc0 && count == 0) {
    out_.erase(start + 1);
    out_[start] = 0x45;
  } else if (size < UINT8_MAX) {
    out_[start] = static_cast<char>(code);
    out_[start + 1] = static_cast<char>(1 + size);
    out_[start + 2] = static_cast<char>(count);
  } else {
    out_.insert(start, 6, '\0');
    out_[start] = static_cast<char>(wide_code(code));
    big_endian::store(&out_[start + 1], static_cast<std::uint32_t>(4 + size));
    big_endian::store(&out_[start + 5], count);
  }
  return *this;
}

}  // namespace posthorn::amqp10
