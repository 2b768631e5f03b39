#include "cluster/discovery/web_request.hpp"

#include "base/json_text.hpp"
#include "cluster/discovery/json_field.hpp"
#include "cluster/links/address.hpp"

#include <boost/asio/io_context.hpp>
#include <boost/asio/ssl/context.hpp>
#include <boost/asio/ssl/stream.hpp>
#include <boost/beast/http/parser.hpp>
#include <boost/beast/http/string_body.hpp>

#include <array>

namespace posthorn::cluster::discovering {
namespace {

namespace asio = boost::asio;
using boost::system::error_code;

constexpr std::size_t answer_size_max = std::size_t{4} << 20U;
// A request that waits looks so often whether the node stops.
constexpr std::chrono::milliseconds stop_check_interval{50};

result<asio::ssl::context> tls_context_with(const discovery_settings& files) {
  if (files.certificate.empty() != files.key.empty())
    return refused("--cluster-discovery-certificate and --cluster-discovery-key belong together: set both");
  asio::ssl::context made{asio::ssl::context::tls_client};
  auto* const raw = made.native_handle();
  const auto unusable = [](const std::filesystem::path& file, const std::string& wanted) {
    ERR_clear_error();
    return refused("cannot read " + wanted + " in PEM from " + file.string());
  };
  SSL_CTX_set_min_proto_version(raw, TLS1_2_VERSION);
  SSL_CTX_set_verify(raw, SSL_VERIFY_PEER, nullptr);
  SSL_CTX_set_options(raw, SSL_OP_NO_RENEGOTIATION);
  if (files.ca.empty()) {
    SSL_CTX_set_default_verify_paths(raw);
  } else if (SSL_CTX_load_verify_locations(raw, files.ca.c_str(), nullptr) != 1) {
    return unusable(files.ca, "the certificate of an authority");
  }
  X509_VERIFY_PARAM_set_flags(SSL_CTX_get0_param(raw), X509_V_FLAG_PARTIAL_CHAIN);
  if (files.certificate.empty()) return made;
  SSL_CTX_set_default_passwd_cb(raw, [](char*, int, int, void*) { return 0; });
  if (SSL_CTX_use_certificate_chain_file(raw, files.certificate.c_str()) != 1)
    return unusable(files.certificate, "a certificate");
  if (SSL_CTX_use_PrivateKey_file(raw, files.key.c_str(), SSL_FILETYPE_PEM) != 1)
    return unusable(files.key, "the certificate's key, without a passphrase,");
  return made;
}

// Only asynchronous operations can be given up, so each step starts one and runs it to its end.
class web_connection {
public:
  web_connection(std::chrono::milliseconds wait_max, const stop_signal& stop)
      : deadline_{std::chrono::steady_clock::now() + wait_max}, stop_{stop} {}

  result<void> connect(const linking::tcp::endpoint& to) {
    socket_.async_connect(to, [this](error_code how) { failure_ = how; });
    if (finish()) return {};
    return failure();
  }

  result<void> secure(const std::string& host, const discovery_settings& files) {
    auto context = tls_context_with(files);
    if (!context) return context.error();
    auto* const session = tls_.emplace(socket_, context_.emplace(std::move(*context))).native_handle();
    if (X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(session), host.c_str()) != 1) {
      if (SSL_set1_host(session, host.c_str()) != 1) return refused("its name cannot be checked");
      SSL_set_tlsext_host_name(session, host.c_str());
    }
    tls_->async_handshake(asio::ssl::stream_base::client, [this](error_code how) { failure_ = how; });
    if (finish()) return {};
    const auto verdict = SSL_get_verify_result(session);
    if (verdict == X509_V_OK) return failure();
    return refused(std::string{"its certificate is not accepted ("} + X509_verify_cert_error_string(verdict) +
                   "): --cluster-discovery-ca says who vouches for it");
  }

  result<void> write(std::string_view octets) {
    for (; !octets.empty(); octets.remove_prefix(moved_)) {
      const asio::const_buffer from{octets.data(), octets.size()};
      tls_ ? tls_->async_write_some(from, on_moved_) : socket_.async_write_some(from, on_moved_);
      if (!finish()) return failure();
    }
    return {};
  }

  // Nothing is returned at the connection's end. The octets are valid until the next call.
  result<std::string_view> read() {
    const asio::mutable_buffer to{room_.data(), room_.size()};
    tls_ ? tls_->async_read_some(to, on_moved_) : socket_.async_read_some(to, on_moved_);
    if (finish()) return std::string_view{room_.data(), moved_};
    if (failure_ == asio::error::eof || failure_ == asio::ssl::error::stream_truncated)
      return std::string_view{};
    return failure();
  }

private:
  bool finish() {
    for (io_.restart(); !io_.stopped(); io_.run_for(stop_check_interval)) {
      if (!stop_.is_raised() && std::chrono::steady_clock::now() < deadline_) continue;
      socket_.close(failure_);
      io_.run();
      failure_ = asio::error::timed_out;
      break;
    }
    return !failure_;
  }
  [[nodiscard]] error failure() const { return {errc::unreachable, failure_.message()}; }

  const std::chrono::steady_clock::time_point deadline_;
  const stop_signal& stop_;
  asio::io_context io_{1};
  linking::tcp::socket socket_{io_};
  std::optional<asio::ssl::context> context_;
  std::optional<asio::ssl::stream<linking::tcp::socket&>> tls_;
  std::array<char, 16384> room_{};
  error_code failure_;
  std::size_t moved_ = 0;
  const std::function<void(error_code, std::size_t)> on_moved_ = [this](error_code how, std::size_t size) {
    failure_ = how;
    moved_ = size;
  };
};

std::string octets_for(const web_address& server, const web_request& request) {
  auto out = (request.body.empty() ? "GET " : "POST ") + request.path +
             " HTTP/1.1\r\nHost: " + linking::host_and_port{server.host, server.port}.text() +
             "\r\nUser-Agent: posthorn\r\nAccept: application/json\r\nConnection: close\r\n";
  if (!request.authorization.empty()) out += "Authorization: " + request.authorization + "\r\n";
  if (!request.body.empty())
    out +=
        "Content-Type: application/json\r\nContent-Length: " + std::to_string(request.body.size()) + "\r\n";
  return out + "\r\n" + request.body;
}

result<web_answer> read_answer(web_connection& from, const web_request& request) {
  namespace http = boost::beast::http;
  http::response_parser<http::string_body> parser;
  parser.body_limit(answer_size_max);
  std::string unparsed;
  std::size_t size = 0;
  while (!parser.is_done() && !(request.is_enough && request.is_enough(parser.get().body()))) {
    const auto more = from.read();
    if (!more) return more.error();
    if (more->empty() && !parser.got_some()) return error{errc::unreachable, "it has closed the connection"};
    error_code fault;
    if (more->empty()) parser.put_eof(fault);
    unparsed += *more;
    while (!fault && !unparsed.empty() && !parser.is_done())
      unparsed.erase(0, parser.put(asio::const_buffer{unparsed.data(), unparsed.size()}, fault));
    size += more->size();
    if (size > answer_size_max || fault == http::error::body_limit)
      return corrupted("its answer is larger than 4 MiB");
    if (fault && fault != http::error::need_more)
      return corrupted("its answer is no HTTP: " + fault.message());
  }
  return web_answer{parser.get().result_int(), std::move(parser.get().body())};
}

result<web_answer> ask_address(const web_address& server, const linking::tcp::endpoint& address,
                               const web_request& request, const discovery_settings& files,
                               const stop_signal& stop) {
  web_connection line{request.wait_max, stop};
  auto went = line.connect(address);
  if (went && server.is_tls) went = line.secure(server.host, files);
  if (went) went = line.write(octets_for(server, request));
  if (!went) return went.error();
  return read_answer(line, request);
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
  return refused("it answers with status " + std::to_string(status) + (words.empty() ? "" : ": ") + words);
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
