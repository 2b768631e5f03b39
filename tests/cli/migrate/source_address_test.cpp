#include "cli/migrate/source_address.hpp"

#include "access/links/link_uri.hpp"
#include "tests/cli/migrate/brokers.hpp"

#include <catch2/catch_test_macros.hpp>

namespace migrate_test {

TEST_CASE("the source's URL loses its credentials and gets a port", "[migrate]") {
  const auto address = checked_address({.url = "https://anna:se%2Fcret@[::1]/mq/#/queues"}).value();
  CHECK(address.url == "https://[::1]:15671/mq");
  CHECK(address.user == "anna");
  CHECK(address.password == "se/cret");
  CHECK(checked_address(address)->url == address.url);
}

TEST_CASE("an invalid source address is rejected without its password", "[migrate]") {
  for (const auto& given : std::vector<source_address>{{.url = "amqp://a:secret@old"},
                                                       {.url = "http://a:1/secret@old"},
                                                       {.url = "http://a:secret@old:99999"},
                                                       {.url = "http://a:secret%@old"},
                                                       {.amqp = "amqp://a:secret@old"},
                                                       {.amqp = "amqp://old/vhost"},
                                                       {.amqp = "amqp://"},
                                                       {.amqp = "old:5672"},
                                                       {.key = "key.pem"}}) {
    CAPTURE(given.url, given.amqp);
    const auto checked = checked_address(given);
    REQUIRE(checked.has_error());
    CHECK(checked.error().text.find("secret") == std::string::npos);
  }
}

TEST_CASE("a source with https is never linked without TLS by default", "[migrate]") {
  const auto overview =
      json_value(R"({"node": "b", "listeners": [{"node": "a", "protocol": "amqp", "port": 1},
      {"node": "b", "protocol": "amqp", "port": 2}]})")
          .value();
  CHECK(amqp_address_in(overview, "http://old:15672").value() == "amqp://old:2");
  CHECK(amqp_address_in(overview, "https://old:15671").has_error());
}

TEST_CASE("a link's URI carries any password, and the nodes' own paths win", "[migrate]") {
  const source_address source{.amqp = "amqps://old:1?cacertfile=/node/ca",
                              .user = "a@b",
                              .password = "p:/?#%@",
                              .ca = "/my/ca",
                              .certificate = "/my/a&b",
                              .key = "/my/key"};
  const auto uri = parse_link_uri(link_uri_of(source, "a/b")).value();
  CHECK(uri.user == source.user);
  CHECK(uri.password.reveal() == source.password);
  CHECK(uri.vhost == "a/b");
  CHECK(uri.ca_file == "/node/ca");
  CHECK(uri.certificate_file == "/my/a&b");
}

TEST_CASE("remembered options apply only to the same source", "[migrate]") {
  const source_address earlier{.url = "http://old:1", .amqp = "amqp://old:2", .user = "anna"};
  CHECK(with_defaults({.user = "bob"}, earlier).amqp == earlier.amqp);
  CHECK(with_defaults({.user = "bob"}, earlier).user == "bob");
  CHECK(with_defaults({.url = "http://other:1"}, earlier).amqp.empty());
}

}  // namespace migrate_test
