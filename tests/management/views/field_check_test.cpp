// The schemas are Cap'n Proto's own, which between them have a field of every type.
#include "management/views/field_check.hpp"

#include "base/json_text.hpp"

#include <capnp/compat/json.h>
#include <capnp/message.h>
#include <capnp/schema.capnp.h>
#include <catch2/catch_test_macros.hpp>

#include <string>
#include <utility>
#include <vector>

namespace field_check_test {

using namespace posthorn;
using capnp::schema::Node;
using capnp::schema::Value;

template <class Struct>
std::string complaint(const std::string& json) {
  const auto fits = http::check_fields(capnp::Schema::from<Struct>(), json_value(json).value());
  return fits ? "" : fits.error().text;
}

template <class Struct>
typename Struct::Reader decoded(const std::string& json, capnp::MessageBuilder& to) {
  capnp::JsonCodec codec;
  codec.setRejectUnknownFields(true);
  auto root = to.initRoot<Struct>();
  codec.decode(kj::ArrayPtr<const char>{json.data(), json.size()}, root);
  return root.asReader();
}

TEST_CASE("values that fit their fields pass the check and the codec", "[field_check]") {
  for (const std::string json :
       {"{}", R"({"void": null})", R"({"bool": true})", R"({"int8": -128})", R"({"int8": "127"})",
        R"({"uint8": 2.0})", R"({"uint32": 4294967295})", R"({"int64": 9007199254740992})",
        R"({"int64": "-9223372036854775808"})", R"({"uint64": "18446744073709551615"})",
        R"({"float32": 1.5})", R"({"float64": "-Infinity"})", R"({"float64": null})", R"({"text": ""})",
        R"({"data": [0, 255]})"}) {
    CAPTURE(json);
    CHECK(complaint<Value>(json).empty());
    capnp::MallocMessageBuilder message;
    CHECK_NOTHROW(decoded<Value>(json, message));
  }
}

TEST_CASE("a value that does not fit is reported with its field and the rule", "[field_check]") {
  for (const auto& [json, text] : std::vector<std::pair<std::string, std::string>>{
           {"[]", "the body must be an object"},
           {R"({"bool": 1})", "the field 'bool' must be true or false"},
           {R"({"int8": 128})", "the field 'int8' must be an integer from -128 to 127"},
           {R"({"int8": "12x"})", "the field 'int8' must be an integer from -128 to 127"},
           {R"({"int8": null})", "the field 'int8' must be an integer from -128 to 127"},
           {R"({"uint16": 1.5})", "the field 'uint16' must be an integer from 0 to 65535"},
           {R"({"uint64": "-1"})", "the field 'uint64' must be an integer from 0 to 18446744073709551615"},
           {R"({"uint64": 1e20})", "the field 'uint64' must be an integer from 0 to 18446744073709551615"},
           {R"({"int64": 9007199254740993})",
            "the field 'int64' must be a string of digits: as a JSON number, this value would be rounded"},
           {R"({"float32": 1e39})", "the field 'float32' must be in the range of a Float32"},
           {R"({"float64": "many"})", "the field 'float64' must be a number"},
           {R"({"text": 5})", "the field 'text' must be a string"},
           {R"({"data": "AQI="})", "the field 'data' must be an array of bytes"},
           {R"({"data": [1, 256]})", "the field 'data[1]' must be an integer from 0 to 255"},
           {R"({"anyPointer": {}})", "the field 'anyPointer' must be left out: its type has no JSON form"},
           {R"({"text": "", "bool": true})",
            "the field 'bool' must not be given with 'text': they are in one union"}}) {
    CAPTURE(json);
    CHECK(complaint<Value>(json) == text);
  }
}

TEST_CASE("a nested field is reported with its path", "[field_check]") {
  CHECK(
      complaint<Node>(R"({"struct": {"preferredListEncoding": "bit", "fields": [{"name": "a"}]}})").empty());
  CHECK(complaint<Node>(R"({"nestedNodes": [{}, {"name": 7}]})") ==
        "the field 'nestedNodes[1].name' must be a string");
  CHECK(complaint<Node>(R"({"nestedNodes": [{"nmae": ""}]})") ==
        "it has no field 'nestedNodes[0].nmae', only name, id");
  CHECK(complaint<Node>(R"({"nestedNodes": {}})") == "the field 'nestedNodes' must be an array");
  CHECK(complaint<Node>(R"({"struct": 1})") == "the field 'struct' must be an object");
  CHECK(complaint<Node>(R"({"struct": {"preferredListEncoding": "nibble"}})")
            .starts_with("the field 'struct.preferredListEncoding' must be one of the strings empty, bit, "));
}

TEST_CASE("compact JSON keeps the digits of numbers, and characters that were escaped", "[field_check]") {
  CHECK(http::compact_json("{ \"a b\" :\n[0.30000000000000004, 1E2, \"\\\" \\\\\"] }") ==
        R"({"a b":[0.30000000000000004,1E2,"\" \\"]})");
  capnp::MallocMessageBuilder message;
  const auto value = decoded<Value>(http::compact_json(R"({"text": "\ud83d\udcef"})"), message);
  CHECK(std::string{value.getText().cStr()} == "\xF0\x9F\x93\xAF");
}

}  // namespace field_check_test
