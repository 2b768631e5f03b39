#include "base/error_info.hpp"

#include "base/json_parse.hpp"
#include "base/readable_text.hpp"

#include <algorithm>
#include <cstdint>
#include <cstdio>

namespace posthorn {

namespace {

constexpr std::string_view code_prefix = "error-code=", data_prefix = " data=", info_end = " | ";
constexpr std::size_t code_size_max = 64, data_size_max = 2048, data_depth_max = 64;

bool is_error_code(std::string_view code) {
  return !code.empty() && code.size() <= code_size_max && std::ranges::all_of(code, [](char c) {
    return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9') ||
           std::string_view{"_.:-"}.find(c) != std::string_view::npos;
  });
}

bool is_plain_data_character(char c) { return c >= ' ' && c <= '~' && c != '|'; }

void append_code_unit(std::string& to, std::uint32_t unit) {
  char text[8];
  std::snprintf(text, sizeof text, "\\u%04x", unit & 0xffffU);
  to += text;
}

// `json` is valid. The result has no white space, and numbers keep their digits.
std::string escaped_data(std::string_view json) {
  std::string out;
  bool is_in_string = false;
  for (std::size_t at = 0; at < json.size();) {
    if (const char c = json[at]; !is_in_string || is_plain_data_character(c)) {
      const std::size_t size = c == '\\' ? 2 : 1;
      if (c == '"') is_in_string = !is_in_string;
      if (is_in_string || c > ' ') out += json.substr(at, size);
      at += size;
      continue;
    }
    const auto first = static_cast<unsigned char>(json[at++]);
    const unsigned following = first < 0x80 ? 0 : first < 0xe0 ? 1 : first < 0xf0 ? 2 : 3;
    std::uint32_t point = following == 0 ? first : first & (0x3fU >> following);
    for (unsigned n = 0; n < following; ++n)
      point = point << 6U | (static_cast<unsigned char>(json.at(at++)) & 0x3fU);
    if (point > 0xffff) append_code_unit(out, 0xd7c0 + (point >> 10U));
    append_code_unit(out, point > 0xffff ? 0xdc00 + (point & 0x3ffU) : point);
  }
  return out;
}

std::string plain_reason(std::string_view text) {
  return (text.starts_with(code_prefix) ? " " : "") + std::string{text};
}

}  // namespace

std::size_t size_of_error_info(std::string_view reason) noexcept {
  constexpr auto size_max =
      code_prefix.size() + code_size_max + data_prefix.size() + data_size_max + info_end.size();
  if (!reason.starts_with(code_prefix)) return 0;
  const auto end = reason.substr(0, size_max).find(info_end);
  return end == std::string_view::npos ? 0 : end + info_end.size();
}

reason_parts read_reason(std::string_view reason) {
  const auto size = size_of_error_info(reason);
  if (size == 0) return {std::string{reason}};
  const auto given = reason.substr(code_prefix.size(), size - code_prefix.size() - info_end.size());
  const auto code = given.substr(0, given.find(data_prefix));
  const bool has_data = code.size() != given.size();
  const auto data = has_data ? given.substr(code.size() + data_prefix.size()) : std::string_view{};
  if (!is_error_code(code) || data.size() > data_size_max ||
      !std::ranges::all_of(data, is_plain_data_character) ||
      (has_data && !is_valid_json(data, data_depth_max)))
    return {std::string{reason}};
  return {std::string{reason.substr(size)}, error_info{std::string{code}, std::string{data}}};
}

std::string write_reason(std::string_view text, const std::optional<error_info>& info) {
  if (!info) return plain_reason(text);
  const auto without_info = [text](const std::string& why) {
    return plain_reason(text) + " (its code and data are left out: " + why + ')';
  };
  if (!is_error_code(info->code))
    return without_info("a code must have 1 to 64 ASCII letters, digits, '_', '.', ':' and '-'");
  auto out = std::string{code_prefix} + info->code;
  if (!info->data.empty()) {
    if (!is_utf8(info->data) || !is_valid_json(info->data, data_depth_max))
      return without_info("the data must be JSON of at most 64 levels");
    const auto data = escaped_data(info->data);
    if (data.size() > data_size_max)
      return without_info("the data has " + std::to_string(data.size()) + " bytes, and the limit is " +
                          std::to_string(data_size_max));
    out.append(data_prefix).append(data);
  }
  return out.append(info_end).append(text);
}

std::string reason_with_context(std::string_view context, std::string_view reason) {
  return std::string{reason}.insert(size_of_error_info(reason), context);
}

}  // namespace posthorn
