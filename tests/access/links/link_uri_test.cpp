#include "access/links/link_uri.hpp"

#include <catch2/catch_test_macros.hpp>

namespace link_uri_test {

using namespace posthorn;
using namespace std::chrono_literals;

TEST_CASE("a link's URI has RabbitMQ's parts and options", "[links]") {
  CHECK(parse_link_uri("amqp://").value() == link_uri{});
  CHECK(parse_link_uri("amqp://", "own").value() == link_uri{.vhost = "own"});
  CHECK(parse_link_uri("amqp:///%2f", "own").value() == link_uri{});
  CHECK(parse_link_uri("AMQPS://localhost/").value() ==
        link_uri{.host = "localhost", .port = 5671, .is_tls = true});
  CHECK(parse_link_uri("amqp://localhost?frame_max=8192&cacertfile=/ca").value() ==
        link_uri{.host = "localhost"});
  CHECK(parse_link_uri("amqps://localhost?certfile=/both").value().key_file == "/both");
  CHECK(parse_link_uri("amqps://localhost?server_name_indication=disable").value().verifies_peer);

  const auto full =
      parse_link_uri(
          "amqps://a%40b:p%2F:@@[::1]:7/v%2F1?heartbeat=0&connection_timeout=5&auth_mechanism=external"
          "&verify=verify_none&cacertfile=/c%20a&certfile=/c&keyfile=/k&server_name_indication=mq")
          .value();
  CHECK(full == link_uri{"::1", 7, "v/1", "a@b", secret{"p/:@"}, 0s, 5ms, true, false, false, "", 131072,
                         true, false, "/c a", "/c", "/k", "mq"});
  CHECK(full.shown() == "amqps://[::1]:7/v%2F1");
  CHECK(link_uri{}.shown() == "amqp://");
}

TEST_CASE("an invalid URI is rejected without its password [link 9]", "[links]") {
  for (const auto* text : {"",
                           "u:hidden@localhost",
                           "http://u:hidden@localhost",
                           "amqp://u:hidden",
                           "amqp://u:hidden:5672",
                           "amqp://u:1/hidden@localhost",
                           "amqp://u:1?hidden@localhost",
                           "amqp://u:hidden%@localhost",
                           "amqp://u:hidden%00@localhost",
                           "amqp://:hidden@localhost",
                           "amqp://localhost:0",
                           "amqp://localhost:65536",
                           "amqp://:5672",
                           "amqps://",
                           "amqp://local host",
                           "amqp:///a/b",
                           "amqp:///%",
                           "amqp://?heartbeat=hidden",
                           "amqp://?heartbeat=65536",
                           "amqp://?connection_timeout=0",
                           "amqp://?auth_mechanism=hidden",
                           "amqps://localhost?verify=no",
                           "amqps://localhost?keyfile=/k",
                           "amqps://localhost?password=hidden"}) {
    INFO(text);
    const auto parsed = parse_link_uri(text);
    REQUIRE(parsed.has_error());
    CHECK(parsed.error().text.find("hidden") == std::string::npos);
  }
  CHECK(parse_link_uri("amqp:///" + std::string(256, 'v')).has_error());
}

}  // namespace link_uri_test
