// Pages of other sites: which of them may use the management API, and what a browser is told of it (CORS).
//
// Threads   plain values and pure functions.
#pragma once

#include "net/http/message.hpp"

#include <string>
#include <string_view>
#include <vector>

namespace posthorn::http {

// The sites whose pages may ask for everything, and give orders: "https://ops.example.org". "*" stands for all; their pages
// do not get at the password that the browser knows.
struct allowed_origins {
  std::vector<std::string> sites{};

  [[nodiscard]] bool allow(std::string_view origin) const;
  // It was named, and is not only one of all.
  [[nodiscard]] bool name(std::string_view origin) const;
};

// A page of somebody else has made a browser send this. The browser adds the password that it knows, so that such a request may
// change nothing, unless the page's site was named.
[[nodiscard]] bool is_from_elsewhere(const request& asked, const allowed_origins& allowed = {});
[[nodiscard]] response refusal_from_elsewhere(const request& asked);

// Tells the browser whether its page may read the answer; and, when it asks for that before a request, what that may be.
void add_cors_headers(response& answer, const request& asked, const allowed_origins& allowed);

}  // namespace posthorn::http
