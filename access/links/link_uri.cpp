#include "access/links/link_uri.hpp"

#include "base/letter_case.hpp"
#include "base/url.hpp"

#include <boost/url/encode.hpp>
#include <boost/url/grammar/alnum_chars.hpp>
#include <boost/url/rfc/unreserved_chars.hpp>

#include <algorithm>
#include <charconv>
#include <utility>

namespace posthorn {

namespace {

constexpr std::size_t uri_size_max = 4096, uri_name_size_max = 255;

constexpr std::uint16_t usual_amqp_port(bool is_tls) { return is_tls ? 5671 : 5672; }

bool is_link_host(std::string_view host) {
  // An IPv6 address has at least two colons.
  return host.size() <= uri_name_size_max && std::count(host.begin(), host.end(), ':') != 1 &&
         std::all_of(host.begin(), host.end(), [](char c) {
           return boost::urls::grammar::alnum_chars(c) ||
                  std::string_view{".-_:%"}.find(c) != std::string_view::npos;
         });
}

template <class Number>
result<void> read_uri_number(std::string_view name, std::string_view value, std::int64_t least,
                             std::int64_t most, Number& out) {
  std::int64_t number = 0;
  const auto [end, failure] = std::from_chars(value.data(), value.data() + value.size(), number);
  if (failure != std::errc{} || end != value.data() + value.size() || number < least || number > most) {
    return refused(std::string{name} + " must be an integer from " + std::to_string(least) + " to " +
                   std::to_string(most));
  }
  out = static_cast<Number>(number);
  return {};
}

result<void> read_tls_option(std::string_view name, const std::string& value, link_uri& out) {
  if (name == "cacertfile") out.ca_file = value;
  if (name == "certfile") out.certificate_file = value;
  if (name == "keyfile") out.key_file = value;
  if (name == "password") return refused("encrypted key files are not supported: remove the option password");
  if (name == "verify") {
    if (value != "verify_peer" && value != "verify_none")
      return refused("verify must be verify_peer or verify_none");
    out.verifies_peer = value == "verify_peer";
  }
  if (name == "server_name_indication" && value != "disable") {
    if (!is_link_host(value)) return refused("server_name_indication must be a host name");
    out.server_name = value;
  }
  return {};
}

result<void> read_amqp10_option(std::string_view name, const std::string& value, link_uri& out) {
  if (name == "max_frame_size") return read_uri_number(name, value, 512, 16 << 20, out.frame_size_max);
  if (name == "idle_time_out") {
    std::chrono::milliseconds time{};
    if (auto read = read_uri_number(name, value, 0, std::int64_t{UINT16_MAX} * 1000, time); !read)
      return read;
    out.heartbeat = std::chrono::ceil<std::chrono::seconds>(time);
  } else if (name == "hostname") {
    constexpr std::string_view prefix = "vhost:";
    const bool is_vhost = value.starts_with(prefix);
    auto given = value.substr(is_vhost ? prefix.size() : 0);
    if (given.empty() || given.size() > uri_name_size_max)
      return refused("hostname must have 1 to 255 bytes");
    if (is_vhost) out.vhost = std::move(given);
    out.hostname = value;
  } else if (name == "sasl") {
    out.is_anonymous = value == "anon";
    out.skips_sasl = value == "none";
    out.is_external = value == "external";
    if (value == "plain" && !out.user) return refused("sasl=plain needs a user and a password");
    if (value != "plain" && !out.is_anonymous && !out.skips_sasl && !out.is_external)
      return refused("sasl must be plain, external, anon or none");
  }
  return {};
}

// Like RabbitMQ, this ignores unknown options, and those of TLS without amqps.
result<void> read_uri_option(std::string_view option, bool is_amqp10, link_uri& out) {
  const auto equals = option.find('=');
  if (equals == std::string_view::npos) return {};
  const auto name = option.substr(0, equals);
  const auto value = percent_decode(option.substr(equals + 1));
  if (!value || value->find('\0') != std::string::npos)
    return refused("an option is not percent-encoded correctly");
  if (name == "heartbeat") return read_uri_number(name, *value, 0, UINT16_MAX, out.heartbeat);
  if (name == "connection_timeout")
    return read_uri_number(name, *value, 1, INT32_MAX, out.connection_timeout);
  if (name == "auth_mechanism") {
    if (http::is_same(*value, "external")) {
      out.is_external = true;
    } else if (!http::is_same(*value, "plain") && !http::is_same(*value, "amqplain")) {
      return refused("auth_mechanism must be plain, amqplain or external");
    }
  }
  if (is_amqp10) {
    if (auto read = read_amqp10_option(name, *value, out); !read) return read;
  }
  return out.is_tls ? read_tls_option(name, *value, out) : result<void>{};
}

result<void> read_uri_address(std::string_view text, link_uri& out) {
  auto parts = parse_url(text);
  if (!parts) {
    return refused(parts.error() == url_fault::port
                       ? "the port is not a number"
                       : "the user or the password is not percent-encoded correctly");
  }
  out.host = std::move(parts->host);
  out.port = parts->port_or(usual_amqp_port(out.is_tls));
  out.user = std::move(parts->user);
  out.password = secret{std::move(parts->password)};
  if (!is_link_host(out.host)) return refused("the host is not a host name or an IP address");
  if (out.port == 0) return refused("the port must be from 1 to 65535");
  if (out.is_local() && (parts->port || out.is_tls)) return refused("the host is missing");
  if (out.user && (out.user->empty() || out.user->size() > uri_name_size_max))
    return refused("the user must have 1 to 255 bytes");
  if (out.user.value_or("").find('\0') != std::string::npos ||
      out.password.reveal().find('\0') != std::string::npos)
    return refused("the user or the password contains a zero byte");
  if (parts->path.size() <= 1) return {};
  const auto path = std::string_view{parts->path}.substr(1);
  auto vhost = percent_decode(path);
  if (!vhost || path.find('/') != std::string_view::npos)
    return refused("the virtual host is not percent-encoded correctly: write %2F for '/'");
  if (vhost->size() > uri_name_size_max) return refused("the virtual host is longer than 255 bytes");
  out.vhost = std::move(*vhost);
  return {};
}

}  // namespace

std::string link_uri::shown() const {
  std::string out = is_tls ? "amqps://" : "amqp://";
  out += host.find(':') == std::string::npos ? host : '[' + host + ']';
  if (!is_local() && port != usual_amqp_port(is_tls)) out += ':' + std::to_string(port);
  if (vhost != "/") out += '/' + boost::urls::encode(vhost, boost::urls::unreserved_chars);
  return out;
}

result<link_uri> parse_link_uri(std::string_view text, std::string_view default_vhost, bool is_amqp10) {
  if (text.size() > uri_size_max)
    return refused("it is longer than " + std::to_string(uri_size_max) + " bytes");
  const auto scheme = url_scheme(text).value_or("");
  link_uri out;
  out.vhost = default_vhost;
  out.is_tls = http::is_same(scheme, "amqps");
  if (!out.is_tls && !http::is_same(scheme, "amqp")) return refused("it must begin with amqp:// or amqps://");
  // Otherwise, a part of such a password would be shown as the host or the virtual host.
  if (text.find('@', text.find_first_of("/?", scheme.size() + 3)) != std::string_view::npos)
    return refused("write %2F for '/' and %3F for '?' in a password, and %40 for '@' after the host");

  auto at = text.find('?');
  if (const auto read = read_uri_address(text.substr(0, at), out); !read) return read.error();
  while (at != std::string_view::npos) {
    text.remove_prefix(at + 1);
    at = text.find('&');
    if (const auto read = read_uri_option(text.substr(0, at), is_amqp10, out); !read) return read.error();
  }
  if (!out.hostname.empty() && out.hostname != "vhost:" + out.vhost &&
      (out.is_local() || out.vhost != default_vhost))
    return refused("hostname needs a URI with a host and without a virtual host");
  if (out.is_local() && (out.is_anonymous || out.skips_sasl)) return refused("sasl needs a URI with a host");
  if (out.key_file.empty()) out.key_file = out.certificate_file;
  if (out.certificate_file.empty() && !out.key_file.empty()) return refused("keyfile needs certfile");
  return out;
}

}  // namespace posthorn
