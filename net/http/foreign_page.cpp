#include "net/http/foreign_page.hpp"

#include "net/http/websocket_upgrade.hpp"
#include "net/network.hpp"

#include <boost/asio/ip/host_name.hpp>
#include <boost/beast/core/string.hpp>

#include <algorithm>

namespace posthorn::http {

namespace {

// Returns true if the owner of a domain can make this host resolve to loopback.
bool can_be_rebound(std::string_view host) {
  if (host.starts_with('[')) return false;
  auto name = host.substr(0, host.find(':'));
  if (name.ends_with('.')) name.remove_suffix(1);
  if (name.empty() || name == "localhost" || name.ends_with(".localhost") || amqp091::parse_ip_address(name))
    return false;
  static const auto own_name = boost::asio::ip::host_name();
  return !boost::beast::iequals(name, own_name);
}

// A same-origin GET has no Origin, and over plain HTTP no Sec-Fetch headers. Some browsers let a page replace
// User-Agent, but they still send Accept-Language. So does `fetch` of Node.js, with a Sec-Fetch-Mode that no page can set.
bool is_from_browser(const header_lookup& header) {
  const auto agent = header("User-Agent").value_or("");
  return header("Origin") || header("Sec-Fetch-Site") ||
         (header("Accept-Language") && !header("Sec-Fetch-Mode")) ||
         (agent.starts_with("Mozilla/") && agent.find("PowerShell/") == std::string_view::npos);
}

}  // namespace

std::string foreign_page_of(const request& asked, const header_lookup& header,
                            const std::vector<std::string>& allowed) {
  const auto has_this_host = [&](std::string_view origin) { return origin.ends_with("://" + asked.host); };
  if (!asked.origin.empty() && !has_this_host(asked.origin)) {
    const bool is_listed = std::ranges::find(allowed, asked.origin) != allowed.end();
    return is_listed || is_loopback_origin(asked.origin) ? "" : asked.origin;
  }
  // With TLS, the browser has checked that the name is in this node's certificate.
  if (asked.is_encrypted || !can_be_rebound(asked.host) || !is_from_browser(header) ||
      std::ranges::any_of(allowed, has_this_host))
    return {};
  return asked.origin.empty() ? "http://" + asked.host : asked.origin;
}

}  // namespace posthorn::http
