#include "cluster/links/address.hpp"

#include "base/readable_text.hpp"

#include <boost/asio/io_context.hpp>

#include <algorithm>
#include <charconv>

namespace posthorn::cluster::linking {

std::string host_and_port::text() const {
  return (host.find(':') == std::string::npos ? host : '[' + host + ']') + ':' + std::to_string(port);
}

std::optional<tcp::endpoint> host_and_port::as_endpoint() const {
  boost::system::error_code failure;
  const auto numeric = boost::asio::ip::make_address(host, failure);
  if (failure) return std::nullopt;
  return tcp::endpoint{numeric, port};
}

result<host_and_port> parse_address(std::string_view text) {
  constexpr std::size_t size_max = 262;
  const auto wrong = refused(one_line(in_quotes(text.substr(0, size_max))) +
                             " is not a node address: write HOST:PORT, as in mq1:25672");
  const auto colon = text.rfind(':');
  if (colon == std::string_view::npos || text.size() > size_max) return wrong;
  auto host = text.substr(0, colon);
  if (host.starts_with('[') && host.ends_with(']'))
    host = host.substr(1, host.size() - 2);
  else if (host.find(':') != std::string_view::npos)
    return wrong;
  const auto is_odd = [](char one) {
    return one <= ' ' || one > '~' || one == '/' || one == ',' || one == '@';
  };
  if (host.empty() || std::any_of(host.begin(), host.end(), is_odd)) return wrong;
  host_and_port out{std::string{host}};
  const auto* end = text.data() + text.size();
  const auto number = std::from_chars(text.data() + colon + 1, end, out.port);
  if (number.ec != std::errc{} || number.ptr != end) return wrong;
  return out;
}

result<std::vector<tcp::endpoint>> resolve(const host_and_port& address) {
  boost::asio::io_context unused;
  boost::system::error_code failure;
  std::vector<tcp::endpoint> out;
  for (const auto& found : tcp::resolver{unused}.resolve(address.host, std::to_string(address.port),
                                                         tcp::resolver::numeric_service, failure)) {
    out.push_back(found.endpoint());
  }
  if (out.empty())
    return error{errc::unreachable,
                 "the name " + in_quotes(address.host) + " is unknown: " + failure.message()};
  std::sort(out.begin(), out.end());
  out.erase(std::unique(out.begin(), out.end()), out.end());
  return out;
}

}  // namespace posthorn::cluster::linking
