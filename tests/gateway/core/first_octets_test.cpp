#include "gateway/core/first_octets.hpp"

#include <catch2/catch_test_macros.hpp>

#include <string_view>

namespace first_octets_test {

using namespace posthorn::gateway;
using namespace std::string_view_literals;

namespace {

spoken of(std::string_view octets) { return recognise(std::as_bytes(std::span{octets})); }

}  // namespace

TEST_CASE("what a client speaks is seen from its first octets", "[first_octets]") {
  CHECK(of("AMQP\0\0\x09\x01"sv) == spoken::amqp);
  CHECK(of("\x16\x03\x01\x02\x00\x01"sv) == spoken::tls);
  CHECK(of("PROXY TCP4 1.2.3.4 1.2.3.4 1 1\r\n") == spoken::proxy);
  CHECK(of("\r\n\r\n\0\r\nQUIT\n\x21\x11"sv) == spoken::proxy);
  CHECK(of("\x10\x0c") == spoken::mqtt);
  for (const auto* line : {"CONNECT\n", "CONNECT\r\n", "STOMP\n", "STOMP\r\n"})
    CHECK(of(line) == spoken::stomp);
  CHECK(of("CONNECT localhost:1 HTTP/1.1") == spoken::unknown);
  for (const auto method : {"GET", "HEAD", "POST", "PUT", "DELETE", "OPTIONS", "PATCH"}) {
    CHECK(of(std::string{method} + " / HTTP/1.1\r\n") == spoken::http);
  }
}

TEST_CASE("the first octet is enough where only one thing begins so", "[first_octets]") {
  CHECK(of("\x10") == spoken::mqtt);
  CHECK(of("X") == spoken::unknown);
  CHECK(of("\x80") == spoken::unknown);
}

TEST_CASE("only a complete header of AMQP 1.0 is taken from AMQP 0-9-1", "[first_octets]") {
  for (const auto header : {"AMQP\0\1\0\0"sv, "AMQP\2\1\0\0"sv, "AMQP\3\1\0\0"sv}) {
    CHECK(of(header) == spoken::amqp10);
    CHECK(of(header.substr(0, 7)) == spoken::incomplete);
  }
  for (const auto header : {"AX"sv, "AMQP\0\0"sv, "AMQP\1\1\0\x09"sv, "AMQP\0\1\0\1"sv})
    CHECK(of(header) == spoken::amqp);
}

TEST_CASE("what may still become several things waits for more", "[first_octets]") {
  CHECK(of("") == spoken::incomplete);
  CHECK(of("P") == spoken::incomplete);
  CHECK(of("PROXY") == spoken::incomplete);
  CHECK(of("PO") == spoken::incomplete);
  CHECK(of("\x16") == spoken::incomplete);
  CHECK(of("\r\n\r\n\0\r\nQUIT"sv) == spoken::incomplete);
}

TEST_CASE("what begins as something and goes on otherwise is unknown", "[first_octets]") {
  for (const auto octets : {"\x16\x02"sv, "PROXYx"sv, "GET/"sv, "get / "sv, "BREW / "sv, "\r\n\r\n\r\n"sv,
                            "PRI * HTTP/2.0"sv, "\0\0\0\0"sv}) {
    CAPTURE(octets);
    CHECK(of(octets) == spoken::unknown);
  }
}

}  // namespace first_octets_test
