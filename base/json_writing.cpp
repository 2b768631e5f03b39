// Values become text. Numbers are written as people write them: 36.8 and not 3.68E1, which some scripts do not read.
#include "base/json_text.hpp"
#include "base/readable_text.hpp"

#include <algorithm>
#include <charconv>
#include <cmath>
#include <cstddef>
#include <string>
#include <string_view>
#include <utility>

namespace posthorn {
namespace {

namespace json = boost::json;

class json_writer {
public:
  explicit json_writer(std::string& out) : out_{out} {}

  void write(const json::value& value) {
    switch (value.kind()) {
      case json::kind::null: out_ += "null"; break;
      case json::kind::bool_: out_ += value.get_bool() ? "true" : "false"; break;
      case json::kind::int64: number(value.get_int64()); break;
      case json::kind::uint64: number(value.get_uint64()); break;
      case json::kind::double_: real(value.get_double()); break;
      case json::kind::string: text(value.get_string()); break;
      case json::kind::array: write(value.get_array()); break;
      case json::kind::object: write(value.get_object()); break;
    }
  }
  void write(const json::array& all) {
    out_ += '[';
    bool is_first = true;
    for (const auto& each : all) {
      if (!std::exchange(is_first, false)) out_ += ',';
      write(each);
    }
    out_ += ']';
  }
  void write(const json::object& all) {
    out_ += '{';
    bool is_first = true;
    for (const auto& [name, value] : all) {
      if (!std::exchange(is_first, false)) out_ += ',';
      text(name);
      out_ += ':';
      write(value);
    }
    out_ += '}';
  }

private:
  template <class Number>
  void number(Number value) {
    char digits[32];
    out_.append(digits, std::to_chars(digits, digits + sizeof digits, value).ptr);
  }

  // A whole one keeps its point, for some readers tell counts from rates by it.
  void real(double value) {
    if (!std::isfinite(value)) {
      out_ += "null";
      return;
    }
    const auto before = out_.size();
    number(value);
    if (out_.find_first_of(".e", before) == std::string::npos) out_ += ".0";
  }

  static bool is_plain(char c) noexcept { return c >= 0x20 && c < 0x7f && c != '"' && c != '\\'; }

  void text(std::string_view rest) {
    out_ += '"';
    while (!rest.empty()) {
      const auto plain = static_cast<std::size_t>(
          std::find_if_not(rest.begin(), rest.end(), [](char c) { return is_plain(c); }) - rest.begin());
      out_.append(rest.substr(0, plain));
      rest.remove_prefix(plain);
      if (rest.empty()) break;
      rest.remove_prefix(special(rest));
    }
    out_ += '"';
  }

  // Gives how many octets it has written.
  std::size_t special(std::string_view rest) {
    constexpr std::string_view known = "\"\\\b\f\n\r\t", letters = "\"\\bfnrt";
    const char first = rest.front();
    if (const auto at = known.find(first); at != std::string_view::npos) {
      out_ += '\\';
      out_ += letters[at];
      return 1;
    }
    const auto size = character_size(rest);
    if (size == 0) {
      out_ += '\\' + utf8_text(rest.substr(0, 1));  // \\xff
      return 1;
    }
    if (size == 1 && static_cast<unsigned char>(first) < 0x20) {
      constexpr std::string_view digits = "0123456789abcdef";
      out_ += "\\u00";
      out_ += digits[static_cast<unsigned char>(first) >> 4U];
      out_ += digits[static_cast<unsigned char>(first) & 15U];
    } else {
      out_.append(rest.substr(0, size));
    }
    return size;
  }

  std::string& out_;
};

template <class Value>
std::string written(const Value& value) {
  std::string out;
  json_writer{out}.write(value);
  return out;
}

}  // namespace

std::string json_text(const json::value& value) { return written(value); }
std::string json_text(const json::object& value) { return written(value); }
std::string json_text(const json::array& value) { return written(value); }
void append_json_text(const json::object& value, std::string& out) { json_writer{out}.write(value); }

}  // namespace posthorn
