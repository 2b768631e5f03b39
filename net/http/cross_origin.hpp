// Cross-origin requests (CORS): which sites may use the management API, and the headers that tell a browser
// so.
//
// Threads   plain values and pure functions.
#pragma once

#include "net/http/message.hpp"

#include <string>
#include <string_view>
#include <vector>

namespace posthorn::http {

// The origins whose pages may read and change everything, such as "https://ops.example.org". "*" allows all
// origins, but their pages cannot use the credentials that the browser has stored.
struct allowed_origins {
  std::vector<std::string> sites{};

  [[nodiscard]] bool allow(std::string_view origin) const;
  // Returns true if the origin is listed explicitly, and not only covered by "*".
  [[nodiscard]] bool name(std::string_view origin) const;
};

// Returns true if a page of another origin, which is not listed explicitly, made a browser send this request.
// The browser adds its stored credentials, so such a request must not change anything.
[[nodiscard]] bool is_from_elsewhere(const request& asked, const allowed_origins& allowed = {});
[[nodiscard]] response refusal_from_elsewhere(const request& asked);

// Adds the headers that tell the browser whether its page may read the response and, for a preflight request,
// which requests are allowed.
void add_cors_headers(response& answer, const request& asked, const allowed_origins& allowed);

}  // namespace posthorn::http
