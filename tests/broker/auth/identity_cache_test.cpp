#include "broker/auth/identity_cache.hpp"

#include <catch2/catch_test_macros.hpp>

using namespace posthorn;
using namespace std::chrono_literals;

TEST_CASE("a cached login needs the same name and password, and expires", "[ldap]") {
  identity_cache cache{15s};
  const identity_cache::instant start{};
  const auto who = identity::make({"ab", "ldap"}).value();
  cache.insert(who, secret{"c"}, start);
  CHECK(cache.find("ab", std::nullopt, start) == nullptr);
  cache.insert(who, std::nullopt, start);
  CHECK(cache.find("ab", secret{""}, start) == nullptr);
  CHECK(cache.find("a", secret{"bc"}, start) == nullptr);
  CHECK(cache.find("ab", secret{"c"}, start + 14s) == who);
  CHECK(cache.find("ab", secret{"c"}, start + 15s) == nullptr);
}

TEST_CASE("a full cache of logins evicts the oldest", "[ldap]") {
  identity_cache cache{15s};
  const auto who =
      identity::make({"a", "ldap", {}, std::vector<grant>(99, grant{".*", permission::read, ".*"})}).value();
  for (std::size_t i = 0; i <= identity_cache::weight_max / 100; ++i)
    cache.insert(who, secret{std::to_string(i)}, {});
  CHECK(cache.find("a", secret{"0"}, {}) == nullptr);
  CHECK(cache.find("a", secret{"1"}, {}) == who);
}
