#include "base/utf8.hpp"

#include "base/readable_text.hpp"

#include <cstddef>

namespace posthorn {

char32_t take_character(std::string_view& rest) noexcept {
  const auto size = character_size(rest);
  const auto lead = static_cast<unsigned char>(rest.front());
  char32_t out = size < 2 ? lead : lead & (0xFFU >> (size + 1));
  for (std::size_t i = 1; i < size; ++i) out = out << 6U | (static_cast<unsigned char>(rest[i]) & 0x3FU);
  rest.remove_prefix(size == 0 ? 1 : size);
  return size == 0 ? replacement_character : out;
}

}  // namespace posthorn
