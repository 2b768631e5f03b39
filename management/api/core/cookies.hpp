// The cookies of the dashboard. Scripts cannot read them. A value that is too long for one cookie is split.
//
// Threads   pure functions.
#pragma once

#include "net/http/message.hpp"

#include <chrono>
#include <cstddef>
#include <string>
#include <string_view>

namespace posthorn::http {

struct cookie_spec {
  // A browser keeps 4096 bytes of a cookie, including its name.
  static constexpr std::size_t part_size_max = 3800, parts_max = 3, size_max = part_size_max * parts_max;

  std::string suffix{};  // follows "posthorn_PORT" in the name
  std::string_view path = "/";
  std::chrono::seconds lifetime{};
  bool is_lax = false;  // The browser also sends it when another site redirects here.
};

// Behind a proxy that ends TLS, only the proxy's header or the page's origin shows that the browser uses HTTPS.
[[nodiscard]] bool is_https(const request& asked);
// Copies the parts of a request that cookies and logins depend on, for a response that is made later.
[[nodiscard]] request browser_of(const request& asked);

// Returns an empty string if the request has no such cookie.
[[nodiscard]] std::string read_cookie(const request& asked, const cookie_spec& which);
// `value` is URL-safe Base64 of up to `size_max` bytes. An empty value removes the cookie.
void set_cookie(response& to, const request& asked, const cookie_spec& which, std::string_view value);

}  // namespace posthorn::http
