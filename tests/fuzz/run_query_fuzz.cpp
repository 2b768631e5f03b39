// A search and its result are either rejected, or mean the same after they were sent to another node.
#include "base/json_parse.hpp"
#include "base/json_text.hpp"
#include "durable/controls/search/run_query.hpp"

namespace {

using namespace posthorn;

template <class Value>
void check_round_trip(const boost::json::object& given) {
  Value first;
  try {
    first = Value::read(given);
  } catch (const control::call_failure&) {
    return;
  }
  const auto second = Value::read(parse_json(json_text(first.json())).value.as_object());
  if constexpr (std::is_same_v<Value, search::run_query>) {
    expects(second.filter == first.filter && second.from == first.from, "a query keeps its conditions");
  } else {
    expects(second.runs.size() == first.runs.size() && second.next == first.next, "a result keeps its runs");
  }
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const auto given = parse_json({reinterpret_cast<const char*>(data), size}).value;
  if (!given.is_object()) return 0;
  check_round_trip<search::run_query>(given.get_object());
  check_round_trip<search::found_runs>(given.get_object());
  return 0;
}
