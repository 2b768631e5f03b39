// Writes the stubs for a kind whose message, reply and output have the input as their JSON Schema.
//
// Invariant: every line of both modules is printable text.
#include "base/json_parse.hpp"
#include "base/readable_text.hpp"
#include "cli/types/stub_model.hpp"
#include "tests/fuzz/invariant.hpp"

#include <cstdint>
#include <string>

using namespace posthorn;
using namespace posthorn::fuzz;

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string schema{reinterpret_cast<const char*>(data), size};
  const std::string body = R"({"content":{"application/json":{"schema":{"$ref":"#/components/schemas/m"}}}})";
  const auto document =
      parse_json(R"({"paths":{"/":{"post":{"x-posthorn":{"kind":"k","message":"m"},"requestBody":)" + body +
                 R"(,"responses":{"200":)" + body +
                 R"(}}},"/o":{"get":{"x-posthorn":{"kind":"k","message":"m","role":"output"},)" +
                 R"("x-value-schema":{"$ref":"#/components/schemas/m"}}}},"components":{"schemas":{"m":)" +
                 schema + "}}}");
  const auto cluster = stubs::read_model(document.value, {});
  auto text = stubs::typescript_of(cluster) + stubs::python_of(cluster);
  std::erase(text, '\n');
  require(one_line(text) == text, "the stubs are printable");
  return 0;
}
