// Sends the input to an HTTP session over a socket pair. The limits are small, so that short inputs reach them.
//
// Invariants:
//   1. The handler gets no body or header beyond the limits, and only paths that begin with a slash.
//   2. The session ends when its client has hung up, and releases its slot for a large body.
//   3. The handler gets the same requests however the bytes are split, unless a header is too large.
//   4. A chunked body arrives unchanged or gets 413, and its trailers never become headers.
#include "net/http/session.hpp"
#include "tests/fuzz/invariant.hpp"

#include <boost/asio/io_context.hpp>

#include <sys/socket.h>
#include <unistd.h>

#include <array>
#include <charconv>
#include <cstdint>
#include <memory>
#include <string>
#include <vector>

using namespace posthorn;
using namespace posthorn::fuzz;

namespace {

constexpr std::uint32_t header_size_max = 256;
constexpr std::size_t small_body_size_max = 64, large_body_size_max = 512;
constexpr std::string_view large_path = "/large";  // Only this path takes a large body.

struct handled_request {
  std::string method, path, query, authorization, body;
  friend bool operator==(const handled_request&, const handled_request&) = default;
};

struct conversation {
  std::vector<handled_request> requests;
  std::string responses;

  [[nodiscard]] bool has_status(const std::string& status) const {
    return responses.find("HTTP/1.1 " + status) != std::string::npos;
  }
};

std::shared_ptr<http::session_context> context_for(conversation& out) {
  const auto handle = [&out](const http::request& asked, const http::responder& respond) {
    require(asked.body.size() <= (asked.path == large_path ? large_body_size_max : small_body_size_max),
            "a body is within its limit");
    require(asked.path.size() + asked.query.size() + asked.authorization.size() <= 2 * header_size_max,
            "a header is within its limit");
    require(asked.path.starts_with('/'), "a path begins with a slash");
    out.requests.push_back({asked.method, asked.path, asked.query, asked.authorization, asked.body});
    respond({200, "text/plain", "ok", {}});
  };
  const auto gate = [](const http::request& head, const std::function<void(http::admission)>& admit) {
    admit({.may_be_large = head.path == large_path});
  };
  // No time limit may depend on how fast the fuzzer runs.
  constexpr std::chrono::hours never{1};
  const http::server_limits limits{.header_size_max = header_size_max,
                                   .body_size_max = small_body_size_max,
                                   .large_body_size_max = large_body_size_max,
                                   .idle_timeout = never,
                                   .request_timeout = never,
                                   .large_body_timeout = never};
  return std::shared_ptr<http::session_context>{
      new http::session_context{handle, limits, gate, [](const std::string&) {}}};
}

// Sends the input `step` bytes at a time, and lets the session handle each piece before the next.
conversation converse(std::string_view input, std::size_t step) {
  conversation out;
  boost::asio::io_context io{1};
  std::array<int, 2> ends{};
  require(::socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, ends.data()) == 0, "the fuzzer has sockets");
  const auto [client, server] = ends;
  const auto run_until_idle = [&io, &out, from = client] {
    for (bool is_busy = true; is_busy;) {
      io.restart();
      is_busy = io.poll() != 0;
      std::array<char, 4096> buffer{};
      for (ssize_t size = 0; (size = ::read(from, buffer.data(), buffer.size())) > 0;)
        out.responses.append(buffer.data(), static_cast<std::size_t>(size));
    }
  };
  const auto context = context_for(out);
  auto started = std::make_shared<http::session>(
      net::transport{net::transport::socket{io, boost::asio::ip::tcp::v4(), server}}, context,
      http::session::origin{}, "");
  started->start();
  started.reset();
  for (std::size_t at = 0; at < input.size(); run_until_idle()) {
    const auto piece = input.substr(at, step);
    const auto sent = ::send(client, piece.data(), piece.size(), MSG_NOSIGNAL);
    if (sent <= 0) break;  // The session has closed its socket.
    at += static_cast<std::size_t>(sent);
  }
  ::shutdown(client, SHUT_WR);
  run_until_idle();
  ::close(client);
  require(context.use_count() == 1, "the session ends when its client has hung up");
  require(context->large_bodies == 0, "the session releases its slot for a large body");
  return out;
}

// The first byte of each chunk decides its size.
std::string chunked_request(std::string_view body) {
  auto out = "POST " + std::string{large_path} + " HTTP/1.1\r\nTransfer-Encoding: chunked\r\n\r\n";
  while (!body.empty()) {
    const auto chunk = body.substr(0, 1U + static_cast<unsigned char>(body.front()));
    std::array<char, 8> digits{};
    out.append(digits.data(), std::to_chars(digits.begin(), digits.end(), chunk.size(), 16).ptr);
    out.append("\r\n").append(chunk).append("\r\n");
    body.remove_prefix(chunk.size());
  }
  return out + "0\r\nAuthorization: trailer\r\n\r\n";
}

void check_as_body(std::string_view body, std::size_t step) {
  const auto seen = converse(chunked_request(body), step);
  if (body.size() > large_body_size_max)
    return require(seen.requests.empty() && seen.has_status("413"), "a body beyond the limit gets 413");
  require(seen.requests.size() == 1 && seen.requests.front().body == body,
          "a chunked body arrives unchanged");
  require(seen.requests.front().authorization.empty(), "a trailer is not a header");
}

}  // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  const std::string_view input{reinterpret_cast<const char*>(data), size};
  const auto step = 1 + size / 64 + size % 13;
  const auto at_once = converse(input, size), in_steps = converse(input, step);
  if (!at_once.has_status("431") && !in_steps.has_status("431"))
    require(at_once.requests == in_steps.requests, "splitting keeps the requests");
  check_as_body(input.substr(0, large_body_size_max + 8), step);
  return 0;
}
