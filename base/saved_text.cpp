#include "base/saved_text.hpp"

#include "base/readable_text.hpp"

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <optional>

namespace posthorn {

namespace {

constexpr std::string_view byte_order_mark = "\xEF\xBB\xBF";

struct encoding {
  std::string_view name;
  std::size_t unit;  // octets
  bool is_big_endian;
  std::size_t mark_size;
};

// Nothing: UTF-8. Without a mark, the zeros of the first letter tell: no text of UTF-8 begins with one or has one second.
std::optional<encoding> encoding_of(std::string_view octets) {
  using namespace std::string_view_literals;
  if (octets.starts_with("\xFF\xFE\0\0"sv)) return encoding{"UTF-32", 4, false, 4};
  if (octets.starts_with("\0\0\xFE\xFF"sv)) return encoding{"UTF-32", 4, true, 4};
  if (octets.starts_with("\xFF\xFE"sv)) return encoding{"UTF-16", 2, false, 2};
  if (octets.starts_with("\xFE\xFF"sv)) return encoding{"UTF-16", 2, true, 2};
  if (octets.size() < 2 || (octets[0] == '\0') == (octets[1] == '\0')) return std::nullopt;
  return encoding{"UTF-16", 2, octets[0] == '\0', 0};
}

std::uint32_t unit_at(std::string_view octets, const encoding& how) {
  std::uint32_t out = 0;
  for (std::size_t i = 0; i < how.unit; ++i) {
    const auto next = static_cast<unsigned char>(octets[how.is_big_endian ? i : how.unit - 1 - i]);
    out = (out << 8U) | next;
  }
  return out;
}

void append(std::string& out, std::uint32_t character) {
  const auto add = [&](std::uint32_t octet) { out += static_cast<char>(static_cast<unsigned char>(octet)); };
  if (character < 0x80) return add(character);
  if (character < 0x800) {
    add(0xC0U | (character >> 6U));
  } else {
    if (character < 0x10000) {
      add(0xE0U | (character >> 12U));
    } else {
      add(0xF0U | (character >> 18U));
      add(0x80U | ((character >> 12U) & 0x3FU));
    }
    add(0x80U | ((character >> 6U) & 0x3FU));
  }
  add(0x80U | (character & 0x3FU));
}

bool is_first_half(std::uint32_t unit) { return unit >= 0xD800 && unit < 0xDC00; }
bool is_second_half(std::uint32_t unit) { return unit >= 0xDC00 && unit < 0xE000; }

result<std::string> decoded(std::string_view octets, const encoding& how) {
  octets.remove_prefix(how.mark_size);
  std::string out;
  out.reserve(octets.size() / how.unit);
  while (octets.size() >= how.unit) {
    auto character = unit_at(octets, how);
    octets.remove_prefix(how.unit);
    if (how.unit == 2 && is_first_half(character) && octets.size() >= 2 &&
        is_second_half(unit_at(octets, how))) {
      character = 0x10000 + ((character - 0xD800) << 10U) + (unit_at(octets, how) - 0xDC00);
      octets.remove_prefix(2);
    }
    if (character > 0x10FFFF || is_first_half(character) || is_second_half(character)) {
      return refused(position_in(out, out.size()) + " is not the " + std::string{how.name} +
                     " that the file begins with: save it as UTF-8");
    }
    append(out, character);
  }
  if (!octets.empty()) {
    return refused("the file is truncated in the middle of a character of " + std::string{how.name} +
                   ": copy it again");
  }
  return out;
}

}  // namespace

bool needs_conversion(std::string_view bytes) {
  return bytes.starts_with(byte_order_mark) || encoding_of(bytes);
}

result<std::string> saved_text(std::string_view octets) {
  if (const auto other = encoding_of(octets)) return decoded(octets, *other);
  if (octets.starts_with(byte_order_mark)) octets.remove_prefix(byte_order_mark.size());
  for (auto rest = octets; !rest.empty();) {
    const auto size = character_size(rest);
    if (size == 0) {
      return refused(position_in(octets, octets.size() - rest.size()) +
                     " has a character that is not UTF-8: save the file as UTF-8");
    }
    rest.remove_prefix(size);
  }
  return std::string{octets};
}

}  // namespace posthorn
