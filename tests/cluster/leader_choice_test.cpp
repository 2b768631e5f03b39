#include "cluster/groups/leader_choice.hpp"

#include <catch2/catch_test_macros.hpp>

namespace posthorn::cluster::leader_choice_test {

program_kinds program(std::uint32_t schema_version, std::uint32_t release) {
  return {{"order", kind_version{schema_version, release}}};
}

// Node 0 leads, and the others are numbered from 1.
struct three_voters {
  three_voters(program_kinds own, program_kinds first, program_kinds second)
      : leader{std::move(own)},
        others{{{1}, std::move(first), true, true}, {{2}, std::move(second), true, true}} {}

  [[nodiscard]] std::uint64_t next(const std::map<std::string, std::uint64_t>& stored = {}) const {
    const auto choice = choose_leader(leader, stored, others, 3);
    return choice ? choice->node.value : 0;
  }

  program_kinds leader;
  std::vector<leader_candidate> others;
};

TEST_CASE("a newer release takes over when a majority of the voters runs it", "[shards]") {
  CHECK(three_voters(program(0, 1), program(0, 1), program(0, 2)).next() == 0);
  CHECK(three_voters(program(0, 0), program(1, 0), program(1, 0)).next() == 1);
  three_voters group{program(0, 1), program(0, 2), program(0, 2)};
  CHECK(group.next() == 1);
  group.others[0].is_fit = false;
  CHECK(group.next() == 2);
  group.others[0].votes = false;
  CHECK(group.next() == 0);
}

TEST_CASE("a leader that cannot read a state hands over to a single node that can", "[shards]") {
  three_voters group{program(1, 9), program(2, 0), program(3, 0)};
  CHECK(group.next() == 0);
  CHECK(group.next({{"order", 3}}) == 2);
  CHECK(group.next({{"order", 4}}) == 0);
  group.others[1].can_lead = false;
  CHECK(group.next({{"order", 3}}) == 0);
}

TEST_CASE("leadership never goes to a lower schema version", "[shards]") {
  auto larger = program(1, 8);
  larger["refund"] = kind_version{0, 8};
  CHECK(three_voters(program(2, 7), larger, program(1, 8)).next() == 0);
  CHECK(three_voters(program(1, 7), program(1, 7), larger).next() == 2);
  CHECK_FALSE(can_replace(program(1, 8), program(2, 7)));
}

}  // namespace posthorn::cluster::leader_choice_test
