#include "cli/migrate/source_address.hpp"

#include "access/links/link_uri.hpp"
#include "base/answer_field.hpp"
#include "base/url.hpp"
#include "net/http/query.hpp"

#include <algorithm>
#include <utility>

namespace posthorn::migration {
namespace {

std::string host_and_port(const std::string& host, std::uint64_t port) {
  return (host.find(':') == std::string::npos ? host : '[' + host + ']') + ':' + std::to_string(port);
}

result<void> check_amqp_address(const std::string& address) {
  const auto uri = parse_link_uri(address);
  if (!uri) return refused("invalid --from-amqp: " + uri.error().text);
  const auto before_options = address.substr(0, address.find('?'));
  if (uri->is_local() || uri->user || std::ranges::count(before_options, '/') != 2)
    return refused("invalid --from-amqp: expected amqp[s]://HOST:PORT, without a user or a virtual host");
  return {};
}

}  // namespace

result<source_address> checked_address(source_address given) {
  if (!given.amqp.empty()) {
    if (const auto valid = check_amqp_address(given.amqp); !valid) return valid.error();
  }
  if (given.certificate.empty() != given.key.empty())
    return refused("give both --from-certificate and --from-key, or neither");
  if (given.url.empty()) return given;
  const std::string scheme{url_scheme(given.url).value_or("http")};
  auto url = parse_url(given.url);
  // An '@' in the path is the end of a password that has a '/' in it.
  if ((scheme != "http" && scheme != "https") || !url || url->host.empty() || url->port_or(1) == 0 ||
      url->path.find('@') != std::string::npos) {
    return refused(
        "invalid --from: expected the URL of RabbitMQ's management API, http[s]://[USER@]HOST:PORT");
  }
  auto path = url->path.substr(0, url->path.find('#'));  // A browser shows the URL with "#/queues".
  while (path.ends_with('/')) path.pop_back();
  given.url =
      scheme + "://" + host_and_port(url->host, url->port_or(scheme == "https" ? 15671 : 15672)) + path;
  if (given.user.empty()) given.user = url->user.value_or("");
  if (given.password.empty()) given.password = std::move(url->password);
  return given;
}

source_address with_defaults(source_address given, const source_address& earlier) {
  if (!given.url.empty() && given.url != earlier.url) return given;
  for (const auto member : {&source_address::url, &source_address::amqp, &source_address::user,
                            &source_address::ca, &source_address::certificate, &source_address::key}) {
    if ((given.*member).empty()) given.*member = earlier.*member;
  }
  return given;
}

result<std::string> amqp_address_in(const json::value& overview, const std::string& url) {
  const auto parts = parse_url(url);
  expects(parts.has_value(), "the source's URL was checked");
  const bool needs_tls = url.starts_with("https:");
  for (const bool is_tls : {needs_tls, true}) {
    for (const auto& each : items_at(overview, "listeners")) {
      if (text_at(each, "protocol") == (is_tls ? "amqp/ssl" : "amqp") &&
          text_at(each, "node") == text_at(overview, "node"))
        return (is_tls ? "amqps://" : "amqp://") + host_and_port(parts->host, number_at(each, "port"));
    }
  }
  return refused("the source at " + url + " lists no AMQP listener" + (needs_tls ? " with TLS" : "") +
                 ": give its address with --from-amqp amqp[s]://HOST:PORT");
}

std::string link_uri_of(const source_address& source, const std::string& vhost) {
  using http::percent_encoded;
  const auto scheme = url_scheme(source.amqp);
  expects(scheme.has_value(), "the source's AMQP address was checked");
  const auto host_at = scheme->size() + 3, options_at = std::min(source.amqp.find('?'), source.amqp.size());
  auto options = source.amqp.substr(options_at);
  for (const auto& [option, file] : {std::pair{"cacertfile=", &source.ca},
                                     {"certfile=", &source.certificate},
                                     {"keyfile=", &source.key}}) {
    const std::string name{option};
    const bool is_given = options.starts_with('?' + name) || options.find('&' + name) != std::string::npos;
    if (scheme == "amqps" && !file->empty() && !is_given)
      options += (options.empty() ? '?' : '&') + name + percent_encoded(*file);
  }
  return source.amqp.substr(0, host_at) + percent_encoded(source.user) + ':' +
         percent_encoded(source.password) + '@' + source.amqp.substr(host_at, options_at - host_at) + '/' +
         percent_encoded(vhost) + options;
}

}  // namespace posthorn::migration
