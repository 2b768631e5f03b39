// Splits the input as a JSON object, and passes its numbers on.
//
// Invariant: each member is one value, and the members have the names that a parser finds.
// Restoring the digits of its numbers changes no value.
#include "base/json_members.hpp"
#include "base/json_numbers.hpp"
#include "base/json_parse.hpp"
#include "base/json_text.hpp"
#include "tests/fuzz/invariant.hpp"

#include <cstdint>
#include <string>

using namespace posthorn;
using namespace posthorn::fuzz;

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  constexpr std::size_t depth_max = 100;
  const std::string_view text{reinterpret_cast<const char*>(data), size};
  (void)check_numbers_fit_doubles(text);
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
  const auto printed = json_text(whole);
  require(json_text(parse_json(with_digits_of(text, printed)).value) == json_text(parse_json(printed).value),
          "a number keeps its nearest double");
  return 0;
}
