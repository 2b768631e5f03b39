#include "base/typed_text.hpp"

#include "base/utf8.hpp"
#include "node/config/password_text.hpp"

#include <catch2/catch_test_macros.hpp>

#include <sstream>
#include <string>
#include <vector>

namespace typed_text_test {

using namespace posthorn;
using namespace std::string_literals;

namespace {

// As PowerShell writes a text of ASCII.
std::string utf16(std::string_view text, bool is_little) {
  std::string out = is_little ? "\xFF\xFE" : "\xFE\xFF";
  for (const char c : text) out += is_little ? std::string{c, '\0'} : std::string{'\0', c};
  return out;
}

std::string line_of(const std::string& bytes) {
  std::istringstream in{bytes};
  return password_in_line(in).value();
}

}  // namespace

TEST_CASE("odd spaces are plain ones, and none surround the text", "[typed_text]") {
  CHECK(with_plain_spaces(" 64\xC2\xA0MiB\r\n") == "64 MiB");
  CHECK(with_plain_spaces("\xE2\x80\xAF\xE3\x80\x80x\xE2\x80\x8B") == "x");
  CHECK(with_plain_spaces("Köln é") == "Köln é");
}

TEST_CASE("words are separated by commas or spaces", "[typed_text]") {
  const std::vector<std::string> both{"administrator", "monitoring"};
  CHECK(words_of("administrator monitoring") == both);
  CHECK(words_of("administrator,monitoring") == both);
  CHECK(words_of(" administrator ,\xC2\xA0monitoring,") == both);
  CHECK(words_of(" ,").empty());
}

TEST_CASE("an argument that a web page has changed is told", "[typed_text]") {
  CHECK(slip_of_copying(std::vector{"users"s, "list"s, "Köln"s}).empty());
  CHECK(slip_of_copying(std::vector{"–-json"s}).find("starts with a typographic dash") != std::string::npos);
  CHECK(slip_of_copying(std::vector{"users\xC2\xA0list"s}).find("no-break") != std::string::npos);
  CHECK(slip_of_copying(std::vector{"“.*”"s}).find("quotes") != std::string::npos);
}

TEST_CASE("a password has no mark, and not the line end that an editor adds", "[password_text]") {
  for (const auto& bytes : {"s3cret"s, "s3cret\n"s, "s3cret\r\n"s, "\xEF\xBB\xBFs3cret\n"s,
                            utf16("s3cret\r\n", true), utf16("s3cret", false)}) {
    CAPTURE(bytes);
    CHECK(password_from(bytes).value() == "s3cret");
    CHECK(line_of(bytes) == "s3cret");
  }
  CHECK(password_from(" with spaces \n").value() == " with spaces ");
  CHECK(line_of("first\nsecond\n") == "first");
  CHECK(line_of(utf16("first\r\nsecond\r\n", true)) == "first");
}

TEST_CASE("what nobody could type as a password is refused with the reason", "[password_text]") {
  const auto why = [](const std::string& bytes) { return password_from(bytes).error().text; };
  CHECK(why("").find("empty") != std::string::npos);
  CHECK(why("\r\n").find("empty") != std::string::npos);
  CHECK(why("one\ntwo\n").find("more than one line") != std::string::npos);
  CHECK(why("s3cret\n\n").find("more than one line") != std::string::npos);
  CHECK(why("a\tb").find("control") != std::string::npos);
  CHECK(why("M\xFCnchen\n").find("UTF-8") != std::string::npos);
}

TEST_CASE("octets that belong to no character are taken one by one", "[utf8]") {
  std::string_view rest = "a\xC3\xA9\xF0\x9F\x93\xAF\xC0\x80\xED\xA0\x80";
  std::vector<char32_t> seen;
  while (!rest.empty()) seen.push_back(take_character(rest));
  constexpr auto none = replacement_character;
  CHECK(seen == std::vector<char32_t>{'a', 0xE9, 0x1F4EF, none, none, none, none, none});
}

}  // namespace typed_text_test
