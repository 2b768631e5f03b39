// `test_cluster` as a user sees it: faults, upgrades and wrong use. The program's fake file system is not in use.
#include "posthorn/test_cluster.hpp"
#include "bank.capnp.h"

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>

namespace test_cluster_basics {

using namespace std::chrono_literals;
using Catch::Matchers::ContainsSubstring;
using posthorn::test_cluster;

auto amount(std::int64_t value) {
  return [value](auto message) { message.setAmount(value); };
}

// A reply has `release` in its field `transfers`.
auto accounts(std::uint64_t release = 0) {
  return posthorn::durable<bank::Account>("account")
      .on<bank::Deposit>([](auto& turn, bank::Deposit::Reader deposit) {
        turn.state().setBalance(turn.state().getBalance() + deposit.getAmount());
      })
      .on<bank::Transfer>([](posthorn::turn<bank::Account>& turn, bank::Transfer::Reader transfer) {
        turn.state().setBalance(turn.state().getBalance() - transfer.getAmount());
        turn.send<bank::Deposit>(transfer.getTo().cStr(), amount(transfer.getAmount()));
      })
      .on<bank::Remind>([](posthorn::turn<bank::Account>& turn, bank::Remind::Reader wish) {
        turn.remind<bank::Deposit>("interest", std::chrono::seconds{wish.getAfter()},
                                   amount(wish.getAmount()));
      })
      .on<bank::Fail>([](auto&, bank::Fail::Reader) { throw std::runtime_error{"the till is jammed"}; })
      .on<bank::Ask>([release](posthorn::turn<bank::Account>& turn, bank::Ask::Reader) {
        turn.reply<bank::Balance>([&](auto balance) {
          balance.setAmount(turn.state().getBalance());
          balance.setTransfers(release);
        });
      });
}

auto transfer(std::string to, std::int64_t value) {
  return [to = std::move(to), value](bank::Transfer::Builder out) {
    out.setTo(to);
    out.setAmount(value);
  };
}

std::int64_t balance_of(test_cluster& c, const std::string& name) {
  return c.state<bank::Account>(name)->getBalance();
}

TEST_CASE("a test cluster of any size runs a sharded service, and keeps it across crashes",
          "[test_cluster]") {
  const int nodes = GENERATE(1, 2, 3, 7);
  test_cluster c{{.nodes = nodes}};
  c.add(posthorn::service("bank").shards(3).with(accounts()));
  CHECK_FALSE(c.has_state("account/0"));
  std::vector<posthorn::test_outcome> sent;
  for (int id = 1; id <= 6; ++id)
    sent.push_back(c.send<bank::Transfer>("account/0", transfer("account/" + std::to_string(id), id)));
  CHECK(sent.front().is_open());
  c.run();
  for (const auto& one : sent) CHECK(one.confirmed());
  for (int id = 1; id <= 6; ++id) CHECK(balance_of(c, "account/" + std::to_string(id)) == id);

  for (int node = 1; node <= nodes; ++node) c.crash(node);
  CHECK(c.send<bank::Deposit>("account/0").reason() == "no node is up");
  c.repair();
  CHECK(c.has_state("account/0"));
  CHECK(c.ask<bank::Ask, bank::Balance>("account/0")->getAmount() == -21);
  CHECK(c.problems().empty());
}

TEST_CASE("a test cluster goes on without a crashed or paused node", "[test_cluster]") {
  test_cluster c;
  c.add(accounts());
  for (int node = 1; node <= 3; ++node) {
    const auto interrupted = c.via(node).send<bank::Deposit>("account/other", amount(1));
    c.crash(node);
    CHECK(interrupted.unknown());
    CHECK_FALSE(c.is_up(node));
    CHECK(c.via(node).send<bank::Deposit>("account/anna", amount(100)).refused());
    CHECK(c.wait(c.send<bank::Deposit>("account/anna", amount(1))).confirmed());
    c.restart(node);
    CHECK(c.is_up(node));

    c.pause(node);
    const auto delayed = c.via(node).ask_later<bank::Ask, bank::Balance>("account/anna");
    CHECK(c.wait(c.send<bank::Deposit>("account/anna", amount(1))).confirmed());
    CHECK(delayed.is_open());
    c.resume(node);
    CHECK_FALSE(c.wait(delayed).is_open());
    c.run();
  }
  CHECK(balance_of(c, "account/anna") == 6);
}

TEST_CASE("a sender's messages stay behind its failing one when the leader changes",
          "[test_cluster][order]") {
  bool is_broken = true;
  test_cluster c;
  // The balance gets one digit for each deposit.
  c.add(accounts(), posthorn::durable<bank::Account>("digits").on<bank::Deposit>(
                        [&is_broken](posthorn::turn<bank::Account>& turn, bank::Deposit::Reader deposit) {
                          if (deposit.getAmount() == 2 && is_broken) throw std::runtime_error{"away"};
                          turn.state().setBalance(10 * turn.state().getBalance() + deposit.getAmount());
                        }));
  const auto send = [&c](const std::string& from, std::int64_t digit) {
    REQUIRE(c.wait(c.send<bank::Transfer>(from, transfer("digits/1", digit))).confirmed());
    c.run();
  };
  for (const auto digit : {1, 2, 3}) send("account/anna", digit);
  for (int node = 1; node <= 3; ++node) {
    c.crash(node);
    c.run();
    c.repair();
  }
  send("account/anna", 4);
  send("account/bert", 9);
  CHECK(c.run_until([&c] { return balance_of(c, "digits/1") != 1; }));
  CHECK(balance_of(c, "digits/1") == 19);
  is_broken = false;
  (void)c.run_until([&c] { return balance_of(c, "digits/1") > 10'000; }, 15min);
  CHECK(balance_of(c, "digits/1") == 19'234);
}

TEST_CASE("only the majority of a partitioned test cluster confirms", "[test_cluster]") {
  test_cluster c;
  c.add(accounts());
  c.partition({1}, {2, 3});
  const auto in_minority = c.via(1).send<bank::Deposit>("account/bert", amount(1));
  CHECK(c.wait(c.via(2).send<bank::Deposit>("account/anna", amount(5))).confirmed());
  CHECK(c.wait(in_minority).unknown());
  CHECK_THROWS_WITH((c.via(1).ask<bank::Ask, bank::Balance>("account/anna")),
                    ContainsSubstring("the request to 'account/anna' failed") && ContainsSubstring("seed 1"));
  CHECK(balance_of(c, "account/anna") == 5);

  c.partition({2}, {3});
  c.advance(3s);
  CHECK_THROWS_WITH(balance_of(c, "account/anna"), ContainsSubstring("no majority"));
  c.heal();
  c.run();
  CHECK(c.via(1).ask<bank::Ask, bank::Balance>("account/anna")->getAmount() == 5);
}

TEST_CASE("a test cluster has virtual time, queues, routers and problems", "[test_cluster]") {
  test_cluster c;
  c.add(accounts(), posthorn::router{"all", posthorn::routing::broadcast}.over({"account/a", "account/b"}));
  const auto begun = c.now();
  c.send<bank::Remind>("account/anna", [](auto wish) {
    wish.setAfter(20);
    wish.setAmount(3);
  });
  c.advance(18s);
  CHECK(c.now() - begun == 18'000);
  CHECK(balance_of(c, "account/anna") == 0);
  CHECK(c.run_until([&] { return balance_of(c, "account/anna") == 3; }, 4s));
  CHECK_FALSE(c.run_until([] { return false; }, 1s));

  c.restart(2);
  c.via(2).send<bank::Deposit>("routers/all", amount(2));
  c.declare_queue("receipts", {.quorum = true});
  c.declare_exchange("events", posthorn::exchange_type::fanout);
  c.bind("receipts", "events");
  c.publish<bank::Deposit>("events", "", amount(9));
  c.run();
  CHECK(balance_of(c, "account/a") + balance_of(c, "account/b") == 4);
  const auto receipt = c.take("receipts");
  REQUIRE(receipt != nullptr);
  CHECK(posthorn::read_struct<bank::Deposit> { receipt->body() } -> getAmount() == 9);
  CHECK(c.take("receipts") == nullptr);

  c.send<bank::Fail>("account/anna");
  REQUIRE(c.run_until([&] { return !c.problems().empty(); }));
  CHECK_THAT(c.problems().front().reason, ContainsSubstring("the till is jammed"));
}

TEST_CASE("an upgraded node runs its new program, also after a crash", "[test_cluster]") {
  std::vector<int> starts;
  const auto release = [&starts](std::uint32_t number) {
    return [&starts, number](posthorn::starting_node& node) {
      starts.push_back(node.number());
      node.add(posthorn::service("bank").release(number).shards(2).with(accounts(number)));
    };
  };
  test_cluster c;
  c.add_program(release(1));
  c.send<bank::Deposit>("account/anna", amount(7));
  c.run();
  CHECK(c.ask<bank::Ask, bank::Balance>("account/anna")->getTransfers() == 1);
  for (int node = 1; node <= 3; ++node) c.upgrade(node, release(2));
  c.crash(2);
  c.repair();
  auto reply = c.ask<bank::Ask, bank::Balance>("account/anna");
  CHECK(reply->getAmount() == 7);
  CHECK(reply->getTransfers() == 2);
  CHECK(starts == std::vector{1, 2, 3, 1, 2, 3, 2});

  const auto other_key = [](posthorn::starting_node& node) {
    node.add(posthorn::service("bank").with(accounts().shard_by(posthorn::before_first('.'))));
  };
  CHECK_THROWS_WITH(c.upgrade(1, other_key), ContainsSubstring("node 1 cannot add its program"));
  c.upgrade(1, release(2));
  CHECK(c.via(1).ask<bank::Ask, bank::Balance>("account/anna")->getAmount() == 7);
}

TEST_CASE("wrong use of a test cluster fails with a reason, and leaves it usable", "[test_cluster]") {
  CHECK_THROWS_WITH(test_cluster{{.nodes = 0}}, ContainsSubstring("use 1 to 7"));
  CHECK_THROWS_WITH(test_cluster{{.nodes = 8}}, ContainsSubstring("use 1 to 7"));
  test_cluster c{{.seed = 42}};
  c.add(accounts());
  CHECK_THROWS_AS(c.crash(0), posthorn::test_failure);
  CHECK_THROWS_WITH(c.crash(4),
                    "there is no node 4: use 1 to 3; seed 42: replay it with "
                    "test_cluster{{.nodes = 3, .seed = 42, .trace = true}}");
  CHECK_THROWS_WITH(c.restart(-1), ContainsSubstring("there is no node -1"));
  CHECK_THROWS_WITH(c.via(0), ContainsSubstring("there is no node 0"));
  CHECK_THROWS_WITH(c.upgrade(4, [](auto&) {}), ContainsSubstring("there is no node 4"));
  CHECK_THROWS_WITH(c.upgrade(1, [](auto&) { throw std::runtime_error{"no licence"}; }),
                    ContainsSubstring("no licence; seed 42"));
  CHECK_THROWS_WITH(c.partition({1}, {2, 1}), ContainsSubstring("node 1 cannot be on both sides"));
  CHECK_THROWS_WITH(c.partition({1}, {2, 5}), ContainsSubstring("there is no node 5"));
  CHECK_THROWS_WITH(c.partition({}, {2}), ContainsSubstring("needs a node"));
  CHECK_THROWS_WITH(c.advance(-1s), ContainsSubstring("negative"));
  CHECK_THROWS_WITH(c.storm(1s, {}, 0s), ContainsSubstring("positive interval"));
  CHECK_THROWS_WITH(c.storm(1s, [&] { c.storm(1s); }), ContainsSubstring("during a storm"));
  CHECK_THROWS_WITH(c.send<bank::Deposit>("acount/anna"),
                    ContainsSubstring("nothing has the name 'acount/anna'"));
  CHECK_THROWS_WITH(c.send<bank::Announce>("account/anna"), ContainsSubstring("does not handle"));
  CHECK_THROWS_WITH(c.has_state("acount/anna"), ContainsSubstring("is not the name of an actor"));
  CHECK_THROWS_WITH(c.take("nothing"), ContainsSubstring("nothing"));
  CHECK_THROWS_WITH((c.ask<bank::Ask, bank::Account>("account/anna")), ContainsSubstring("not Account"));
  CHECK_THROWS_WITH((c.ask_later<bank::Ask, bank::Balance>("account/anna").get()),
                    ContainsSubstring("has no reply yet"));
  CHECK_THROWS_WITH(c.add(accounts()), ContainsSubstring("already exists"));
  CHECK_THROWS_WITH(c.add(posthorn::service("empty")), ContainsSubstring("has no kinds"));
  CHECK_THROWS_WITH(c.add(posthorn::durable<bank::Account>("a/b")), ContainsSubstring("a/b"));
  for (int node = 1; node <= 3; ++node)
    CHECK(c.wait(c.via(node).send<bank::Deposit>("account/anna", amount(1))).confirmed());

  c.crash(1);
  c.crash(1);
  CHECK_THROWS_WITH(c.add(accounts()), ContainsSubstring("call repair() first"));
  c.repair();
  c.run();  // A confirmed message is durable, but its turn may still be to come.
  CHECK(balance_of(c, "account/anna") == 3);
}

}  // namespace test_cluster_basics
