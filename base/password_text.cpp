#include "base/password_text.hpp"

#include "base/saved_text.hpp"
#include "base/utf8.hpp"

#include <algorithm>

namespace posthorn {
namespace {

// In UTF-16 a line end has two octets, of which the first or the second is zero.
std::string first_saved_line(std::istream& from) {
  std::string out;
  const auto is_at_end = [&] {
    if (!out.ends_with('\n') && !out.ends_with(std::string_view{"\n\0", 2})) return false;
    if (out.starts_with("\xFF\xFE"))
      return out.size() % 2 == 0 && out[out.size() - 2] == '\n' && out.back() == '\0';
    if (out.starts_with("\xFE\xFF")) return out.size() % 2 == 0 && out[out.size() - 2] == '\0';
    return out.ends_with('\n');
  };
  for (char c = 0; out.size() <= password_size_max && !is_at_end() && from.get(c);) out += c;
  return out;
}

}  // namespace

std::optional<std::string> password_fault(std::string_view text) {
  if (text.empty()) return "it is empty";
  while (!text.empty()) {
    const auto character = take_character(text);
    if (character == '\n' || character == '\r') return "it has more than one line";
    if (character < 0x20 || (character >= 0x7F && character < 0xA0)) return "it contains control characters";
    if (character == replacement_character) return "it is not UTF-8: save the file as UTF-8";
  }
  return std::nullopt;
}

result<std::string> password_from(std::string_view bytes) {
  const auto wrong = [](const std::string& why) { return refused("the password cannot be used: " + why); };
  if (bytes.size() > password_size_max) return wrong("it is longer than 64 KiB");
  auto text = saved_text(bytes);
  if (!text) return wrong(text.error().text);
  // Empty lines may follow, but spaces in the password's own line count.
  const auto line_end = std::min(text->find_first_of("\r\n"), text->size());
  if (text->find_first_not_of(" \t\r\n", line_end) == std::string::npos) text->erase(line_end);
  if (const auto fault = password_fault(*text)) return wrong(*fault);
  return text;
}

result<std::string> password_in_line(std::istream& from) { return password_from(first_saved_line(from)); }

}  // namespace posthorn
