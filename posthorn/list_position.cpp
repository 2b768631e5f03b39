#include "posthorn/list_position.hpp"

#include "base/json_text.hpp"

#include <cmath>

namespace posthorn {

// JSON has only finite numbers, so the node gets a string for the others, and refuses it.
list_sort_key::list_sort_key(double number)
    : json_{std::isfinite(number) ? json_text(boost::json::value(number)) : R"("not finite")"} {}

std::optional<std::string> detail::list_text(const std::optional<list_position>& position,
                                             std::string_view row) {
  if (!position) return std::nullopt;
  return R"({"value":)" + json_text(boost::json::value(json_of_text(position->value.text()))) +
         R"(,"sort":)" + position->sort.json() + R"(,"row":)" + std::string{row} + '}';
}

}  // namespace posthorn
