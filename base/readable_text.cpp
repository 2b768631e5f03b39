#include "base/readable_text.hpp"

#include <algorithm>

namespace posthorn {

namespace {

unsigned octet(char c) { return static_cast<unsigned char>(c); }

void append_escaped(std::string& out, char c) {
  constexpr std::string_view digits = "0123456789ABCDEF";
  out += "\\x";
  out += digits[octet(c) >> 4U];
  out += digits[octet(c) & 15U];
}

// `c` is one whole character.
bool is_control(std::string_view c) {
  if (c.size() == 1) return octet(c[0]) < 0x20 || c[0] == 0x7f;
  if (c.size() == 2) return octet(c[0]) == 0xC2 && octet(c[1]) < 0xA0;  // U+0080 to U+009F
  if (c.size() != 3 || octet(c[0]) != 0xE2) return false;
  const auto second = octet(c[1]), third = octet(c[2]);
  // Ends of lines and paragraphs (U+2028, U+2029), and what turns the direction (U+202A to U+202E, U+2066 to U+2069).
  return (second == 0x80 && third >= 0xA8 && third <= 0xAE) ||
         (second == 0x81 && third >= 0xA6 && third <= 0xA9);
}

// Calls on_character with each whole character, and on_other with each octet that belongs to none.
template <class OnCharacter, class OnOther>
void walk(std::string_view text, OnCharacter on_character, OnOther on_other) {
  while (!text.empty()) {
    const auto size = character_size(text);
    if (size == 0) {
      on_other(text.front());
    } else {
      on_character(text.substr(0, size));
    }
    text.remove_prefix(std::max<std::size_t>(size, 1));
  }
}

}  // namespace

std::size_t character_size(std::string_view text) noexcept {
  if (text.empty()) return 0;
  const auto lead = octet(text[0]);
  if (lead < 0x80) return 1;
  const std::size_t size = lead >= 0xC2 && lead < 0xE0   ? 2
                           : (lead & 0xF0U) == 0xE0      ? 3
                           : lead >= 0xF0 && lead < 0xF5 ? 4
                                                         : 0;
  if (size == 0 || text.size() < size) return 0;
  for (std::size_t i = 1; i < size; ++i) {
    if ((octet(text[i]) & 0xC0U) != 0x80U) return 0;
  }
  // These are no characters: longer spellings than needed, halves of pairs, and numbers beyond the last character.
  const auto second = octet(text[1]);
  if ((lead == 0xE0 && second < 0xA0) || (lead == 0xED && second >= 0xA0) ||
      (lead == 0xF0 && second < 0x90) || (lead == 0xF4 && second >= 0x90)) {
    return 0;
  }
  return size;
}

bool is_utf8(std::string_view text) noexcept {
  for (std::size_t at = 0; at < text.size();) {
    // The routing key of every message comes through here, and is nearly always ASCII.
    if (octet(text[at]) < 0x80) {
      ++at;
      continue;
    }
    const auto size = character_size(text.substr(at));
    if (size == 0) return false;
    at += size;
  }
  return true;
}

std::string_view cut_between_characters(std::string_view text, std::size_t size_max) noexcept {
  if (text.size() <= size_max) return text;
  for (std::size_t back = 1; back <= std::min<std::size_t>(3, size_max); ++back) {
    if (character_size(text.substr(size_max - back)) > back) return text.substr(0, size_max - back);
  }
  return text.substr(0, size_max);
}

std::string position_in(std::string_view text, std::size_t at) {
  const auto before = text.substr(0, at);
  const auto line = 1 + std::count(before.begin(), before.end(), '\n');
  const auto end = before.rfind('\n');
  std::size_t column = 1;
  for (auto rest = before.substr(end == std::string_view::npos ? 0 : end + 1); !rest.empty(); ++column) {
    rest.remove_prefix(std::max<std::size_t>(1, character_size(rest)));
  }
  return "line " + std::to_string(line) + ", column " + std::to_string(column);
}

std::string utf8_text(std::string_view octets) {
  if (is_utf8(octets)) return std::string{octets};
  std::string out;
  walk(
      octets, [&](std::string_view character) { out += character; }, [&](char c) { append_escaped(out, c); });
  return out;
}

std::string one_line(std::string_view octets) {
  std::string out;
  out.reserve(octets.size());
  walk(
      octets,
      [&](std::string_view character) { out += is_control(character) ? std::string_view{"?"} : character; },
      [&](char c) { append_escaped(out, c); });
  return out;
}

std::string label_text(std::string_view octets) {
  const auto begins_escape = [](std::string_view rest) {
    constexpr std::string_view digits = "0123456789ABCDEF";
    if (rest.size() < 4 || !rest.starts_with("\\x")) return false;
    return rest.starts_with("\\x5C") || (digits.find(rest[2], 8) != std::string_view::npos &&
                                         digits.find(rest[3]) != std::string_view::npos);
  };
  std::string distinct;
  for (std::size_t at = 0; at < octets.size(); ++at) {
    distinct += octets[at];
    if (octets[at] == '\\' && begins_escape(octets.substr(at))) distinct += "x5C";
  }
  std::string out;
  for (const char c : utf8_text(distinct)) {
    if (c == '\\' || c == '"') out += '\\';
    if (c == '\n') {
      out += "\\n";
    } else {
      out += c;
    }
  }
  return out;
}

std::string header_text(std::string_view octets) {
  std::string out;
  walk(
      octets,
      [&](std::string_view c) {
        out += c.size() == 1 && !is_control(c) && c != "\"" && c != "\\" ? c : std::string_view{"?"};
      },
      [&](char) { out += '?'; });
  return out;
}

}  // namespace posthorn
