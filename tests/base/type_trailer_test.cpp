// The vectors that all languages share are in tests/scenarios/type_trailers.json.
#include "base/type_trailer.hpp"

#include <catch2/catch_test_macros.hpp>

namespace type_trailer_test {

using namespace posthorn;

TEST_CASE("a value inside of JSON gets only the trailer that directly follows it", "[type_trailer]") {
  const auto value_before = [](const std::string& rest) {
    const auto json = "[1" + rest;
    return std::string{with_following_trailer(json, std::string_view{json}.substr(1, 1))};
  };
  const auto trailer = type_trailer_of("{}");
  CHECK(value_before(trailer + ",2]") == '1' + trailer);
  CHECK(value_before("]" + trailer) == "1");
  CHECK(value_before(' ' + trailer + ']') == "1");
  CHECK(value_before("  ]") == "1");
}

TEST_CASE("the types of a trailer fit into a line of an export", "[type_trailer]") {
  const auto types_of = [](const std::string& json) {
    return types_in_trailer('1' + type_trailer_of(json)).value_or("none");
  };
  const auto nested = [](std::size_t depth) {
    return R"({"a":)" + std::string(depth - 1, '[') + std::string(depth - 1, ']') + '}';
  };
  CHECK(types_of("{\r\n\"a\":1}") == R"({"a":1})");
  CHECK(types_of(R"({},"actor":"other/1","x":{})") == "none");
  CHECK(types_of(nested(type_trailer_depth_max)) == nested(type_trailer_depth_max));
  CHECK(types_of(nested(type_trailer_depth_max + 1)) == "none");
}

}  // namespace type_trailer_test
