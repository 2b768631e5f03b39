#include "management/views/figure.hpp"

#include <algorithm>
#include <cmath>

namespace posthorn::http {

namespace json = boost::json;

void add_figure(json::object& to, const figure_name& name, const figure& what) {
  to[name.value] = what.value;
  // One digit behind the point is more than anybody needs. There is no -0.0.
  to[name.details] = json::object{{"rate", std::round(what.rate * 10) / 10 + 0.0}};
}

void add_figures(json::object& to, std::span<const figure_name> names, std::span<const figure> figures) {
  constexpr std::string_view ways_out[] = {"deliver", "deliver_no_ack", "get", "get_no_ack"};
  figure out;
  for (std::size_t i = 0; i < names.size(); ++i) {
    add_figure(to, names[i], figures[i]);
    if (std::find(std::begin(ways_out), std::end(ways_out), names[i].value) == std::end(ways_out)) continue;
    out.value += figures[i].value;
    out.rate += figures[i].rate;
  }
  add_figure(to, {"deliver_get", "deliver_get_details"}, out);
}

}  // namespace posthorn::http
