#include "cluster/discovery/web_request.hpp"

#include "base/json_text.hpp"
#include "cluster/discovery/json_field.hpp"
#include "cluster/links/address.hpp"
#include "net/http_client.hpp"
#include "net/tls_client.hpp"

#include <boost/asio/ssl/context.hpp>

#include <optional>

namespace posthorn::cluster::discovering {
namespace {

namespace asio = boost::asio;

constexpr std::size_t answer_size_max = std::size_t{4} << 20U;

result<asio::ssl::context> tls_context_with(const discovery_settings& files) {
  if (files.certificate.empty() != files.key.empty())
    return refused(
        "--cluster-discovery-certificate and --cluster-discovery-key must be used together: set both");
  auto loaded = net::load_tls_client({.ca = files.ca, .certificate = files.certificate, .key = files.key});
  if (loaded) return asio::ssl::context{loaded->release()};
  const auto unusable = [](const std::filesystem::path& file, const std::string& wanted) {
    return refused("cannot read " + wanted + " in PEM from " + file.string());
  };
  if (loaded.error().file == net::tls_file::ca) return unusable(files.ca, "a CA certificate");
  if (loaded.error().file == net::tls_file::certificate) return unusable(files.certificate, "a certificate");
  return unusable(files.key, "the certificate's key, without a passphrase,");
}

net::http_request http_request_for(const web_address& server, const web_request& request) {
  net::http_request out{.method = request.body.empty() ? "GET" : "POST",
                        .target = request.path,
                        .headers = {{"Host", linking::host_and_port{server.host, server.port}.text()},
                                    {"User-Agent", "posthorn"},
                                    {"Accept", "application/json"}},
                        .body = request.body,
                        .response_size_max = answer_size_max,
                        .is_enough = request.is_enough,
                        .allows_truncated_tls = true};
  if (!request.authorization.empty()) out.headers.emplace_back("Authorization", request.authorization);
  if (!request.body.empty()) out.headers.emplace_back("Content-Type", "application/json");
  return out;
}

error source_error(const net::http_failure& failure) {
  using cause = net::http_failure::cause;
  if (failure.certificate_verdict != X509_V_OK) {
    return refused(std::string{"its certificate is not accepted ("} +
                   X509_verify_cert_error_string(failure.certificate_verdict) +
                   "): set --cluster-discovery-ca to its CA certificate");
  }
  if (failure.what == cause::closed) return {errc::unreachable, "it has closed the connection"};
  if (failure.what == cause::too_large) return corrupted("its response is larger than 4 MiB");
  if (failure.what == cause::malformed)
    return corrupted("its response is not HTTP: " + failure.code.message());
  return {errc::unreachable, failure.code.message()};
}

result<web_answer> ask_address(const web_address& server, const linking::tcp::endpoint& address,
                               const web_request& request, const discovery_settings& files,
                               const stop_signal& stop) {
  std::optional<asio::ssl::context> tls;
  net::http_client client{request.wait_max, [&stop] { return stop.is_raised(); }};
  if (const auto connected = client.connect(address); !connected) return source_error(connected.error());
  if (server.is_tls) {
    auto context = tls_context_with(files);
    if (!context) return context.error();
    const auto started = client.start_tls(tls.emplace(std::move(*context)), server.host);
    if (!started) return source_error(started.error());
  }
  auto response = client.send(http_request_for(server, request));
  if (!response) return source_error(response.error());
  return web_answer{response->status, std::move(response->body)};
}

// Kubernetes and etcd put the reason into JSON, under several names. etcd's gateway sends some reasons as plain text.
std::string reason_in(const std::string& body) {
  const auto whole = json_value(body);
  if (!whole) return body.substr(0, body.find_first_of("\r\n"));
  const json_field root{*whole};
  for (const auto& field : {root["message"], root["error"], root["error"]["message"]}) {
    if (!field.text().empty()) return std::string{field.text()};
  }
  return {};
}

}  // namespace

error web_answer::refusal() const {
  constexpr std::size_t shown_max = 300;
  const auto words = reason_in(body).substr(0, shown_max);
  return refused("it responds with status " + std::to_string(status) + (words.empty() ? "" : ": ") + words);
}

result<web_answer> ask_server(const web_address& server, const web_request& request,
                              const discovery_settings& files, const stop_signal& stop,
                              std::size_t& address_index) {
  // Asio throws when the process has no files left.
  try {
    const auto addresses = linking::resolve({server.host, server.port});
    if (!addresses) return addresses.error();
    for (std::size_t tried = 1;; ++tried, ++address_index) {
      address_index %= addresses->size();
      auto answer = ask_address(server, (*addresses)[address_index], request, files, stop);
      if (answer || !request.tries_every_address || tried == addresses->size() || stop.is_raised())
        return answer;
    }
  } catch (const boost::system::system_error& failure) {
    return overloaded(failure.code().message());
  }
}

result<void> check_tls_files(const discovery_settings& files) {
  if (const auto made = tls_context_with(files); !made) return made.error();
  return {};
}

}  // namespace posthorn::cluster::discovering
