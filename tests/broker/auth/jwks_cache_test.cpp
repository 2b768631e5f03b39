#include "broker/auth/jwks_cache.hpp"

#include "tests/broker/auth/token_signer.hpp"

#include <catch2/catch_test_macros.hpp>

namespace posthorn::oauth_test {

TEST_CASE("the JWKS is fetched at the start, periodically, and at most once a second", "[oauth]") {
  using std::chrono::seconds;
  const jwks_cache::time_point now{seconds{5}};
  jwks_cache cache{{}, seconds{300}};
  CHECK(cache.next_fetch(false) <= now);
  for (const int delay : {1, 2, 4, 8, 8}) {
    cache.on_fetched(refused("down"), now);
    CHECK(cache.next_fetch(false) == now + seconds{delay});
  }
  CHECK(cache.outage() == "down");
  cache.on_fetched(std::vector{token_signer{"a"}.public_key()}, now);
  CHECK_FALSE(cache.outage());
  CHECK(cache.next_fetch(false) == now + seconds{300});
  CHECK(cache.next_fetch(true) == now + seconds{1});
}

TEST_CASE("a fetched key is dropped, and a configured one stays", "[oauth]") {
  using std::chrono::hours;
  const jwks_cache::time_point now{hours{100}};
  jwks_cache cache{{token_signer{"configured"}.public_key()}, hours{1}};
  cache.on_fetched(std::vector{token_signer{"fetched"}.public_key()}, now);
  cache.on_fetched(refused("down"), now + hours{23});
  CHECK(cache.keys()->size() == 2);
  SECTION("after an outage of a day") { cache.on_fetched(refused("down"), now + hours{24}); }
  SECTION("when the provider withdraws it") { cache.on_fetched(jwks_cache::key_set{}, now + hours{23}); }
  REQUIRE(cache.keys()->size() == 1);
  CHECK(cache.keys()->front().id() == "configured");
  CHECK(cache.outage());
}

}  // namespace posthorn::oauth_test
