#include "access/shard_rule.hpp"

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>

#include <array>
#include <string>

namespace shard_rule_test {

using namespace posthorn;

TEST_CASE("the position of a shard key is part of the store format", "[shards]") {
  CHECK(shard_position({}, "anna") == 2180116967U);
  CHECK(shard_position({}, "s7") == 413449643U);
  const shard_key by_dot{shard_key::part::before_separator, '.'};
  CHECK(shard_position(by_dot, "s7.12.a") == 413449643U);
  CHECK(shard_position(by_dot, "s7") == 413449643U);
  CHECK(shard_position({shard_key::part::position}, "4294967295") == UINT32_MAX);
}

TEST_CASE("the shards of a service own every position once", "[shards]") {
  const auto count = GENERATE(1U, 3U, 24U, 256U);
  std::uint64_t next = 0;
  for (std::uint32_t index = 0; index < count; ++index) {
    REQUIRE(range_of_shard(index, count).first == next);
    next = std::uint64_t{range_of_shard(index, count).last} + 1;
  }
  CHECK(next == std::uint64_t{1} << 32U);
}

TEST_CASE("consecutive ids spread evenly over shards", "[shards]") {
  const std::string prefix = GENERATE(as<std::string>{}, "", "order-2026-");
  std::array<unsigned, 8> counts{};
  for (int id = 0; id < 8000; ++id) ++counts.at(shard_position({}, prefix + std::to_string(id)) >> 29U);
  for (const auto count : counts) CHECK((count > 880 && count < 1120));
}

}  // namespace shard_rule_test
