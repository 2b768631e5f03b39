#include "management/api/messaging/json_edit.hpp"

#include <catch2/catch_test_macros.hpp>

namespace json_edit_test {

std::string edited(std::string text, std::string_view pointer, const std::optional<std::string>& value = {}) {
  const auto done = posthorn::http::edit_json(text, pointer, value);
  return done ? text : done.error().text;
}

TEST_CASE("a field is set, and every other octet stays", "[http]") {
  CHECK(edited(R"({ "price" : 19.990, "id":12345678901234567890123 })", "/price", "5") ==
        R"({ "price" : 5, "id":12345678901234567890123 })");
  CHECK(edited(R"({"a":"}\"\\","b":[{"c":1},{"c":2}]})", "/b/1/c", "null") ==
        R"({"a":"}\"\\","b":[{"c":1},{"c":null}]})");
  CHECK(edited(R"({"\u0061":1})", "/a", "2") == R"({"\u0061":2})");
  CHECK(edited(R"({"a":1 })", "/x~1y~0", "2") == R"({"a":1,"x/y~":2 })");
  CHECK(edited(" {\n}", "/a", "[]") == " {\"a\":[]\n}");
}

TEST_CASE("a field is removed with its comma", "[http]") {
  CHECK(edited(R"({"a": 1, "b": {}, "c": 3})", "/a") == R"({"b": {}, "c": 3})");
  CHECK(edited(R"({"a": 1, "b": {}, "c": 3})", "/b") == R"({"a": 1, "c": 3})");
  CHECK(edited("[1, 2]", "/1") == "[1]");
  CHECK(edited("[1]", "/0") == "[]");
  CHECK(edited("7", "/a/b") == "7");
}

TEST_CASE("a body that cannot get the field says why", "[http]") {
  CHECK(edited(R"({"a":)", "/a", "1") == "its body is not JSON");
  CHECK(edited(std::string(100'000, '['), "/0", "1") == "its body is not JSON");
  CHECK(edited("{}", "/a/b", "1") == "its body has no parent object for the field /a/b");
  CHECK(edited("[]", "/0", "1") == "its body has no parent object for the field /0");
}

}  // namespace json_edit_test
