// The schemas are Cap'n Proto's own: Value has every plain type, Node has groups and lists, and Type contains itself.
#include "management/api/durable/openapi.hpp"

#include "base/json_text.hpp"

#include <capnp/schema.h>
#include <catch2/catch_test_macros.hpp>

#include <memory>
#include <string>

namespace openapi_test {

using namespace posthorn;
using capnp::schema::Node;
using capnp::schema::Value;

template <class Struct>
std::shared_ptr<const capnp::StructSchema> schema_of() {
  return std::make_shared<const capnp::StructSchema>(capnp::Schema::from<Struct>());
}

boost::json::value document_of(const std::string& kind) {
  const http::kind_description described{
      kind, false, {{"Node", schema_of<Node>()}, {"Value", schema_of<Value>(), schema_of<Node>(), true}}};
  return http::openapi_of({described}, "");
}

std::string at(const boost::json::value& document, const std::string& pointer) {
  return json_text(document.at_pointer(pointer));
}

// Returns the number of references, after it has followed each.
std::size_t follow_references(const boost::json::value& document) {
  const std::string text = json_text(document), mark = R"("$ref":"#)";
  std::size_t count = 0;
  for (auto found = text.find(mark); found != std::string::npos;
       found = text.find(mark, found + 1), ++count) {
    const auto begin = found + mark.size();
    CHECK_NOTHROW(document.at_pointer(text.substr(begin, text.find('"', begin) - begin)));
  }
  return count;
}

TEST_CASE("each message is an operation, with its body and its reply", "[openapi]") {
  const auto document = document_of("lab");
  const std::string value = "/paths/~1actors~1lab~1{id}~1Value/post",
                    node = "/paths/~1actors~1lab~1{id}~1Node/post";
  const std::string schema = "/content/application~1json/schema";
  CHECK(at(document, value + "/operationId") == R"("lab_Value")");
  CHECK(at(document, value + "/requestBody" + schema) == R"({"$ref":"#/components/schemas/lab.Value"})");
  CHECK(at(document, value + "/responses/200" + schema) == R"({"$ref":"#/components/schemas/lab.Node"})");
  CHECK(at(document, node + "/responses/200" + schema) == R"({"type":"object"})");
  CHECK(at(document, node + "/parameters").find("idempotencyKey") != std::string::npos);
  CHECK(at(document, value + "/parameters").find("idempotencyKey") == std::string::npos);
  CHECK(at(document, "/servers") == R"([{"url":"/"}])");
}

TEST_CASE("fields are described as the JSON codec writes them", "[openapi]") {
  const auto document = document_of("lab");
  const std::string value = "/components/schemas/lab.Value/properties/";
  CHECK(at(document, value + "void") == R"({"type":"null"})");
  CHECK(at(document, value + "int8") == R"({"type":"integer","minimum":-128,"maximum":127})");
  CHECK(at(document, value + "uint64/type") == R"("string")");
  CHECK(at(document, value + "float32/type") == R"("number")");
  CHECK(at(document, value + "text") == R"({"anyOf":[{"type":"string"},{"type":"null"}]})");
  CHECK(at(document, value + "data/anyOf/0/items/maximum") == "255");
  CHECK_THROWS(document.at_pointer(value + "anyPointer"));
  CHECK(at(document, "/components/schemas/lab.Node/properties/nestedNodes") ==
        R"({"type":"array","items":{"$ref":"#/components/schemas/lab.Node.NestedNode"}})");
  CHECK(at(document, "/components/schemas/lab.Node.struct/properties/preferredListEncoding/enum/1") ==
        R"("bit")");
}

TEST_CASE("a struct that contains itself refers to its own component", "[openapi]") {
  const auto document = document_of("a b");
  CHECK(at(document, "/components/schemas/a_20b.Type.list/properties/elementType") ==
        R"({"$ref":"#/components/schemas/a_20b.Type"})");
  CHECK(follow_references(document) > 20);
}

TEST_CASE("a query can be watched, and an output has the schema of its values", "[openapi]") {
  http::kind_description described{
      "lab", false, {{"Node", schema_of<Node>()}, {"Value", schema_of<Value>(), schema_of<Node>(), true}}};
  described.outputs["any"] = {};
  described.outputs["text"].schema = R"({"type":"string"})";
  const boost::json::value document = http::openapi_of({described}, "");
  const std::string actor = "/paths/~1actors~1lab~1{id}~1";
  CHECK(at(document, actor + "watch~1Value/get/x-value-schema") ==
        R"({"$ref":"#/components/schemas/lab.Node"})");
  CHECK(at(document, actor + "watch~1Value/get/parameters/1/content/application~1json/schema") ==
        R"({"$ref":"#/components/schemas/lab.Value"})");
  CHECK_THROWS(document.at_pointer(actor + "watch~1Node"));
  CHECK(at(document, actor + "outputs~1any/get/x-value-schema") == "{}");
  CHECK(at(document, actor + "outputs~1text/get/x-value-schema") ==
        R"({"$ref":"#/components/schemas/lab.text.value"})");
  CHECK(at(document, "/components/schemas/lab.text.value/type") == R"("string")");
  CHECK(follow_references(document) > 20);
}

TEST_CASE("a merged document has the kinds of all nodes", "[openapi]") {
  auto document = http::openapi_of({}, "/mq");
  const auto shared_count = follow_references(document);
  for (const auto& other :
       {document_of("one"), document_of("two"), document_of("one"), boost::json::value(7)})
    http::merge_openapi(document, other);
  CHECK(document["paths"].as_object().size() == 8);
  CHECK(at(document, "/servers/0/url") == R"("/mq")");
  CHECK(follow_references(document) == 2 * follow_references(document_of("one")) - shared_count);
}

}  // namespace openapi_test
