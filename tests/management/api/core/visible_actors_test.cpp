#include "management/api/core/visible_actors.hpp"

#include <catch2/catch_test_macros.hpp>

#include <memory>
#include <string>

namespace visible_actors_test {

using namespace posthorn;

namespace {

http::visible_actors actors_for(const std::string& tag, const std::string& read) {
  auto permissions = std::make_shared<vhost_permissions>("anna", "/");
  REQUIRE(permissions->set({".*", ".*", read}).has_value());
  return {user{"anna", {}, {tag}}, permissions};
}

}  // namespace

TEST_CASE("a user sees an actor only with read permission on its name or its kind", "[http][access]") {
  for (const char* const tag : {"management", "policymaker"}) {
    const auto actors = actors_for(tag, "^(order/7|cart/)$");
    CHECK(actors.contains("order/7"));
    CHECK(actors.contains("cart/anna"));
    CHECK_FALSE(actors.contains("order/70"));
    CHECK_FALSE(actors.filter()("order/8"));
    CHECK_FALSE(actors_for(tag, ".*").contains("amq.mqtt/client"));
  }
}

TEST_CASE("the tag monitoring shows the names of all actors", "[http][access]") {
  for (const char* const tag : {"monitoring", "administrator"}) {
    CHECK(actors_for(tag, "").contains("order/8"));
    CHECK_FALSE(static_cast<bool>(actors_for(tag, "").filter()));
  }
}

}  // namespace visible_actors_test
