#include "client/amqp_client.hpp"

#include <catch2/catch_test_macros.hpp>

namespace amqp_client_test {

using namespace posthorn;

TEST_CASE("an AMQP URI names host, port, user and virtual host, all optional", "[amqp_client]") {
  const auto parsed = [](const char* uri) { return parse_amqp_uri(uri).value(); };
  CHECK(parsed("amqp://").host == "127.0.0.1");
  CHECK(parsed("amqp://").port == "5672");
  CHECK(parsed("amqp://").vhost == "/");
  CHECK(parsed("amqp://rabbit:5673").host == "rabbit");
  CHECK(parsed("amqp://rabbit:5673").port == "5673");
  CHECK(parsed("amqp://rabbit").port == "5672");
  CHECK(parsed("amqp://[::1]:5673/").host == "::1");
  CHECK(parsed("amqp://[::1]").host == "::1");
  const auto all = parsed("amqp://me%40home:p%2Fw@host:1/a%2Fb");
  CHECK(all.user == "me@home");
  CHECK(all.password == "p/w");
  CHECK(all.vhost == "a/b");
  CHECK(parsed("amqp://me@host").user == "me");
  for (const auto* bad :
       {"host", "http://host", "amqps://host", "amqp://host:x", "amqp://host/%2", "amqp://a%zz@host"}) {
    CAPTURE(bad);
    CHECK(parse_amqp_uri(bad).has_error());
  }
}

TEST_CASE("a password in an AMQP URI needs no escapes but for a slash and a percent sign", "[amqp_client]") {
  CHECK(parse_amqp_uri("amqp://me:p@ss #?+:@host").value().password == "p@ss #?+:");
}

TEST_CASE("only an amqps URI loads TLS, and its default port is 5671", "[amqp_client]") {
  const auto load = []() -> result<socket_cover::maker> {
    return socket_cover::maker{[](int, const amqp_address&) { return std::unique_ptr<socket_cover>{}; }};
  };
  CHECK(parse_amqp_uri("amqps://host", load).value().cover != nullptr);
  CHECK(parse_amqp_uri("amqps://host", load).value().port == "5671");
  CHECK(parse_amqp_uri("amqps://host:7", load).value().port == "7");
  const auto fail = []() -> result<socket_cover::maker> { return refused("no such file"); };
  CHECK(parse_amqp_uri("amqps://host", fail).error().text == "no such file");
  CHECK(parse_amqp_uri("amqp://host", fail).value().cover == nullptr);
}

}  // namespace amqp_client_test
