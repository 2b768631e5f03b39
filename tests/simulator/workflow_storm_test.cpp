// A sharded workflow with a compensation goes through a storm of `test_cluster`, and a rollout of changed code.
#include "bank.capnp.h"
#include "posthorn/test_cluster.hpp"
#include "posthorn/workflow_kind.hpp"
#include "tests/simulator/lasting_faults.hpp"
#include "tests/simulator/seeded_runs.hpp"

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <catch2/generators/catch_generators_range.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>

namespace workflow_storm {

using namespace std::chrono_literals;
using booking_reply = posthorn::test_reply<bank::Balance>;

// An actor counts deposits in `balance`, and compensations in `transfers`.
auto counters(const char* kind) {
  return posthorn::durable<bank::Account>(kind)
      .on<bank::Deposit>([](posthorn::turn<bank::Account>& turn, bank::Deposit::Reader) {
        turn.state().setBalance(turn.state().getBalance() + 1);
        turn.reply(turn.state());
      })
      .on<bank::Fail>([](posthorn::turn<bank::Account>& turn, bank::Fail::Reader) {
        turn.state().setTransfers(turn.state().getTransfers() + 1);
      });
}

bool is_declined(std::int64_t number) { return number % 3 == 0; }

auto card() {
  return posthorn::activity<bank::Deposit, bank::Balance>(
      "card", [](posthorn::activity_call&, bank::Deposit::Reader charge, bank::Balance::Builder out) {
        out.setAmount(is_declined(charge.getAmount()) ? 0 : charge.getAmount());
      });
}

// Release 2 has one more step, which sends a receipt.
posthorn::flow<bank::Balance> book(posthorn::workflow& w, std::int64_t number, std::uint32_t release) {
  const auto seat = "seat/" + w.id();
  const auto held = co_await w.ask<bank::Deposit, bank::Account>(seat, 1h);
  if (!held) co_return w.fail("no seat");
  w.on_failure<bank::Fail>(seat);
  co_await w.sleep(3s);
  const bool sends_receipt = release == 2 && w.version("receipt", 1) == 1;
  if (sends_receipt) w.send<bank::Deposit>("receipt/" + w.id());
  const auto price = [number](auto out) { out.setAmount(number); };
  const auto paid = co_await w.call<bank::Deposit, bank::Balance>("card", price);
  w.send<bank::Deposit>("end/" + w.id());
  if (paid->getAmount() == 0) co_return w.fail("declined");
  co_return price;
}

posthorn::test_cluster::program tickets(std::uint32_t release) {
  return [release](posthorn::starting_node& node) {
    const auto body = [release](posthorn::workflow& w, bank::Deposit::Reader wish) {
      return book(w, wish.getAmount(), release);
    };
    node.add(posthorn::service("tickets").release(release).shards(4).with(
                 posthorn::workflow_kind<bank::Deposit, bank::Balance>("booking", body), card()),
             counters("seat").shards(2), counters("end"), counters("receipt"));
  };
}

booking_reply ask_booking(posthorn::test_cluster& c, std::int64_t number) {
  return c.ask_later<bank::Deposit, bank::Balance>(
      "booking/" + std::to_string(number), [number](auto wish) { wish.setAmount(number); }, 10s);
}

bool has_ended(const booking_reply& reply) {
  return reply.confirmed() || reply.reason().find("declined") != std::string::npos;
}

struct open_cluster : posthorn::test_cluster {
  using test_cluster::machines;
  using test_cluster::test_cluster;
};

TEST_CASE("runs end while faults last", "[progress]") {
  namespace simulated = posthorn::cluster::simulated;
  simulated::seeded::check_seeds(6, [](std::uint64_t seed) {
    open_cluster c{{.nodes = 3, .seed = seed, .trace = std::getenv("SIMULATOR_TRACE") != nullptr}};
    c.add_program(tickets(1));
    simulated::lasting_faults faults{c.machines()};
    faults.begin();
    const auto places = faults.healthy_places();
    const auto ask = [&](std::int64_t number) {
      return c.via(static_cast<int>(places[static_cast<std::size_t>(number) % places.size()]) + 1)
          .ask_later<bank::Deposit, bank::Balance>(
              "booking/" + std::to_string(number), [number](auto wish) { wish.setAmount(number); },
              faults.time_for(6));
    };
    std::map<std::int64_t, booking_reply> replies;
    for (const auto number : {1, 2, 3}) replies.emplace(number, ask(number));
    const auto have_ended = [&] {
      for (auto& [number, reply] : replies) {
        if (!reply.is_open() && !has_ended(reply)) reply = ask(number);
      }
      return std::all_of(replies.begin(), replies.end(),
                         [](const auto& one) { return has_ended(one.second); });
    };
    CHECK(c.run_until(have_ended, faults.time_for(6) + faults.time_for(16)));
    for (const auto& [number, reply] : replies) CHECK(reply.confirmed() == !is_declined(number));
    return c.machines().time;
  });
}

TEST_CASE("each run of a workflow ends once in a storm with a rollout", "[test_cluster]") {
  const auto seed = GENERATE(range<std::uint64_t>(1, POSTHORN_SIMULATOR_COUNT >= 100 ? 5 : 2));
  INFO("seed " << seed);
  posthorn::test_cluster c{{.nodes = 3, .seed = seed}};
  c.add_program(tickets(1));
  std::map<std::int64_t, booking_reply> replies;
  const auto ask_again = [&] {
    for (auto& [number, reply] : replies) {
      if (!reply.is_open() && !has_ended(reply)) reply = ask_booking(c, number);
    }
    return std::all_of(replies.begin(), replies.end(), [](const auto& one) { return has_ended(one.second); });
  };
  const auto begun = c.now();
  int upgraded = 0;
  const auto report = c.storm(1min, [&] {
    ask_again();
    if (upgraded < 3 && c.now() - begun > 20'000 + 5000 * upgraded) c.upgrade(++upgraded, tickets(2));
    const auto number = std::ssize(replies) + 1;
    replies.emplace(number, ask_booking(c, number));
  });
  REQUIRE(c.run_until(ask_again));
  c.run();

  CHECK(report.crashes + report.partitions + report.pauses > 3);
  REQUIRE(upgraded == 3);
  for (const auto& [number, reply] : replies) {
    const auto id = std::to_string(number);
    INFO("run " << id);
    CHECK(reply.confirmed() == !is_declined(number));
    if (reply.confirmed()) CHECK(reply.get()->getAmount() == number);
    auto seat = c.state<bank::Account>("seat/" + id);
    CHECK(seat->getBalance() == 1);
    CHECK(seat->getTransfers() == (is_declined(number) ? 1U : 0U));
    CHECK(c.state<bank::Account>("end/" + id)->getBalance() == 1);
    CHECK(c.state<bank::Account>("receipt/" + id)->getBalance() <= 1);
  }
  CHECK_FALSE(c.has_state("receipt/1"));
  CHECK(c.has_state("receipt/" + std::to_string(replies.size())));
  for (const auto& problem : c.problems()) FAIL_CHECK(problem.path << ": " << problem.reason);
}

TEST_CASE("a run in a test cluster can be cancelled while it waits for a worker", "[test_cluster]") {
  posthorn::test_cluster c;
  const auto body = [](posthorn::workflow& w, bank::Deposit::Reader wish) {
    return book(w, wish.getAmount(), 1);
  };
  c.add(posthorn::workflow_kind<bank::Deposit, bank::Balance>("booking", body), counters("seat"),
        counters("end"),
        posthorn::activity<bank::Deposit, bank::Balance>("card").by_workers().time_limit(2s));
  const auto reply = ask_booking(c, 1);
  c.advance(4s);
  CHECK(c.take("card") != nullptr);
  CHECK(c.take("card.dead") == nullptr);
  CHECK(c.wait(c.cancel_run("booking/1")).confirmed());
  CHECK_THAT(c.wait(reply).reason(), Catch::Matchers::ContainsSubstring("cancelled; the outcome of step 4"));
  CHECK(c.state<bank::Account>("seat/1")->getTransfers() == 1);
}

}  // namespace workflow_storm
