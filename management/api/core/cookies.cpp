#include "management/api/core/cookies.hpp"

#include <algorithm>
#include <utility>

namespace posthorn::http {
namespace {

// Ends each part of a value but the last, so that a part left over from a longer value is ignored.
constexpr char cookie_continues = '.';

// Cookies do not know ports: nodes on one machine would sign each other out.
std::string cookie_name(const request& asked) {
  const auto colon = asked.host.rfind(':');
  const bool has_port = colon != std::string::npos && asked.host.find(']', colon) == std::string::npos;
  std::string port = has_port ? asked.host.substr(colon + 1) : asked.is_encrypted ? "443" : "80";
  const bool is_number =
      !port.empty() && std::all_of(port.begin(), port.end(), [](char c) { return c >= '0' && c <= '9'; });
  return "posthorn_" + (is_number ? port : "80");
}

// "a=1; b=2"; the first of the name counts.
std::string_view first_cookie(std::string_view all, std::string_view name) {
  while (!all.empty()) {
    const auto end = std::min(all.find(';'), all.size());
    auto one = all.substr(0, end);
    all.remove_prefix(std::min(end + 1, all.size()));
    while (one.starts_with(' ')) one.remove_prefix(1);
    if (one.size() > name.size() && one.starts_with(name) && one[name.size()] == '=')
      return one.substr(name.size() + 1);
  }
  return {};
}

std::string cookie_part_name(const request& asked, const cookie_spec& which, std::size_t index) {
  return cookie_name(asked) + which.suffix + (index == 0 ? std::string{} : '_' + std::to_string(index));
}

}  // namespace

bool is_https(const request& asked) {
  return asked.is_encrypted || asked.is_forwarded_https || asked.origin.starts_with("https://");
}

request browser_of(const request& asked) {
  return {.remote = asked.remote,
          .host = asked.host,
          .is_encrypted = asked.is_encrypted,
          .cookie = asked.cookie,
          .is_forwarded_https = is_https(asked),
          .is_forwarded = asked.is_forwarded,
          .needs_tls_by = asked.needs_tls_by};
}

std::string read_cookie(const request& asked, const cookie_spec& which) {
  std::string value;
  for (std::size_t index = 0; index < cookie_spec::parts_max; ++index) {
    value += first_cookie(asked.cookie, cookie_part_name(asked, which, index));
    if (!value.ends_with(cookie_continues)) return value;
    value.pop_back();
  }
  return {};
}

void set_cookie(response& to, const request& asked, const cookie_spec& which, std::string_view value) {
  expects(value.size() <= cookie_spec::size_max, "the value fits into cookies");
  for (std::size_t index = 0; index < cookie_spec::parts_max; ++index) {
    auto line = cookie_part_name(asked, which, index);
    if (index > 0 && value.empty() && first_cookie(asked.cookie, line).empty()) continue;
    const auto piece = value.substr(0, cookie_spec::part_size_max);
    value.remove_prefix(piece.size());
    line.append("=").append(piece);
    if (!value.empty()) line += cookie_continues;
    line.append("; Path=").append(which.path);
    line += "; Max-Age=" + std::to_string(piece.empty() ? 0 : which.lifetime.count());
    line += which.is_lax ? "; HttpOnly; SameSite=Lax" : "; HttpOnly; SameSite=Strict";
    if (is_https(asked)) line += "; Secure";
    to.headers.emplace_back("Set-Cookie", std::move(line));
  }
}

}  // namespace posthorn::http
