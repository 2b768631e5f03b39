// A body with a type trailer. The input is also written as a trailer, and must come back.
#include "base/json_parse.hpp"
#include "base/type_trailer.hpp"
#include "tests/fuzz/invariant.hpp"

#include <cstdint>

using namespace posthorn;
using fuzz::require;

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string_view body{reinterpret_cast<const char*>(data), size};
  const auto text = without_type_trailer(body);
  require(body.starts_with(text), "only the end is removed");
  require(is_valid_json(text, 100) == is_valid_json(body, 100), "a trailer is white space");
  require(with_following_trailer(body, text).size() >= text.size(), "a value keeps its text");
  if (const auto types = types_in_trailer(body)) {
    require(with_following_trailer(body, text) == body, "both ways find the same trailer");
    require(is_valid_json(*types, type_trailer_depth_max) && types->find('\n') == types->npos,
            "the types are one line of JSON");
  }
  if (body.empty()) return 0;
  const auto written = '1' + type_trailer_of(body);
  require(without_type_trailer(written) == "1", "a written trailer is found");
  if (const auto types = types_in_trailer(written))
    require(parse_json(*types, 1000).value == parse_json(body, 1000).value, "its types come back");
  return 0;
}
