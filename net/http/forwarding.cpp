#include "net/http/forwarding.hpp"

#include <boost/beast/core/string.hpp>

#include <algorithm>
#include <array>
#include <string_view>

namespace posthorn::http {

bool has_forwarding_header(const boost::beast::http::fields& headers) {
  using boost::beast::iequals;
  static constexpr std::string_view family = "X-Forwarded";
  static constexpr auto others = std::to_array<std::string_view>(
      {"Forwarded", "Via", "X-Real-IP", "X-Client-IP", "True-Client-IP", "CF-Connecting-IP"});
  return std::any_of(headers.begin(), headers.end(), [](const auto& header) {
    const auto name = header.name_string();
    return iequals(name.substr(0, family.size()), family) ||
           std::ranges::any_of(others, [name](std::string_view other) { return iequals(name, other); });
  });
}

}  // namespace posthorn::http
