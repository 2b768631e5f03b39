#include "net/websocket.hpp"

#include "net/http/websocket_upgrade.hpp"

#include <catch2/catch_test_macros.hpp>

namespace websocket_test {

using namespace posthorn;
using namespace std::string_literals;
using state = net::websocket_decoder::state;

namespace {

std::string client_frame(unsigned first_byte, std::string payload) {
  const std::string mask = "\x11\x22\x83\xf4";
  auto header = net::websocket_header(net::websocket_opcode::binary, payload.size());
  header[0] = static_cast<char>(first_byte);
  header[1] |= '\x80';
  for (std::size_t i = 0; i < payload.size(); ++i) payload[i] ^= mask[i % 4];
  return header + mask + payload;
}

std::string decode(net::websocket_decoder& decoder, std::string input) {
  input.resize(decoder.decode(std::as_writable_bytes(std::span{input})));
  return input;
}

}  // namespace

TEST_CASE("a WebSocket header has the shortest length field", "[websocket]") {
  CHECK(net::websocket_header(net::websocket_opcode::text, 125) == "\x81\x7d");
  CHECK(net::websocket_header(net::websocket_opcode::binary, 126) == "\x82\x7e\0\x7e"s);
  CHECK(net::websocket_header(net::websocket_opcode::binary, 65535) == "\x82\x7e\xff\xff");
  CHECK(net::websocket_header(net::websocket_opcode::binary, 65536) == "\x82\x7f\0\0\0\0\0\1\0\0"s);
}

TEST_CASE("WebSocket frames give the same payload however they are split", "[websocket]") {
  const std::string medium(300, 'm'), large(66'000, 'l');
  const auto input = client_frame(0x01, "first") + client_frame(0x89, "ping") + client_frame(0x00, "") +
                     client_frame(0x80, medium) + client_frame(0x8a, "pong") + client_frame(0x82, large) +
                     client_frame(0x88, "\x03\xe8") + client_frame(0x82, "ignored");
  for (const std::size_t step : {1U, 3U, 7U, 1000U, 100'000U}) {
    net::websocket_decoder decoder;
    std::string payload;
    for (std::size_t at = 0; at < input.size(); at += step)
      payload += decode(decoder, input.substr(at, step));
    CHECK(payload == "first" + medium + large);
    CHECK(decoder.take_ping() == "ping");
    CHECK_FALSE(decoder.take_ping());
    CHECK(decoder.status() == state::closed);
  }
}

TEST_CASE("a malformed WebSocket frame ends the stream", "[websocket]") {
  const std::pair<const char*, std::string> cases[] = {
      {"unmasked", "\x82\x01x"},
      {"reserved bit", client_frame(0xc2, "x")},
      {"unknown opcode", client_frame(0x83, "x")},
      {"continuation of nothing", client_frame(0x80, "x")},
      {"message inside a message", client_frame(0x02, "") + client_frame(0x82, "x")},
      {"fragmented ping", client_frame(0x09, "x")},
      {"long ping", client_frame(0x89, std::string(126, 'x'))},
      {"half a status code", client_frame(0x88, "x")},
      {"length above 63 bits", "\x82" + std::string(20, '\xff')}};
  for (const auto& [what, frame] : cases) {
    INFO(what);
    net::websocket_decoder decoder;
    CHECK(decode(decoder, client_frame(0x82, "good") + frame) == "good");
    CHECK(decoder.status() == state::malformed);
  }
}

TEST_CASE("a WebSocket upgrade is parsed and accepted", "[websocket]") {
  const auto head =
      "GET /ws?a=b HTTP/1.1\r\nHost: h:1\r\nconnection: keep-alive, Upgrade\r\nUpgrade: WebSocket\r\n"
      "Origin: http://h:1\r\nSec-WebSocket-Protocol: a, b\r\nSec-WebSocket-Protocol: c\r\n"
      "Sec-WebSocket-Key: AAAAAAAAAAAAAAAAAAAAAA==\r\nSec-WebSocket-Version: "s;
  const auto request = http::parse_websocket_upgrade(head + "13\r\n\r\n");
  REQUIRE(request);
  CHECK(request->path == "/ws");
  CHECK(request->is_same_origin);
  CHECK(request->subprotocols == std::vector<std::string>{"a", "b", "c"});
  CHECK(http::websocket_acceptance(request->key, "b")
            .ends_with("Accept: ICX+Yqv66kxgM0FcWaLWlFLwTAI=\r\nSec-WebSocket-Protocol: b\r\n\r\n"));
  CHECK_FALSE(http::parse_websocket_upgrade(head + "8\r\n\r\n"));
  CHECK_FALSE(http::parse_websocket_upgrade(head + "13\r\nContent-Length: 5\r\n\r\n"));
  CHECK_FALSE(http::parse_websocket_upgrade("GET /ws HTTP/1.1\r\n\r\n"));
}

TEST_CASE("only localhost and loopback addresses are local origins", "[websocket]") {
  for (const auto* origin : {"http://localhost", "https://localhost:8443", "http://127.0.0.1:80",
                             "http://[::1]", "http://[::1]:1"})
    CHECK(http::is_loopback_origin(origin));
  for (const auto* origin : {"null", "file://", "http://localhost.example", "http://127.0.0.1.example",
                             "http://localhost:1@a.example", "http://192.0.2.1"})
    CHECK_FALSE(http::is_loopback_origin(origin));
}

}  // namespace websocket_test
