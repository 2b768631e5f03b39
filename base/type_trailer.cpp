#include "base/type_trailer.hpp"

#include "base/json_parse.hpp"

namespace posthorn {

namespace {

constexpr std::string_view trailer_digits = " \t", trailer_marker = "\t \t\t \t  ";
constexpr std::size_t trailer_digits_per_byte = 8;

// `run` consists of spaces and tabs.
bool is_type_trailer(std::string_view run) {
  return run.size() > trailer_marker.size() && run.size() % trailer_digits_per_byte == 0 &&
         run.starts_with(trailer_marker);
}

}  // namespace

std::string_view without_type_trailer(std::string_view body) {
  const auto last = body.find_last_not_of(trailer_digits);
  const auto size = last == body.npos ? 0 : last + 1;
  return is_type_trailer(body.substr(size)) ? body.substr(0, size) : body;
}

std::string_view with_following_trailer(std::string_view json, std::string_view value) {
  const auto rest = json.substr(static_cast<std::size_t>(value.data() - json.data()) + value.size());
  const auto run = rest.substr(0, rest.find_first_not_of(trailer_digits));
  return {value.data(), value.size() + (is_type_trailer(run) ? run.size() : 0)};
}

std::optional<std::string> types_in_trailer(std::string_view body) {
  auto digits = body.substr(without_type_trailer(body).size());
  if (digits.empty()) return std::nullopt;
  digits.remove_prefix(trailer_marker.size());
  std::string out;
  for (; !digits.empty(); digits.remove_prefix(trailer_digits_per_byte)) {
    unsigned byte = 0;
    for (const char digit : digits.substr(0, trailer_digits_per_byte))
      byte = byte << 1U | (digit == '\t' ? 1U : 0U);
    out += static_cast<char>(byte);
  }
  if (!out.starts_with('{') || !is_valid_json(out, type_trailer_depth_max)) return std::nullopt;
  // In valid JSON, a line break is only white space.
  std::erase_if(out, [](char c) { return c == '\n' || c == '\r'; });
  return out;
}

std::string type_trailer_of(std::string_view types) {
  std::string out{trailer_marker};
  out.reserve(trailer_digits_per_byte * (types.size() + 1));
  for (const char c : types) {
    for (unsigned bit = 0x80; bit != 0; bit >>= 1U)
      out += (static_cast<unsigned char>(c) & bit) != 0 ? '\t' : ' ';
  }
  return out;
}

}  // namespace posthorn
