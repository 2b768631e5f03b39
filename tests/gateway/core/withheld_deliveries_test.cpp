#include "gateway/core/withheld_deliveries.hpp"

#include <catch2/catch_test_macros.hpp>

namespace posthorn::gateway {

TEST_CASE("deliveries wait in order until their own permit is renewed or revoked", "[failover]") {
  using sequences = std::vector<std::uint64_t>;
  const auto of = [](const std::vector<delivery>& all) {
    sequences out;
    for (const auto& d : all) out.push_back(d.at.value);
    return out;
  };
  int awaited_count = 0;
  const auto count = [&](const connection_actor&) { ++awaited_count; };
  const auto slow = std::make_shared<delivery_lease>(count), lost = std::make_shared<delivery_lease>(count);
  withheld_deliveries withheld;
  for (std::uint64_t n = 1; n <= 6; ++n)
    withheld.add({{delivery{{n}, {n}, nullptr}}, n % 2 == 1 ? slow : lost});

  slow->set_end(100);
  auto decided = withheld.take_decided(100, {});
  CHECK((decided.valid.empty() && decided.revoked.empty()));
  CHECK(awaited_count == 2);
  CHECK(of(withheld.take_if([](const delivery& d) { return d.to.value == 3; })) == sequences{3});

  slow->set_end(101);
  CHECK(of(withheld.take_decided(100, {}).valid) == sequences{1, 5});
  lost->revoke();
  decided = withheld.take_decided(100, {});
  CHECK(decided.valid.empty());
  CHECK(of(decided.revoked) == sequences{2, 4, 6});
  CHECK(withheld.empty());
}

}  // namespace posthorn::gateway
