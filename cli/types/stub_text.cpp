#include "cli/types/stub_text.hpp"

#include "base/readable_text.hpp"

#include <algorithm>
#include <cctype>

namespace posthorn::stubs {
namespace {

// The character has up to three bytes.
std::string unicode_escape(std::string_view character) {
  unsigned code = static_cast<unsigned char>(character.front()) & (0xFFU >> character.size());
  for (const char next : character.substr(1)) code = code << 6U | (static_cast<unsigned char>(next) & 0x3FU);
  constexpr std::string_view digits = "0123456789abcdef";
  std::string out = "\\u";
  for (const unsigned shift : {12U, 8U, 4U, 0U}) out += digits[code >> shift & 15U];
  return out;
}

}  // namespace

std::string identifier_of(std::string_view name, name_style style) {
  constexpr std::size_t size_max = 140;
  std::string out;
  int previous = ' ';
  for (const char byte : name.substr(0, size_max)) {
    const int c = static_cast<unsigned char>(byte);
    const bool begins_word =
        std::isalnum(previous) == 0 || (std::isupper(c) != 0 && std::isupper(previous) == 0);
    previous = c;
    if (std::isalnum(c) == 0) continue;
    if (style == name_style::snake) {
      if (begins_word && !out.empty()) out += '_';
      out += static_cast<char>(std::tolower(c));
    } else {
      out += static_cast<char>(begins_word ? std::toupper(c) : c);
    }
  }
  if (!is_plain_identifier(out)) out.insert(out.begin(), 'N');
  if (style != name_style::pascal) out.front() = static_cast<char>(std::tolower(out.front()));
  return out;
}

bool is_plain_identifier(std::string_view name) {
  return !name.empty() && std::isalpha(static_cast<unsigned char>(name.front())) != 0 &&
         std::ranges::all_of(name, [](unsigned char c) { return std::isalnum(c) != 0 || c == '_'; });
}

std::string string_literal(std::string_view text) {
  std::string out = "\"";
  while (!text.empty()) {
    const auto character = text.substr(0, std::max<std::size_t>(1, character_size(text)));
    text.remove_prefix(character.size());
    if (character == "\"" || character == "\\") out += '\\';
    if (character.size() < 4 && one_line(character) != character)
      out += unicode_escape(character);
    else
      out += character;
  }
  return out + '"';
}

std::string joined(const std::vector<std::string>& parts, std::string_view separator) {
  std::string out;
  for (const auto& one : parts) out.append(out.empty() ? "" : separator).append(one);
  return out;
}

bool name_scope::is_reserved(const std::string& name) const {
  return reserved_.find(' ' + name + ' ') != std::string_view::npos;
}

std::string name_scope::take(std::string wanted) {
  if (is_reserved(wanted)) wanted += '_';
  auto name = wanted;
  while (!uses_.emplace(name, 1).second) name = wanted + std::to_string(++uses_[wanted]);
  return name;
}

}  // namespace posthorn::stubs
