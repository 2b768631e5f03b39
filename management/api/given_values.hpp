// Reads the parameters of a query or the fields of a body by their names, and remembers the first that is wrong.
//
// Threads   a plain value.
#pragma once

#include "base/result.hpp"
#include "net/http/message.hpp"

#include <boost/json/object.hpp>

#include <cstddef>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn::http {

class given_values {
public:
  [[nodiscard]] static given_values in_query(const request& asked);
  [[nodiscard]] static given_values in_body(const request& asked);

  // These give nothing if the value is missing, null or wrong. A text is a name, and has at most 255 octets.
  [[nodiscard]] std::optional<std::string> text(std::string_view name);
  [[nodiscard]] std::optional<std::size_t> number(std::string_view name, std::size_t min, std::size_t max);
  [[nodiscard]] const boost::json::value* find(std::string_view name);

  // The caller asks this last: a value that nobody has read is a fault, too.
  [[nodiscard]] std::optional<error> fault() const;

private:
  boost::json::object all_;
  std::vector<std::string> known_;
  std::optional<error> fault_;
};

}  // namespace posthorn::http
