#include "access/links/link_passwords.hpp"

#include "access/links/vhost_links.hpp"
#include "base/json_text.hpp"
#include "tests/base/test_keys.hpp"

#include <catch2/catch_test_macros.hpp>

namespace link_passwords_test {

using namespace posthorn;

namespace {

std::string masked(std::string_view uri) {
  boost::json::value value = boost::json::object{{"uri", json_of_text(uri)}};
  replace_passwords(value, password_mask);
  return std::string{std::string_view{value.at("uri").as_string()}};
}

struct site {
  access_registry::touched touched;
  access_registry access = first_registry("guest", {}, touched);

  result<access_answer> set(const std::string& uris, const std::string& name = "u") {
    return access.on(put_parameter{"/", "federation-upstream", name,
                                   json_value(R"({"uri":)" + uris + '}').value(), link_author{"guest", 1, 1}},
                     touched);
  }
  [[nodiscard]] std::string password(std::size_t index = 0) const {
    const auto* link = find_active_link(*access.find_vhost("/"), upstream_component, "u");
    REQUIRE(link != nullptr);
    return std::string{std::get<upstream_definition>(link->parsed).uris.at(index).password.reveal()};
  }
};

}  // namespace

TEST_CASE("the passwords of valid and invalid URIs are masked", "[links]") {
  CHECK(masked("amqp://a:b@host:1/v?heartbeat=1") == "amqp://a:********@host:1/v?heartbeat=1");
  CHECK(masked("amqp://a@b:c/?:@d@[::1]") == "amqp://a@b:********@[::1]");
  CHECK(masked("a:b://c@host") == "a:********@host");
  CHECK(masked("amqps://a:b@host?password=c&x=1&password=d") ==
        "amqps://a:********@host?password=********&x=1&password=********");
  for (const std::string uri :
       {"", "amqp://", "amqp://host:1", "amqp://a@host:1", "amqp://a:@host?password="})
    CHECK(masked(uri) == uri);
}

TEST_CASE("a mask keeps the password only if the rest of the URI is the same", "[links]") {
  site s;
  REQUIRE(s.set(R"(["amqp://a:first@west/v", "amqp://a:second@west/v"])").has_value());
  REQUIRE(s.set(R"(["amqp://east", "amqp://a:********@west/v", "amqp://a:********@west/v"])").has_value());
  CHECK(s.password(1) == "first");
  CHECK(s.password(2) == "second");
  for (const auto* uri : {R"("amqp://a:********@east/v")", R"("amqp://b:********@west/v")",
                          R"("amqp://a:********@west:1/v")", R"("amqp://a:********@west/v?heartbeat=1")"}) {
    const auto refusal = s.set(uri);
    REQUIRE_FALSE(refusal.has_value());
    CHECK(refusal.error().text.find("write the password itself") != std::string::npos);
  }
  CHECK_FALSE(s.set(R"("amqp://a:********@west/v")", "other").has_value());
  CHECK(s.password(1) == "first");
}

TEST_CASE("records hide the passwords of links and the inputs of schedules", "[encryption]") {
  const auto ring = test_key_ring({"/"});
  const access_registry::touched names{"bposthorn.schedule/s", "v/"};
  const boost::json::object schedule{{"input", "MARKER"}};
  site s, restarted;
  REQUIRE(s.set(R"("amqp://a:MARKER@west")").has_value());
  const auto edit = [&](const boost::json::object*) -> edit_definition::outcome {
    return std::optional{schedule};
  };
  REQUIRE(s.access.on(edit_definition{"posthorn.schedule", "s", edit}, s.touched).has_value());
  CHECK(s.access.records_with_clear_secrets() == names);
  s.access.encrypt_secrets(s.touched, *ring);
  CHECK(s.access.records_with_clear_secrets().empty());
  CHECK(s.password() == "MARKER");

  for (const auto& name : names) {
    const auto text = s.access.record(name);
    CHECK(text.value().find("MARKER") == std::string::npos);
    REQUIRE(restarted.access.replace(name, text).has_value());
    CHECK(restarted.access.record(name) == text);
  }
  CHECK(restarted.password().empty());
  CHECK_FALSE(restarted.access.decrypt_secrets(names, *test_key_ring({"/"})).has_value());
  REQUIRE(restarted.access.decrypt_secrets(names, *ring).has_value());
  CHECK(restarted.password() == "MARKER");
  CHECK(restarted.access.find_definition("posthorn.schedule", "s")->value == schedule);
  for (const auto& name : names) CHECK(restarted.access.record(name) == s.access.record(name));

  REQUIRE(restarted.set(R"("amqp://a:next@west")").has_value());
  CHECK(restarted.access.records_with_clear_secrets() == access_registry::touched{"v/"});
}

}  // namespace link_passwords_test
