#include "base/json_numbers.hpp"
#include "base/json_parse.hpp"
#include "base/json_text.hpp"

#include <catch2/catch_test_macros.hpp>

namespace json_numbers_test {

using namespace posthorn;

std::string passed_on(std::string_view text) {
  return with_digits_of(text, json_text(parse_json(text).value));
}

TEST_CASE("JSON that is passed on keeps the digits of its numbers", "[json]") {
  for (const auto* text : {R"({"a":1.123456789012345678,"b":[99999999999999.99,99999999999999.98]})",
                           R"([123456789012345678901234567890,18446744073709551615,-5])",
                           R"({"1.123456789012345678\"":0.10000000000000000001,"b":0.1})"})
    CHECK(passed_on(text) == text);
  // The hash of a repeated request depends on its text.
  CHECK(passed_on("[19.90, 1e2]") == json_text(parse_json("[19.90, 1e2]").value));
}

bool fits(std::string_view text) { return check_numbers_fit_doubles(text).has_value(); }

TEST_CASE("a number fits a double unless a digit would change", "[json]") {
  CHECK(fits(R"([19.90, 0.10000000000000001, 0.30000000000000004, 18446744073709551615])"));
  CHECK(fits(R"("99999999999999.99")"));
  CHECK_FALSE(fits("[99999999999999.99]"));
  CHECK_FALSE(fits("123456789012345678901234567890"));
}

}  // namespace json_numbers_test
