#include "base/readable_text.hpp"

#include <catch2/catch_test_macros.hpp>

#include <string>

namespace readable_text_test {

using namespace posthorn;
using namespace std::string_view_literals;

TEST_CASE("what is UTF-8 stays, and what is not is shown octet by octet", "[readable]") {
  for (const auto text : {""sv, "orders"sv, "жар-птица"sv, "注文"sv, "\U0001F426"sv, "\0\n\x7f"sv}) {
    CHECK(is_utf8(text));
    CHECK(utf8_text(text) == text);
  }
  CHECK(utf8_text("a\xff\xfe") == "a\\xFF\\xFE");
  CHECK(utf8_text("\xe9t\xc3\xa9") == "\\xE9té");
  // A shorter spelling exists, half of a pair, beyond the last character, cut off, and without a beginning.
  for (const auto none : {"\xc0\xaf"sv, "\xe0\x80\x80"sv, "\xed\xa0\x80"sv, "\xf4\x90\x80\x80"sv,
                          "\xf0\x80\x80\x80"sv, "\xe6\xb3"sv, "\x80"sv, "\xf5\x80\x80\x80"sv}) {
    CHECK_FALSE(is_utf8(none));
    CHECK(is_utf8(utf8_text(none)));
  }
}

TEST_CASE("a text is cut between characters", "[readable]") {
  const std::string_view text = "a\xC3\xA9\xF0\x9F\x93\xAF";
  const std::size_t sizes[] = {0, 1, 1, 3, 3, 3, 3, 7, 7};
  for (std::size_t most = 0; most < std::size(sizes); ++most)
    CHECK(cut_between_characters(text, most) == text.substr(0, sizes[most]));
  CHECK(cut_between_characters("\x80\x80\x80\x80\x80", 4).size() == 4);
}

TEST_CASE("two names that differ stay different", "[readable]") {
  CHECK(utf8_text("q\xfe") != utf8_text("q\xff"));
}

TEST_CASE("a line stays one, and does nothing to a terminal", "[readable]") {
  CHECK(one_line("a\nb\r\x1b[2J\x7f") == "a?b??[2J?");
  CHECK(one_line("ä\xC2\x9B\xC2\xA0") == "ä?\xC2\xA0");
  CHECK(one_line("a\u202Eb\u2028c\u2066d") == "a?b?c?d");
  CHECK(one_line("\xff") == "\\xFF");
}

TEST_CASE("a label's value can hold anything", "[readable]") {
  CHECK(label_text("a\"b\\c\nd\xff") == "a\\\"b\\\\c\\nd\\\\xFF");
}

TEST_CASE("a header is ASCII without what would end its text", "[readable]") {
  CHECK(header_text("a\"b\\c\r\nX: é\xff") == "a?b?c??X: ??");
}

TEST_CASE("different names give different labels", "[mailbox]") {
  CHECK(label_text("\xff") == R"(\\xFF)");
  CHECK(label_text(R"(\xFF)") == R"(\\x5CxFF)");
  CHECK(label_text(R"(\x5CxFF)") == R"(\\x5Cx5CxFF)");
  CHECK(label_text(R"(a\x41\xylophone\)") == R"(a\\x41\\xylophone\\)");
}

TEST_CASE("well-formed UTF-8 is told from everything else", "[readable]") {
  CHECK(is_utf8(""));
  CHECK(is_utf8("plain"));
  CHECK(is_utf8("caf\xC3\xA9 \xE2\x82\xAC \xF0\x9F\x90\xB0"));
  CHECK(is_utf8("\xED\x9F\xBF\xEE\x80\x80\xF4\x8F\xBF\xBF"));
  CHECK(is_utf8("\0"sv));
  CHECK_FALSE(is_utf8("\x80"));              // continues nothing
  CHECK_FALSE(is_utf8("\xC3"));              // cut short
  CHECK_FALSE(is_utf8("\xE2\x82"));          // cut short
  CHECK_FALSE(is_utf8("\xC3("));             // not continued
  CHECK_FALSE(is_utf8("\xC0\xAF"));          // overlong
  CHECK_FALSE(is_utf8("\xE0\x80\xAF"));      // overlong
  CHECK_FALSE(is_utf8("\xF0\x80\x80\xAF"));  // overlong
  CHECK_FALSE(is_utf8("\xED\xA0\x80"));      // a surrogate
  CHECK_FALSE(is_utf8("\xF4\x90\x80\x80"));  // beyond Unicode
  CHECK_FALSE(is_utf8("\xFF"));
}

}  // namespace readable_text_test
