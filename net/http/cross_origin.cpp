#include "net/http/cross_origin.hpp"

#include <algorithm>

namespace posthorn::http {

bool allowed_origins::name(std::string_view origin) const {
  return !origin.empty() && origin != "*" && std::find(sites.begin(), sites.end(), origin) != sites.end();
}

bool allowed_origins::allow(std::string_view origin) const {
  return name(origin) || (!origin.empty() && std::find(sites.begin(), sites.end(), "*") != sites.end());
}

bool is_from_elsewhere(const request& asked, const allowed_origins& allowed) {
  if (asked.origin.empty() || allowed.name(asked.origin)) return false;
  const auto scheme_end = asked.origin.find("://");
  return scheme_end == std::string::npos || asked.origin.substr(scheme_end + 3) != asked.host;
}

response refusal_from_elsewhere(const request& asked) {
  return error_response(403, "a page from " + asked.origin +
                                 " may not make changes here unless http.allow_origins lists that origin");
}

void add_cors_headers(response& answer, const request& asked, const allowed_origins& allowed) {
  if (!allowed.allow(asked.origin)) return;
  const bool is_named = allowed.name(asked.origin);
  answer.headers.emplace_back("Access-Control-Allow-Origin", is_named ? asked.origin : "*");
  if (is_named) answer.headers.emplace_back("Access-Control-Allow-Credentials", "true");
  if (asked.method != "OPTIONS") {
    answer.headers.emplace_back("Access-Control-Expose-Headers",
                                "Location, Warning, Posthorn-Type, Retry-After");
    return;
  }
  answer.headers.emplace_back("Access-Control-Allow-Methods", "GET, HEAD, PUT, POST, DELETE, OPTIONS");
  answer.headers.emplace_back(
      "Access-Control-Allow-Headers",
      "Authorization, Content-Type, X-Reason, Idempotency-Key, Last-Event-ID, traceparent, tracestate");
  answer.headers.emplace_back("Access-Control-Max-Age", "1728000");
}

}  // namespace posthorn::http
