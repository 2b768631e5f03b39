// Pieces of JSON that several views of `/live` have.
#pragma once

#include <boost/json/value.hpp>

#include <cstddef>
#include <cstdint>
#include <string>

namespace posthorn::http {

[[nodiscard]] inline std::string counts_text(std::size_t total, std::size_t matching) {
  return "\"total\":" + std::to_string(total) + ",\"matching\":" + std::to_string(matching);
}

[[nodiscard]] inline boost::json::value time_or_null(std::int64_t at) {
  return at == 0 ? boost::json::value(nullptr) : boost::json::value(at);
}

}  // namespace posthorn::http
