// The line of an actor, and an entry of a list. Their accepted parts are JSON, and sort keys have the order of their numbers.
#include "base/json_parse.hpp"
#include "durable/state/actor_line.hpp"
#include "durable/state/list_entry.hpp"
#include "tests/fuzz/invariant.hpp"

#include <cmath>
#include <cstdint>

namespace {

using namespace posthorn;
using fuzz::require;

bool is_json(std::string_view text) { return is_valid_json(text, 10'000); }

void check_message(const actor_line::message& one) {
  require(one.format != body_format::json || is_json(one.body), "a body is JSON");
}

void check_line(const actor_line& line) {
  require(line.state_type || is_json(line.state), "a state is JSON");
  for (const auto& one : line.maps.value_or(std::vector<actor_line::map_entry>{}))
    require(line.map_format != body_format::json || is_json(one.value), "the value of a map is JSON");
  for (const auto& one : line.reminders.value_or(std::vector<actor_line::reminder>{})) {
    require(one.at >= 0 && one.every >= 0, "times are not negative");
    check_message(one.what);
  }
  for (const auto& one : line.messages) check_message(one);
}

void check_entry(const list_entry& entry) {
  require(entry.value.size() <= list_entry::value_size_max, "a value is short");
  require(entry.row.size() <= list_entry::row_size_max && is_json(entry.row), "a row is short JSON");
  const auto key = sort_key_of(entry.sort);
  require(key.size() == list_entry::sort_key_size, "all keys have one size");
  for (const double other : {0.0, -entry.sort, std::nextafter(entry.sort, 0.0)})
    require((key <=> sort_key_of(other)) == (entry.sort <=> other), "keys sort as their numbers");
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string_view text{reinterpret_cast<const char*>(data), size};
  if (const auto line = actor_line::read(text); fuzz::is_accepted(line)) check_line(*line);
  if (const auto entry = list_entry::read(text); fuzz::is_accepted(entry)) check_entry(*entry);
  return 0;
}
