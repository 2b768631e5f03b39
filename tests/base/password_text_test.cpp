#include "base/password_text.hpp"

#include <catch2/catch_test_macros.hpp>

#include <sstream>
#include <string>

namespace password_text_test {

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
  CHECK(posthorn::password_from("s3cret \r\n \n\n").value() == "s3cret ");
  CHECK(why("a\tb").find("control") != std::string::npos);
  CHECK(why("M\xFCnchen\n").find("UTF-8") != std::string::npos);
}

}  // namespace password_text_test
