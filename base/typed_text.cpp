#include "base/typed_text.hpp"

#include "base/utf8.hpp"

#include <cstddef>

namespace posthorn {
namespace {

bool is_odd_space(char32_t c) {
  return c == 0xA0 || c == 0x1680 || (c >= 0x2000 && c <= 0x200A) || c == 0x2028 || c == 0x2029 ||
         c == 0x202F || c == 0x205F || c == 0x3000;
}
bool is_invisible(char32_t c) { return (c >= 0x200B && c <= 0x200F) || c == 0x2060 || c == 0xFEFF; }
bool is_space(char32_t c) { return c == ' ' || (c >= '\t' && c <= '\r'); }
bool is_odd_hyphen(char32_t c) { return (c >= 0x2010 && c <= 0x2015) || c == 0x2212; }
bool is_odd_quote(char32_t c) {
  return (c >= 0x2018 && c <= 0x201F) || c == 0xAB || c == 0xBB || c == 0x2039 || c == 0x203A;
}

}  // namespace

std::string with_plain_spaces(std::string_view text) {
  std::string out;
  while (!text.empty()) {
    const auto before = text;
    const auto character = take_character(text);
    if (is_invisible(character)) continue;
    if (is_odd_space(character))
      out += ' ';
    else
      out += before.substr(0, before.size() - text.size());
  }
  const auto is_outside = [](char c) { return is_space(static_cast<unsigned char>(c)); };
  while (!out.empty() && is_outside(out.back())) out.pop_back();
  std::size_t first = 0;
  while (first < out.size() && is_outside(out[first])) ++first;
  return out.substr(first);
}

std::vector<std::string> words_of(std::string_view text) {
  std::vector<std::string> out;
  std::string word;
  const auto end_word = [&] {
    if (!word.empty()) out.push_back(std::move(word));
    word.clear();
  };
  for (const char c : with_plain_spaces(text)) {
    if (c == ',' || is_space(static_cast<unsigned char>(c)))
      end_word();
    else
      word += c;
  }
  end_word();
  return out;
}

std::string slip_of_copying(std::span<const std::string> arguments) {
  for (std::size_t i = 0; i < arguments.size(); ++i) {
    std::string_view rest = arguments[i];
    for (bool is_first = true; !rest.empty(); is_first = false) {
      const auto character = take_character(rest);
      const char* const what = is_first && is_odd_hyphen(character) ? "starts with a typographic dash: type -"
                               : is_odd_quote(character)            ? "has typographic quotes: type ' or \""
                               : is_odd_space(character) || is_invisible(character)
                                   ? "contains a no-break or invisible space: type a plain space"
                                   : nullptr;
      // The argument may be a password, so it is not quoted.
      if (what != nullptr) return "argument " + std::to_string(i + 1) + ' ' + what;
    }
  }
  return {};
}

std::string in_capitals(std::string_view text) {
  std::string out{text};
  for (char& c : out) {
    if (c >= 'a' && c <= 'z') c = static_cast<char>(c - 'a' + 'A');
  }
  return out;
}

}  // namespace posthorn
