#include "persist/replicas/mailbox_salvage.hpp"

#include "tests/persist/replica_bench.hpp"

using namespace posthorn;

namespace {

constexpr mailbox_id remaining_box{5}, other_remaining_box{6};

mailbox_salvage remains_in(const replica_bench& bench, const std::vector<change_ptr>& log,
                           sequence_set taken = {}) {
  auto of_log = read_log_remains(log, {remaining_box}, 0).value();
  return mailbox_salvage::open(bench.reads(), remaining_box, of_log.at(remaining_box), std::move(taken))
      .value();
}

std::vector<std::uint64_t> all_remaining(const replica_bench& bench, mailbox_salvage& remains) {
  std::vector<std::uint64_t> out;
  while (!remains.is_done()) {
    const auto some = remains.next(bench.reads()).value();
    for (const auto& one : some) out.push_back(one.at.value);
  }
  return out;
}

}  // namespace

TEST_CASE("the remains of a mailbox are its store and the end of its log, and only the first is committed",
          "[persist]") {
  replica_bench bench;
  bench.carry_out(change_of(remaining_box, appends_of(1, 3)));
  bench.flush();
  bench.carry_out(change_of(remaining_box, appends_of(5, 5)));
  CHECK(stored_sequences(bench.reads(), remaining_box).value().ranges() ==
        std::vector<sequence_range>{{{1}, {3}}, {{5}, {5}}});
  auto remains = remains_in(
      bench, {change_of(remaining_box, appends_of(6, 8)), change_of(remaining_box, appends_of(4, 4)),
              change_of(other_remaining_box, appends_of(9, 9)), change_of(remaining_box, erasure_of(1, 1)),
              change_of(remaining_box, erasure_of(8, 8))});
  CHECK(all_remaining(bench, remains) == std::vector<std::uint64_t>{2, 3, 4, 5, 6, 7});
  CHECK(remains.committed().ranges() == std::vector<sequence_range>{{{2}, {3}}, {{5}, {5}}});
  CHECK(remains.used() == sequence{8});
}

TEST_CASE("a message stays among the remains if the move that erases it is not committed", "[persist]") {
  replica_bench bench;
  bench.carry_out(change_of(remaining_box, appends_of(1, 2)));
  atomic_writes with;
  with.transfers.push_back({other_remaining_box, {1}, append(1, "dead").message, 0});
  auto remains = remains_in(bench, {change_of(remaining_box, erasure_of(1, 1), with)});
  CHECK(all_remaining(bench, remains) == std::vector<std::uint64_t>{1, 2});
}

TEST_CASE("remains leave out what another queue has taken, in slices of any number", "[persist]") {
  replica_bench bench;
  bench.carry_out(change_of(remaining_box, appends_of(1, 3000)));
  bench.flush();
  sequence_set taken{{{1}, {1500}}};
  taken.add({{1502}, {3001}});
  auto rest = remains_in(bench, {change_of(remaining_box, appends_of(3001, 3002))}, taken);
  CHECK(all_remaining(bench, rest) == std::vector<std::uint64_t>{1501, 3002});
  auto whole = remains_in(bench, {});
  CHECK(all_remaining(bench, whole).size() == 3000);
}
