#include "management/views/rated_counter.hpp"

#include <algorithm>
#include <cmath>

namespace posthorn::http {

namespace json = boost::json;

void add_figure(json::object& to, const rated_counter_name& name, const rated_counter& what) {
  to[name.value] = what.value;
  // One digit behind the point is more than anybody needs. There is no -0.0.
  to[name.details] = json::object{{"rate", std::round(what.rate * 10) / 10 + 0.0}};
}

void add_figures(json::object& to, std::span<const rated_counter_name> names,
                 std::span<const rated_counter> figures) {
  constexpr std::string_view ways_out[] = {"deliver", "deliver_no_ack", "get", "get_no_ack"};
  rated_counter out;
  for (std::size_t i = 0; i < names.size(); ++i) {
    add_figure(to, names[i], figures[i]);
    if (std::find(std::begin(ways_out), std::end(ways_out), names[i].value) == std::end(ways_out)) continue;
    out.value += figures[i].value;
    out.rate += figures[i].rate;
  }
  add_figure(to, {"deliver_get", "deliver_get_details"}, out);
}

}  // namespace posthorn::http
