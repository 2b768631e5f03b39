#include "base/typed_text.hpp"

#include "base/utf8.hpp"

#include <catch2/catch_test_macros.hpp>

#include <string>
#include <vector>

namespace typed_text_test {

using namespace posthorn;
using namespace std::string_literals;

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

TEST_CASE("octets that belong to no character are taken one by one", "[utf8]") {
  std::string_view rest = "a\xC3\xA9\xF0\x9F\x93\xAF\xC0\x80\xED\xA0\x80";
  std::vector<char32_t> seen;
  while (!rest.empty()) seen.push_back(take_character(rest));
  constexpr auto none = replacement_character;
  CHECK(seen == std::vector<char32_t>{'a', 0xE9, 0x1F4EF, none, none, none, none, none});
}

}  // namespace typed_text_test
