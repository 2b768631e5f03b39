#include "base/url.hpp"

#include <catch2/catch_test_macros.hpp>

namespace url_test {

using namespace posthorn;

namespace {

// "user|password|host|port|path", with '-' for a part that is missing.
std::string parts_of(std::string_view text) {
  const auto url = parse_url(text);
  if (!url) return url.error() == url_fault::port ? "bad port" : "bad userinfo";
  return url->user.value_or("-") + '|' + url->password + '|' + url->host + '|' + url->port.value_or("-") +
         '|' + url->path;
}

}  // namespace

TEST_CASE("every part of a URL is optional", "[url]") {
  CHECK(parts_of("amqp://me%40home:p%2Fw@mq:1/a%2Fb") == "me@home|p/w|mq|1|/a%2Fb");
  CHECK(parts_of("amqp://") == "-|||-|");
  CHECK(parts_of("amqp://@:5") == "|||5|");
  CHECK(parts_of("mq:15672/") == "-||mq|15672|/");
  CHECK(parts_of("http://[::1]") == "-||::1|-|");
  CHECK(url_scheme("https://mq") == "https");
  CHECK_FALSE(url_scheme("mq:1").has_value());
}

TEST_CASE("URLs that RFC 3986 forbids but people write are accepted", "[url]") {
  CHECK(parts_of("amqp://a@b:p@s:s #?+[é]@mq/v?h#") == "a@b|p@s:s #?+[é]|mq|-|/v?h#");
  CHECK(parts_of("http://[fe80::1%eth0]:80") == "-||fe80::1%eth0|80|");
  CHECK(parts_of("http://::1:80") == "-||::1|80|");
  CHECK(parts_of("http://10.0.0.1.example.org") == "-||10.0.0.1.example.org|-|");
}

TEST_CASE("a malformed URL says which part is wrong", "[url]") {
  for (const auto* text : {"mq:", "mq:x", "mq:1x", "me@mq:-1"}) CHECK(parts_of(text) == "bad port");
  for (const auto* text : {"a%zz@mq", "a:%2@mq"}) CHECK(parts_of(text) == "bad userinfo");
}

TEST_CASE("a port that is out of range counts as 0", "[url]") {
  CHECK(parse_url("mq")->port_or(7) == 7);
  CHECK(parse_url("mq:065535")->port_or(7) == 65535);
  CHECK(parse_url("mq:65543")->port_or(7) == 0);
}

TEST_CASE("percent-decoding keeps a plus, and rejects a broken escape", "[url]") {
  CHECK(percent_decode("a+b%2f%41 ") == "a+b/A ");
  for (const auto* text : {"%", "%2", "%zz", "a%20%2"}) CHECK_FALSE(percent_decode(text).has_value());
}

TEST_CASE("the passwords of URLs in a text are masked, and nothing else", "[url]") {
  CHECK(without_url_passwords(R"(a = "amqp://u:p@h:1/v": wrong)") == R"(a = "amqp://u:***@h:1/v": wrong)");
  CHECK(without_url_passwords("ldap://a:389,ldap://u:p/@q@b,ws://u:123@c") ==
        "ldap://a:389,ldap://u:***@b,ws://u:***@c");
  for (const std::string plain :
       {"", "://", "etcd:https://u@h:2379/mq", "https://h:443/a@b", "https://h/a:b@c", "ws://h:1 a@b"})
    CHECK(without_url_passwords(plain) == plain);
}

}  // namespace url_test
