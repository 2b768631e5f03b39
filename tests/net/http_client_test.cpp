#include "net/http_client.hpp"

#include <sys/socket.h>
#include <unistd.h>
#include <catch2/catch_test_macros.hpp>

#include <array>

namespace http_client_test {

using namespace posthorn::net;
using namespace std::chrono_literals;
using cause = http_failure::cause;

namespace {

// The server's end of a socket pair. Its response is there before the client asks.
class canned_server {
public:
  canned_server(http_client& client, std::string_view response) {
    std::array<int, 2> ends{};
    REQUIRE(::socketpair(AF_UNIX, SOCK_STREAM, 0, ends.data()) == 0);
    socket_ = ends[0];
    REQUIRE(client.adopt(ends[1]).has_value());
    REQUIRE(::write(socket_, response.data(), response.size()) == std::ssize(response));
  }
  ~canned_server() { ::close(socket_); }
  canned_server(const canned_server&) = delete;
  canned_server& operator=(const canned_server&) = delete;

  void end_response() const { ::shutdown(socket_, SHUT_WR); }
  [[nodiscard]] std::string request() const {
    std::array<char, 1024> bytes{};
    const auto size = ::read(socket_, bytes.data(), bytes.size());
    REQUIRE(size > 0);
    return {bytes.data(), static_cast<std::size_t>(size)};
  }

private:
  int socket_ = -1;
};

cause failure_for(std::string_view response) {
  http_client client{1min};
  const canned_server server{client, response};
  server.end_response();
  const auto outcome = client.send({.method = "GET", .target = "/", .response_size_max = 100});
  REQUIRE(outcome.has_error());
  return outcome.error().what;
}

}  // namespace

TEST_CASE("the HTTP client sends a request and returns a response of any status", "[http_client]") {
  http_client client{1min};
  const canned_server server{client, "HTTP/1.1 404 No\r\nX-Why: gone\r\nContent-Length: 2\r\n\r\n{}"};
  const auto response = client.send(
      {.method = "PUT", .target = "/q", .headers = {{"Host", "mq"}}, .body = "abc", .preface = "token"});
  REQUIRE(response.has_value());
  CHECK(response->status == 404);
  CHECK(response->headers == http_headers{{"x-why", "gone"}, {"content-length", "2"}});
  CHECK(response->body == "{}");
  CHECK(server.request() ==
        "tokenPUT /q HTTP/1.1\r\nHost: mq\r\nContent-Length: 3\r\nConnection: close\r\n\r\nabc");
}

TEST_CASE("the HTTP client reads an endless response until it has enough", "[http_client]") {
  http_client client{1min};
  const canned_server server{client, "HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n2\r\na\n\r\n"};
  const auto has_line = [](std::string_view body) { return body.ends_with('\n'); };
  const auto response = client.send({.method = "GET", .target = "/", .is_enough = has_line});
  REQUIRE(response.has_value());
  CHECK(response->body == "a\n");
}

TEST_CASE("the HTTP client skips interim responses, and accepts a large header", "[http_client]") {
  for (const std::size_t size : {40'000U, 70'000U}) {
    http_client client{1min};
    const canned_server server{client,
                               "HTTP/1.1 100 Continue\r\n\r\nHTTP/1.1 103 Early Hints\r\nLink: </a>\r\n\r\n"
                               "HTTP/1.1 200 OK\r\nSet-Cookie: " +
                                   std::string(size, 'c') + "\r\nContent-Length: 2\r\n\r\n{}"};
    const auto response = client.send({.method = "GET", .target = "/"});
    REQUIRE(response.has_value() == (size < 65'536));
    if (response) CHECK(response->body == "{}");
  }
  CHECK(failure_for("HTTP/1.1 100 Continue\r\n\r\n") == cause::closed);
}

TEST_CASE("the HTTP client tells bad responses apart", "[http_client]") {
  CHECK(failure_for("") == cause::closed);
  CHECK(failure_for("AMQP 0-9-1\r\n\r\n") == cause::malformed);
  CHECK(failure_for("HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\n{") == cause::malformed);
  CHECK(failure_for("HTTP/1.1 200 OK\r\nContent-Length: 101\r\n\r\n") == cause::too_large);
}

TEST_CASE("the HTTP client gives up on a silent server at its deadline, or when it is cancelled",
          "[http_client]") {
  http_client hurried{1ms};
  http_client cancelled{1h, [] { return true; }};
  for (auto* client : {&hurried, &cancelled}) {
    const canned_server server{*client, ""};
    const auto outcome = client->send({.method = "GET", .target = "/"});
    REQUIRE(outcome.has_error());
    CHECK(outcome.error().what == cause::deadline);
  }
}

}  // namespace http_client_test
