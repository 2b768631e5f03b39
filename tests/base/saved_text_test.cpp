#include "base/saved_text.hpp"

#include "tests/mailbox/printed_result.hpp"

#include <catch2/catch_test_macros.hpp>

#include <string>

namespace saved_text_test {

using namespace posthorn;
using namespace std::string_view_literals;

namespace {

std::string in_utf16(std::u16string_view text, bool is_big_endian) {
  std::string out;
  for (const char16_t unit : text) {
    const char high = static_cast<char>(unit >> 8), low = static_cast<char>(unit & 0xFF);
    out += is_big_endian ? high : low;
    out += is_big_endian ? low : high;
  }
  return out;
}

}  // namespace

TEST_CASE("a text is the same in whatever way it was saved", "[saved]") {
  const std::string text = "{\"name\": \"жар 注文 \U0001F426\"}\r\n";
  const std::u16string wide = u"{\"name\": \"жар 注文 \U0001F426\"}\r\n";
  CHECK(saved_text(text).value() == text);
  CHECK(saved_text("\xEF\xBB\xBF" + text).value() == text);
  CHECK(saved_text("\xFF\xFE" + in_utf16(wide, false)).value() == text);
  CHECK(saved_text("\xFE\xFF" + in_utf16(wide, true)).value() == text);
  CHECK(saved_text(in_utf16(wide, false)).value() == text);
  CHECK(saved_text(in_utf16(wide, true)).value() == text);
  CHECK(saved_text("\xFF\xFE\0\0a\0\0\0\x26\xF4\x01\0"sv).value() == "a\U0001F426");
  CHECK(saved_text("").value().empty());
  CHECK(saved_text("a").value() == "a");
}

TEST_CASE("what is no text of Unicode is refused with its line", "[saved]") {
  CHECK(saved_text("{\n\"a\": \"caf\xe9\"}").error().text ==
        "line 2, column 10 has a character that is not UTF-8: save the file as UTF-8");
  CHECK(saved_text("\xFF\xFE{\0\n"sv).error().text.find("truncated") != std::string::npos);
  CHECK(saved_text("\xFF\xFE{\0\n\0\0\xD8"sv).error().text.starts_with("line 2, column 1 is not the UTF-16"));
  CHECK(saved_text("\xFF\xFE\0\0\0\0\x11\0"sv).has_error());
}

}  // namespace saved_text_test
