// Services with a bug that only faults reveal. A storm of `test_cluster` finds it, and its seed replays it.
#include "bank.capnp.h"
#include "posthorn/actor_map.hpp"
#include "posthorn/test_cluster.hpp"

#include <catch2/catch_test_macros.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>

#include <set>

namespace planted_bugs {

using namespace std::chrono_literals;
using posthorn::test_cluster;

// A scenario runs this with its load, and then checks its invariant.
using weather = std::function<void(const std::function<void()>& load)>;
using scenario = void (*)(test_cluster&, bool has_bug, const weather&);

// A client repeats a payment whose outcome is not confirmed. The bug: the till does not recognize the repetition.
void payments(test_cluster& c, bool has_bug, const weather& run) {
  const auto pay = [has_bug](posthorn::turn<bank::Account>& turn, bank::Deposit::Reader payment) {
    auto seen = turn.map<bank::Ask>("seen");
    const auto id = std::to_string(payment.getAmount());
    if (!has_bug && seen.get(id)) return;
    seen.put(id, [](auto) {});
    turn.state().setTransfers(turn.state().getTransfers() + 1);
  };
  c.add(posthorn::durable<bank::Account>("till").on<bank::Deposit>(pay));
  std::map<std::int64_t, posthorn::test_outcome> unconfirmed;
  const auto send = [&](std::int64_t id) {
    return c.send<bank::Deposit>("till/1", [id](auto payment) { payment.setAmount(id); });
  };
  const auto retry = [&] {
    std::erase_if(unconfirmed, [](const auto& one) { return one.second.confirmed(); });
    for (auto& [id, outcome] : unconfirmed) {
      if (outcome.unknown() || outcome.refused()) outcome = send(id);
    }
    return unconfirmed.empty();
  };
  std::int64_t count = 0;
  run([&] {
    retry();
    ++count;
    unconfirmed.emplace(count, send(count));
  });
  c.check(c.run_until(retry), "every payment is confirmed in the end");
  c.run();
  const auto booked = c.state<bank::Account>("till/1")->getTransfers();
  c.check(std::cmp_equal(booked, count),
          "each payment counts once: " + std::to_string(booked) + " of " + std::to_string(count));
}

// An actor hands out ticket numbers. The bug: it counts in its node's memory instead of its state.
void tickets(test_cluster& c, bool has_bug, const weather& run) {
  c.add_program([has_bug](posthorn::starting_node& node) {
    node.add(posthorn::durable<bank::Account>("desk").on<bank::Ask>(
        [has_bug, in_memory = std::make_shared<std::int64_t>(0)](posthorn::turn<bank::Account>& turn,
                                                                 bank::Ask::Reader) {
          turn.state().setBalance(has_bug ? ++*in_memory : turn.state().getBalance() + 1);
          turn.reply(turn.state());
        }));
  });
  std::set<std::int64_t> numbers;
  run([&] {
    const auto reply = c.wait(c.ask_later<bank::Ask, bank::Account>("desk/1"));
    if (!reply.confirmed()) return;
    const auto number = reply.get()->getBalance();
    c.check(numbers.insert(number).second, "each ticket is unique: " + std::to_string(number));
  });
  c.check(numbers.size() >= 5, "the desk hands out tickets");
}

struct history {
  std::string failure;
  std::uint64_t fingerprint = 0;
};

history history_of(scenario test, bool has_bug, std::uint64_t seed, bool has_faults = true) {
  test_cluster c{{.nodes = 3, .seed = seed}};
  try {
    test(c, has_bug, [&](const std::function<void()>& load) {
      if (has_faults) {
        c.storm(40s, load);
        return;
      }
      for (int round = 0; round < 20; ++round) {
        load();
        c.advance(200ms);
      }
    });
  } catch (const posthorn::test_failure& failure) {
    return {failure.what(), c.fingerprint()};
  }
  return {"", c.fingerprint()};
}

void expect_found_and_replayed(scenario test, const std::string& invariant) {
  CHECK(history_of(test, /*has_bug=*/true, 1, /*has_faults=*/false).failure == "");
  std::uint64_t seed = 0;
  history found;
  while (found.failure.empty() && seed < 20) {
    found = history_of(test, /*has_bug=*/true, ++seed);
    CHECK(history_of(test, /*has_bug=*/false, seed).failure == "");
  }
  CHECK_THAT(found.failure, Catch::Matchers::StartsWith(invariant));
  CHECK_THAT(found.failure, Catch::Matchers::ContainsSubstring(".seed = " + std::to_string(seed) + ","));
  const auto again = history_of(test, /*has_bug=*/true, seed);
  CHECK(again.failure == found.failure);
  CHECK(again.fingerprint == found.fingerprint);
  CHECK(history_of(test, /*has_bug=*/true, seed + 1).fingerprint != found.fingerprint);
}

TEST_CASE("a storm finds a retry that is not idempotent, and its seed replays it", "[test_cluster]") {
  expect_found_and_replayed(payments, "each payment counts once");
}

TEST_CASE("a storm finds state that is kept outside of its actor, and its seed replays it",
          "[test_cluster]") {
  expect_found_and_replayed(tickets, "each ticket is unique");
}

TEST_CASE("a long storm has every kind of fault, and leaves the cluster repaired", "[test_cluster]") {
  // A build that is not optimized runs few seeds, too.
  const auto length = POSTHORN_SIMULATOR_COUNT >= 100 ? 10min : 3min;
  test_cluster c{{.nodes = 3, .seed = 1}};
  posthorn::storm_report report;
  const auto begun = c.now();
  payments(c, /*has_bug=*/false, [&](const auto& load) { report = c.storm(length, load, 500ms); });
  CHECK(std::chrono::milliseconds{c.now() - begun} >= length);
  CHECK(std::min({report.crashes, report.partitions, report.pauses, report.slow_disks}) > 0);
  for (int node = 1; node <= 3; ++node) CHECK(c.is_up(node));
  CHECK(c.problems().empty());
}

}  // namespace planted_bugs
