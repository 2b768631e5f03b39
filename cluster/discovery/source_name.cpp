#include "cluster/discovery/source_name.hpp"

#include "base/url.hpp"
#include "cluster/links/address.hpp"

#include <algorithm>

namespace posthorn::cluster::discovering {
namespace {

constexpr std::uint16_t etcd_port = 2379;

bool is_host_name(std::string_view text) {
  constexpr std::size_t size_max = 253;
  return !text.empty() && text.size() <= size_max && std::all_of(text.begin(), text.end(), [](char one) {
    return (one >= 'a' && one <= 'z') || (one >= 'A' && one <= 'Z') || (one >= '0' && one <= '9') ||
           one == '-' || one == '.' || one == '_';
  });
}

result<source_name> parse_dns_name(std::string_view text) {
  if (is_host_name(text)) return dns_name{std::string{text}};
  const auto with_port = linking::parse_address(text);
  if (with_port && with_port->port != 0 && is_host_name(with_port->host))
    return dns_name{with_port->host, with_port->port};
  return refused("write dns:NAME or dns:NAME:PORT, as in dns:mq.example.org");
}

result<source_name> parse_etcd_prefix(std::string_view text) {
  const auto wrong = refused("write etcd:URL/PREFIX, as in etcd:http://etcd:2379/mq/nodes");
  std::string without_user{text}, user;
  if (const auto at = text.rfind('@'), scheme = text.find("://"); at != std::string_view::npos) {
    if (scheme == std::string_view::npos || at < scheme) return wrong;
    user = text.substr(scheme + 3, at - scheme - 3);
    if (user.empty() || user.find_first_of(":/,") != std::string::npos)
      return refused(
          "name the user once and without a password, as in etcd:https://USER@etcd:2379/mq/nodes, and put "
          "the "
          "password into the file of --cluster-discovery-password-file");
    text = without_user.erase(scheme + 3, user.size() + 1);
  }
  const auto last_scheme = text.rfind("://");
  const auto slash = last_scheme == std::string_view::npos ? last_scheme : text.find('/', last_scheme + 3);
  if (slash == std::string_view::npos || slash + 1 == text.size()) return wrong;
  etcd_prefix out{{}, std::string{text.substr(slash)}, std::move(user)};
  if (!out.prefix.ends_with('/')) out.prefix += '/';
  for (auto left = text.substr(0, slash); !left.empty();) {
    const auto end = std::min(left.find(','), left.size());
    auto server = parse_web_address(left.substr(0, end), etcd_port);
    if (!server) return wrong;
    out.servers.push_back(std::move(*server));
    left.remove_prefix(std::min(end + 1, left.size()));
  }
  return out;
}

result<source_name> parse_kubernetes_service(std::string_view text) {
  const auto slash = text.find('/');
  const bool has_space = slash != std::string_view::npos;
  const auto space = text.substr(0, has_space ? slash : 0), name = text.substr(has_space ? slash + 1 : 0);
  const auto is_label = [](std::string_view one) {
    return is_host_name(one) && one.find('.') == std::string_view::npos;
  };
  if (!is_label(name) || (has_space && !is_label(space)))
    return refused(
        "write kubernetes:SERVICE or kubernetes:NAMESPACE/SERVICE, as in kubernetes:posthorn-nodes");
  return kubernetes_service{std::string{space}, std::string{name}};
}

}  // namespace

std::string web_address::text() const {
  return (is_tls ? "https://" : "http://") + linking::host_and_port{host, port}.text();
}

result<web_address> parse_web_address(std::string_view text, std::uint16_t usual_port) {
  const auto scheme = url_scheme(text);
  if (scheme != "http" && scheme != "https") return refused("it is not an HTTP URL");
  const auto wrong = refused("it has no host and port");
  const auto url = parse_url(text);
  if (!url || url->user || !url->path.empty()) return wrong;
  // Without brackets, the end of an IPv6 address would be taken for a port.
  if (url->host.find(':') != std::string::npos && text.find("://[") == std::string_view::npos) return wrong;
  const auto at = linking::parse_address(node_address(url->host, url->port_or(usual_port)));
  if (!at) return wrong;
  return web_address{scheme == "https", at->host, at->port};
}

std::string node_address(std::string_view host, std::int64_t port) {
  const linking::host_and_port at{std::string{host}, static_cast<std::uint16_t>(port)};
  const bool is_host = is_host_name(host) || (host.find('\0') == std::string_view::npos && at.as_endpoint());
  return port > 0 && port <= UINT16_MAX && is_host && !at.is_any() ? at.text() : std::string{};
}

result<source_name> parse_source_name(std::string_view text) {
  const auto colon = std::min(text.find(':'), text.size());
  const auto kind = text.substr(0, colon), rest = text.substr(std::min(colon + 1, text.size()));
  if (kind == "dns") return parse_dns_name(rest);
  if (kind == "etcd") return parse_etcd_prefix(rest);
  if (kind == "kubernetes") return parse_kubernetes_service(rest);
  if (kind != "srv") return refused("write dns:NAME, srv:NAME, etcd:URL/PREFIX or kubernetes:SERVICE");
  if (is_host_name(rest)) return srv_name{std::string{rest}};
  return refused("write srv:NAME, as in srv:_posthorn._tcp.example.org");
}

}  // namespace posthorn::cluster::discovering
