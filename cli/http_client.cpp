#include "cli/http_client.hpp"

#include "base/answer_field.hpp"
#include "base/url.hpp"
#include "cli/own_node.hpp"
#include "net/http/authorization.hpp"
#include "node/admin_token.hpp"

#include <unistd.h>
#include <boost/asio/buffer.hpp>
#include <boost/asio/connect.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/address.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/ssl/context.hpp>
#include <boost/asio/ssl/error.hpp>
#include <boost/asio/ssl/stream.hpp>
#include <boost/beast/core/flat_buffer.hpp>
#include <boost/beast/http/error.hpp>
#include <boost/beast/http/message.hpp>
#include <boost/beast/http/parser.hpp>
#include <boost/beast/http/string_body.hpp>
#include <boost/beast/http/write.hpp>
#include <boost/json/parse.hpp>
#include <boost/json/value.hpp>

#include <algorithm>
#include <charconv>
#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <sstream>
#include <utility>

namespace posthorn {
namespace {

namespace asio = boost::asio;
namespace beast = boost::beast;
using asio::ip::tcp;

struct target_url {
  bool is_tls = false;
  std::string host;
  std::string port;
  std::string prefix;
};

result<target_url> parse_node_url(std::string_view url) {
  const auto wrong = [&](std::string_view why) {
    return refused("the URL " + std::string{url} + ' ' + std::string{why} +
                   ": expected http://HOST:PORT or https://HOST:PORT, such as http://127.0.0.1:15672");
  };
  const auto scheme = url_scheme(url).value_or("http");
  if (scheme != "http" && scheme != "https") return wrong("is not for HTTP");
  const auto parts = parse_url(url);
  if (parts ? parts->user.has_value() : parts.error() == url_fault::userinfo)
    return wrong("holds a user: give --user and --password");
  if (!parts || parts->host.empty()) return wrong("names no host and port");
  const bool is_tls = scheme == "https";
  target_url out{is_tls, parts->host, parts->port.value_or(is_tls ? "15671" : "15672"), parts->path};
  while (out.prefix.ends_with('/')) out.prefix.pop_back();
  return out;
}

// A question on its way, in callbacks, because only asynchronous operations have a deadline.
//
// All of them have one type of handler, and Beast only parses and writes headers: its asynchronous operations would be compiled anew
// for each handler, with TLS and without.
struct exchange {
  using handler = std::function<void(beast::error_code, std::size_t)>;

  asio::io_context io;
  tcp::resolver resolver{io};
  asio::ssl::context tls{asio::ssl::context::tls_client};
  std::optional<asio::ssl::stream<tcp::socket>> stream{};  // without TLS, only its lower layer is used
  bool is_tls = false;
  beast::http::request<beast::http::string_body> question;
  beast::http::response_parser<beast::http::string_body> parser;
  std::string sent;  // the question as octets
  beast::flat_buffer buffer;
  beast::error_code failure = asio::error::timed_out;
  bool is_done = false;

  void start(const target_url& url) {
    is_tls = url.is_tls;
    std::ostringstream text;
    text << question.base() << question.body();
    sent += std::move(text).str();
    parser.eager(true);
    if (stream->next_layer().is_open()) return send(0);
    resolver.async_resolve(
        url.host, url.port, [this](beast::error_code e, const tcp::resolver::results_type& found) {
          if (e) return finish(e);
          asio::async_connect(
              stream->next_layer(), found, [this](beast::error_code e2, const tcp::endpoint&) {
                if (e2) return finish(e2);
                if (!is_tls) return send(0);
                stream->async_handshake(asio::ssl::stream_base::client, [this](beast::error_code e3) {
                  if (e3) return finish(e3);
                  send(0);
                });
              });
        });
  }

  // Sends the question from this octet on.
  void send(std::size_t begin) {
    const asio::const_buffer rest{sent.data() + begin, sent.size() - begin};
    const handler next = [this, begin](beast::error_code e, std::size_t size) {
      // A node that does not want all of it may have said why.
      if (e || begin + size == sent.size()) return receive();
      send(begin + size);
    };
    if (is_tls) return stream->async_write_some(rest, next);
    stream->next_layer().async_write_some(rest, next);
  }

  void receive() {
    const asio::mutable_buffer room = buffer.prepare(std::size_t{64} << 10U);
    const handler next = [this](beast::error_code e, std::size_t size) { on_octets(e, size); };
    if (is_tls) return stream->async_read_some(room, next);
    stream->next_layer().async_read_some(room, next);
  }

  void on_octets(beast::error_code e, std::size_t size) {
    buffer.commit(size);
    if (e == asio::error::eof) {
      // The end of the connection may be that of the answer.
      e = {};
      if (parser.got_some())
        parser.put_eof(e);
      else
        e = beast::http::error::end_of_stream;
      return finish(e);
    }
    while (!e && !parser.is_done()) {
      if (buffer.size() == 0) return receive();
      buffer.consume(parser.put(buffer.data(), e));
      if (e == beast::http::error::need_more) return receive();
    }
    finish(e);
  }

  void finish(beast::error_code e) {
    failure = e;
    is_done = true;
  }
};

// Whom to trust, whose name the node has to show, and what is shown to it.
result<void> prepare_tls(exchange& talk, const node_access& access, const target_url& url) {
  boost::system::error_code failed;
  if (access.ca.empty()) {
    talk.tls.set_default_verify_paths(failed);
  } else {
    talk.tls.load_verify_file(access.ca, failed);
    if (failed) return refused("cannot read certificates from " + access.ca + " (--ca): " + failed.message());
    // Also the node's own certificate may be in that file, where nobody else vouches for it.
    X509_VERIFY_PARAM_set_flags(SSL_CTX_get0_param(talk.tls.native_handle()), X509_V_FLAG_PARTIAL_CHAIN);
  }
  if (access.certificate.empty() != access.key.empty()) {
    return refused("a certificate has a key: give both --certificate and --key, or neither");
  }
  if (!access.certificate.empty()) {
    talk.tls.use_certificate_chain_file(access.certificate, failed);
    if (failed) {
      return refused("cannot read the certificate " + access.certificate +
                     " (--certificate): " + failed.message());
    }
    talk.tls.use_private_key_file(access.key, asio::ssl::context::pem, failed);
    if (failed) return refused("cannot use the key " + access.key + " (--key): " + failed.message());
  }
  talk.tls.set_verify_mode(asio::ssl::verify_peer);
  talk.stream.emplace(talk.io, talk.tls);
  auto* const session = talk.stream->native_handle();
  boost::system::error_code is_name;
  asio::ip::make_address(url.host, is_name);
  if (!is_name) {
    X509_VERIFY_PARAM_set1_ip_asc(SSL_get0_param(session), url.host.c_str());
  } else {
    SSL_set1_host(session, url.host.c_str());
    SSL_set_tlsext_host_name(session, url.host.c_str());
  }
  return {};
}

// Why there is no TLS with the node, and what to do about it.
error tls_error(const node_access& access, exchange& talk, const target_url& url) {
  const auto verdict = SSL_get_verify_result(talk.stream->native_handle());
  const std::string node = "the node at " + access.url;
  if (verdict == X509_V_ERR_HOSTNAME_MISMATCH || verdict == X509_V_ERR_IP_ADDRESS_MISMATCH) {
    return refused(node + " shows a certificate that is not for " + url.host +
                   ": ask it by a name that is in its certificate");
  }
  if (verdict != X509_V_OK) {
    return refused(node + " shows a certificate that is not trusted: " +
                   X509_verify_cert_error_string(verdict) + "; give --ca with the file of who issued it");
  }
  const auto reason = ERR_GET_REASON(static_cast<unsigned long>(talk.failure.value()));
  if (reason == SSL_R_TLSV13_ALERT_CERTIFICATE_REQUIRED || reason == SSL_R_SSLV3_ALERT_BAD_CERTIFICATE) {
    return refused(node + " wants to see a certificate that it trusts: give --certificate and --key (" +
                   talk.failure.message() + ')');
  }
  if (reason == SSL_R_WRONG_VERSION_NUMBER) {
    return refused("what answers at " + access.url +
                   " does not speak TLS: does the address begin with http://?");
  }
  return refused(node + " refuses TLS: has it a certificate, in tls.certificate? (" + talk.failure.message() +
                 ')');
}

// Returns false if the request has to go to the URL. The token is sent only on the node's own Unix socket. It is
// read for each request, because some commands restart the node.
bool connect_as_directory_admin(exchange& talk, const node_access& access) {
  const auto token = access.data_dir.empty() ? std::nullopt : read_admin_token(access.data_dir);
  if (!token || (!access.follows_data_dir && !is_url_of(*token, access.url))) return false;
  const auto descriptor = connect_to_admin_socket(*token);
  if (!descriptor) return false;
  boost::system::error_code failed;
  talk.stream.emplace(talk.io, talk.tls).next_layer().assign(tcp::v4(), *descriptor, failed);
  if (failed) {
    ::close(*descriptor);
    return false;
  }
  talk.sent = token->secret;
  return true;
}

result<http_answer> talk_to(const node_access& access, beast::http::verb method, std::string_view path,
                            std::chrono::milliseconds timeout, const http_order* order = nullptr) {
  auto url = parse_node_url(access.url);
  if (!url) return url.error();
  if (access.timeout) timeout = *access.timeout;
  exchange talk;
  const bool is_admin = connect_as_directory_admin(talk, access);
  if (is_admin) {
    url->is_tls = false;
    url->prefix.clear();
  } else if (url->is_tls) {
    if (const auto ready = prepare_tls(talk, access, *url); !ready) return ready.error();
  } else {
    talk.stream.emplace(talk.io, talk.tls);
  }
  talk.question.method(method);
  talk.question.target(url->prefix + std::string{path});
  talk.question.version(11);
  if (order != nullptr) {
    if (!order->body.empty()) talk.question.set(beast::http::field::content_type, "application/json");
    if (!order->reason.empty()) talk.question.set("X-Reason", order->reason);
    talk.question.body() = order->body;
    talk.question.prepare_payload();
  }
  talk.question.set(beast::http::field::host, url->host);
  talk.question.set(beast::http::field::user_agent, "posthorn");
  if (!is_admin)
    talk.question.set(beast::http::field::authorization,
                      http::basic_authorization({access.user, access.password}));
  talk.question.keep_alive(false);
  if (order == nullptr && method == beast::http::verb::post) talk.question.content_length(0);
  talk.parser.body_limit(std::uint64_t{256} << 20U);
  talk.start(*url);
  talk.io.run_for(timeout);
  // A command that waits for the node may have begun before the node wrote its token.
  if (talk.failure == asio::error::connection_refused && access.is_url_default && !access.follows_data_dir) {
    auto by_directory = access;
    by_directory.follows_data_dir = true;
    return talk_to(by_directory, method, path, timeout, order);
  }
  if (talk.is_done && talk.failure.category() == asio::error::get_ssl_category()) {
    return tls_error(access, talk, *url);
  }
  if (!talk.is_done || talk.failure) {
    const std::string why =
        talk.is_done ? talk.failure.message() : "no answer within " + std::to_string(timeout.count()) + " ms";
    return error{errc::unreachable, "no node answers at " + access.url +
                                        ": is posthornd running there, and is " + "this its --http" +
                                        (url->is_tls ? "s" : "") + " address? (" + why + ')'};
  }
  auto answer = talk.parser.release();
  http_answer out{answer.result_int(), std::move(answer.body())};
  for (const auto& header : answer) {
    if (header.name() != beast::http::field::warning) continue;
    if (!out.warnings.empty()) out.warnings += "; ";
    std::string_view text{header.value().data(), header.value().size()};
    // RFC 9111: a code, who warns, and a text in quotation marks. Only the text is for people.
    const auto begin = text.find('"');
    if (begin != std::string_view::npos && text.size() > begin + 1 && text.back() == '"') {
      text = text.substr(begin + 1, text.size() - begin - 2);
    }
    out.warnings += text;
  }
  return out;
}

// Says what to do about an answer that is none to the question.
error refusal_of(const node_access& access, const http_answer& answer) {
  std::string reason = "status " + std::to_string(answer.status);
  boost::system::error_code failure;
  const auto body = boost::json::parse(answer.body, failure);
  if (!failure && body.is_object() && body.as_object().contains("reason") && body.at("reason").is_string()) {
    reason = body.at("reason").as_string().c_str();
  }
  // The reason of a 404 is RabbitMQ's "Not Found", and this field says what is missing.
  if (auto detail = text_at(body, "detail"); !detail.empty()) reason = std::move(detail);
  if (answer.status == 401) {
    return refused("the node at " + access.url + " does not let the user " + access.user + " in: " + reason +
                   ". Give --user and --password, or ask from the node's own machine, as a user who can read "
                   "its data directory");
  }
  return refused("the node at " + access.url + " answered: " + reason);
}

error no_posthorn(const node_access& access) {
  return refused("what answers at " + access.url + " is no Posthorn node");
}

}  // namespace

bool is_url_of(const admin_token& token, std::string_view url) {
  const auto target = parse_node_url(url);
  if (!target) return false;
  std::uint16_t port = 0;
  std::from_chars(target->port.data(), target->port.data() + target->port.size(), port);
  return is_listener_of(token, target->host, port);
}

bool is_url_of_this_machine(std::string_view url) {
  const auto target = parse_node_url(url);
  return target && is_this_machine(target->host);
}

result<http_answer> http_get(const node_access& access, std::string_view path,
                             std::chrono::milliseconds timeout) {
  return talk_to(access, beast::http::verb::get, path, timeout);
}

result<std::string> http_get_ok(const node_access& access, std::string_view path,
                                std::chrono::milliseconds timeout) {
  auto answer = http_get(access, path, timeout);
  if (!answer) return answer.error();
  if (answer->status == 200) return std::move(answer->body);
  return refusal_of(access, *answer);
}

result<boost::json::value> http_get_json(const node_access& access, std::string_view path) {
  const auto body = http_get_ok(access, path);
  if (!body) return body.error();
  boost::system::error_code failure;
  auto parsed = boost::json::parse(*body, failure);
  if (failure) return no_posthorn(access);
  return parsed;
}

result<boost::json::array> http_get_list(const node_access& access, std::string_view path) {
  auto parsed = http_get_json(access, path);
  if (!parsed) return parsed.error();
  if (!parsed->is_array()) return no_posthorn(access);
  return std::move(parsed->get_array());
}

result<void> http_post_ok(const node_access& access, std::string_view path,
                          std::chrono::milliseconds timeout) {
  const auto answer = talk_to(access, beast::http::verb::post, path, timeout);
  if (!answer) return answer.error();
  if (answer->status >= 200 && answer->status < 300) return {};
  return refusal_of(access, *answer);
}

result<http_answer> http_order_ok(const node_access& access, const http_order& order,
                                  std::chrono::milliseconds timeout) {
  // A header has one line.
  if (order.reason.find_first_of("\r\n") != std::string::npos) {
    return refused("the reason is one line");
  }
  auto answer = talk_to(access, beast::http::string_to_verb(order.method), order.path, timeout, &order);
  if (!answer) return answer.error();
  if (answer->status >= 200 && answer->status < 300) return answer;
  if (answer->status == 404 && order.is_fine_without) return answer;
  return refusal_of(access, *answer);
}

}  // namespace posthorn
