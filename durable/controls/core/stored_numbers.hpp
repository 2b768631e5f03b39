// Schedules and jobs store their messages as parsed values, in which a decimal is a double.
#pragma once

#include <boost/json/object.hpp>
#include "base/json_numbers.hpp"

namespace posthorn::control {

// Refuses a control call whose message would lose digits. `text` is the JSON of its arguments.
[[nodiscard]] inline result<void> check_stored_numbers(const boost::json::object& arguments,
                                                       std::string_view text) {
  return arguments.contains("input") || arguments.contains("signal") ? check_numbers_fit_doubles(text)
                                                                     : result<void>{};
}

}  // namespace posthorn::control
