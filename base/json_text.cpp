#include "base/json_text.hpp"

#include "base/json_parse.hpp"
#include "base/readable_text.hpp"

#include <algorithm>
#include <array>
#include <cstddef>

namespace posthorn {

namespace {

namespace json = boost::json;

// Tables of AMQP stand up to 64 deep in each other, and a file of definitions has them on its fourth level.
constexpr std::size_t depth_max = 100;

constexpr std::string_view blanks = " \t\r\n";

bool is_letter(char c) { return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || c == '_'; }

// Where the parser gave up, and why a person may have written what stands there.
class mistake {
public:
  mistake(std::string_view text, std::size_t at) : text_{text}, at_{std::min(at, text.size())} {}

  std::string described(const boost::system::error_code& why) {
    const auto what = cause(why);
    return position_in(text_, at_) + ": " + what;
  }

private:
  std::string cause(const boost::system::error_code& why) {
    if (text_.find_first_not_of(blanks) == std::string_view::npos) return "it is empty";
    if (why == json::error::incomplete) {
      at_ = text_.find_last_not_of(blanks) + 1;
      return "it ends unexpectedly: is the file truncated, or a closing bracket missing?";
    }
    if (why == json::error::too_deep) {
      return "more than " + std::to_string(depth_max) + " levels of nested brackets";
    }
    const auto last = at_ == 0 ? std::string_view::npos : text_.find_last_not_of(blanks, at_ - 1);
    const char before = last == std::string_view::npos ? '\0' : text_[last];
    const auto rest = text_.substr(at_);
    if (rest.empty()) return "it ends unexpectedly";
    const char here = rest.front();
    if (before == ',' && (here == '}' || here == ']')) {
      at_ = last;
      return std::string{"there is a trailing comma before the closing "} + here + ": remove it";
    }
    if (static_cast<unsigned char>(here) < 0x20 && blanks.find(here) == std::string_view::npos) {
      return "unexpected control character: remove it";
    }
    if (here == '\n' || here == '\r' || here == '\t') {
      return "a string contains a line break or a tab: write \\n or \\t, or close its quotes";
    }
    if (here == '/' || here == '#') return "JSON has no comments: remove it";
    if (here == '\'') return "strings and keys need double quotes, not single quotes";
    if (rest.starts_with("\xE2\x80\x9C") || rest.starts_with("\xE2\x80\x9D") ||
        rest.starts_with("\xE2\x80\x9E")) {
      return "strings and keys need straight double quotes, not typographic ones";
    }
    if (rest.starts_with("\xC2\xA0")) return "unexpected no-break space: replace it with a plain space";
    if (here == '`') return "this is a Markdown code fence: copy the text without the lines with ```";
    if (here == '<' && before == '\0') return "this is HTML or XML, not JSON: was a web page saved instead?";
    if (why == json::error::extra_data) return "unexpected text after the end of the JSON: remove it";
    const bool is_value =
        here == '"' || here == '{' || here == '[' || here == '-' || (here >= '0' && here <= '9');
    const bool is_after_value = before == '"' || before == '}' || before == ']' ||
                                (before >= '0' && before <= '9') || is_letter(before);
    if (is_value && is_after_value) return "a comma or a colon is missing before it";
    if (is_letter(here) || is_letter(before)) return about_word();
    return "'" + one_line(rest.substr(0, std::max<std::size_t>(1, character_size(rest)))) +
           "' is not expected there";
  }

  // The parser stops within a word that begins as a known one.
  std::string about_word() {
    while (at_ > 0 && is_letter(text_[at_ - 1])) --at_;
    auto end = at_;
    while (end < text_.size() && is_letter(text_[end])) ++end;
    const auto word = text_.substr(at_, std::min<std::size_t>(end - at_, 40));
    struct other {
      std::string_view written, meant;
    };
    constexpr std::array others = {other{"True", "true"},      other{"False", "false"}, other{"None", "null"},
                                   other{"TRUE", "true"},      other{"FALSE", "false"}, other{"NULL", "null"},
                                   other{"undefined", "null"}, other{"Null", "null"},   other{"nil", "null"}};
    for (const auto& [written, meant] : others) {
      if (word == written) return std::string{written} + " is not JSON: write " + std::string{meant};
    }
    if (word == "NaN" || word == "Infinity")
      return std::string{word} + " is not a JSON number: write a number or null";
    return "'" + std::string{word} + "' is not expected there: strings and keys need double quotes";
  }

  std::string_view text_;
  std::size_t at_;
};

}  // namespace

result<json::value> json_value(std::string_view text) {
  auto parsed = parse_json(text, depth_max);
  if (parsed.failure) return refused(mistake{text, parsed.end}.described(parsed.failure));
  return std::move(parsed.value);
}

}  // namespace posthorn
