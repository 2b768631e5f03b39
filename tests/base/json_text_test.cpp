#include "base/json_text.hpp"

#include "base/random.hpp"
#include "tests/mailbox/printed_result.hpp"

#include <boost/json/parse.hpp>
#include <catch2/catch_test_macros.hpp>

#include <bit>
#include <cmath>
#include <cstdint>
#include <string>

namespace json_text_test {

using namespace posthorn;

namespace {

namespace json = boost::json;

std::string complaint(std::string_view text) {
  const auto out = json_value(text);
  return out ? "" : out.error().text;
}

}  // namespace

TEST_CASE("whatever octets a text has, its JSON can be read", "[json]") {
  const json::object odd{{"name\xff", "a\xfe\"\n"}, {"list", json::array{"\xc3", "é"}}};
  const auto text = json_text(odd);
  const auto read = json::parse(text);
  CHECK(read.at("name\\xFF") == "a\\xFE\"\n");
  CHECK(read.at("list") == json::array{"\\xC3", "é"});
  CHECK(json_text(json::array{"é"}) == "[\"é\"]");
  const std::string all = "\"\\/\b\f\n\r\t\x01\x1f\x7f€\U0001F600";
  CHECK(json::parse(json_text(json::object{{all, all}})) == json::object{{all, all}});
}

TEST_CASE("numbers are written as people write them", "[json]") {
  CHECK(json_text(json::array{1, -5, UINT64_MAX, 36.8, 25.0, 0.1, -0.5, nullptr, true}) ==
        "[1,-5,18446744073709551615,36.8,25.0,0.1,-0.5,null,true]");
  CHECK(json_text(json::value(json::object{{"a", json::object{}}, {"b", json::array{}}})) ==
        R"({"a":{},"b":[]})");
}

TEST_CASE("a number is read as the nearest double, and survives being written and read", "[json]") {
  CHECK(json_value("[0.30000000000000004,-1.2345678901234567e-300]").value() ==
        json::array{0.30000000000000004, -1.2345678901234567e-300});
  CHECK(json_value(std::string(62, '5') + "10").value() == json::value(5.555555555555555555555e63));
  std::uint64_t state = 1;
  std::size_t changed_count = 0;
  for (int i = 0; i < 10'000; ++i) {
    const auto number = std::bit_cast<double>(next_random(state));
    if (!std::isfinite(number)) continue;
    if (json_value(json_text(json::value(number))).value() != json::value(number)) ++changed_count;
  }
  CHECK(changed_count == 0);
}

TEST_CASE("a number beyond the range of a double stays a number", "[json]") {
  CHECK(json_text(json_value("[1e999,-1e999,1e-999,0e999]").value()) ==
        "[1.7976931348623157e+308,-1.7976931348623157e+308,0.0,0.0]");
}

TEST_CASE("a mistake in JSON is told with its position, its cause and what to do", "[json]") {
  CHECK(complaint("{}\r\n ").empty());
  CHECK(complaint("") == "line 1, column 1: it is empty");
  CHECK(complaint(" \n ").find("it is empty") != std::string::npos);
  CHECK(complaint("{\n  \"a\": 1,\n}") ==
        "line 2, column 9: there is a trailing comma before the closing }: remove it");
  CHECK(complaint("{\"a\": [1, 2, ]}") ==
        "line 1, column 12: there is a trailing comma before the closing ]: remove it");
  CHECK(complaint("{\"é\": 'a'}") ==
        "line 1, column 7: strings and keys need double quotes, not single quotes");
  CHECK(complaint("{'a': 1}") == "line 1, column 2: strings and keys need double quotes, not single quotes");
  CHECK(complaint("{\n// queues\n\"a\": 1}") == "line 2, column 1: JSON has no comments: remove it");
  CHECK(complaint("{\n\"a\": 1 # one\n}") == "line 2, column 8: JSON has no comments: remove it");
  CHECK(complaint("{\"a\": /* one */ 1}") == "line 1, column 7: JSON has no comments: remove it");
  CHECK(complaint("{\n\"a\": [1").starts_with("line 2, column 8: it ends unexpectedly"));
  CHECK(complaint("{\n\"a\": 1\n\"b\": 2}") == "line 3, column 1: a comma or a colon is missing before it");
  CHECK(complaint("{\"a\": True}") == "line 1, column 7: True is not JSON: write true");
  CHECK(complaint("{\"a\": None}") == "line 1, column 7: None is not JSON: write null");
  CHECK(complaint("{\"a\": NaN}").ends_with("NaN is not a JSON number: write a number or null"));
  CHECK(complaint("```json\n{}\n```").find("Markdown") != std::string::npos);
  CHECK(complaint("{a: 1}") ==
        "line 1, column 2: 'a' is not expected there: strings and keys need double quotes");
  CHECK(complaint("{\"a\": “b”}").find("typographic") != std::string::npos);
  CHECK(complaint("{\"a\":\u00A01}").find("no-break space") != std::string::npos);
  CHECK(complaint("{\"a\": \"b\nc\"}").find("line break") != std::string::npos);
  CHECK(complaint("<html>") ==
        "line 1, column 1: this is HTML or XML, not JSON: was a web page saved instead?");
  CHECK(complaint("{} {}") == "line 1, column 4: unexpected text after the end of the JSON: remove it");
  CHECK(complaint(std::string(100'000, '[')).find("more than 100 levels of nested brackets") !=
        std::string::npos);
}

}  // namespace json_text_test
