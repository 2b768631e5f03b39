// Splits the input as a JSON object.
//
// Invariant: each member is one value, and the members have the names that a parser finds.
#include "base/json_members.hpp"
#include "base/json_parse.hpp"
#include "tests/fuzz/invariant.hpp"

#include <cstdint>
#include <string>

using namespace posthorn;
using namespace posthorn::fuzz;

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  constexpr std::size_t depth_max = 100;
  const std::string_view text{reinterpret_cast<const char*>(data), size};
  const auto members = json_members(text, depth_max);
  if (!members) return 0;
  std::string joined = "{";
  for (const auto& member : *members) {
    require(is_valid_json(member.text, depth_max), "the text of a member is one value");
    joined.append(joined.size() == 1 ? "\"" : ",\"").append(member.name).append("\":").append(member.text);
  }
  const auto whole = parse_json(text).value, again = parse_json(joined + '}').value;
  require(whole.as_object().size() == again.as_object().size(), "no member is lost or added");
  for (const auto& member : whole.as_object())
    require(again.as_object().contains(member.key()), "each member keeps its name");
  return 0;
}
