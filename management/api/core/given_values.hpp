// Reads query parameters or body fields by name, and remembers the first validation error.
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

  // These return nullopt or null if the value is missing, null or invalid. `text` reads a name of up to 255
  // bytes.
  [[nodiscard]] std::optional<std::string> text(std::string_view name);
  [[nodiscard]] std::optional<std::size_t> number(std::string_view name, std::size_t min, std::size_t max);
  [[nodiscard]] const boost::json::value* find(std::string_view name);

  // Call this last: a value that was never read is an error too.
  [[nodiscard]] std::optional<error> fault() const;

private:
  boost::json::object all_;
  std::vector<std::string> known_;
  std::optional<error> fault_;
};

}  // namespace posthorn::http
