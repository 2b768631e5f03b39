// A small world for the tests of workflows: seats that are held and released, and a card that is charged.
#pragma once

#include "bank.capnp.h"
#include "broker/broker.hpp"
#include "posthorn/testing.hpp"
#include "posthorn/workflow_kind.hpp"

#include <boost/json/parse.hpp>

#include <catch2/catch_test_macros.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>

namespace saga {

using namespace posthorn;
using namespace std::chrono_literals;
using bank::Account, bank::Announce, bank::Ask, bank::Balance, bank::Deposit, bank::Fail, bank::Remind,
    bank::Transfer;
using Catch::Matchers::ContainsSubstring;

inline auto amount(std::int64_t value) {
  return [value](auto message) { message.setAmount(value); };
}

// A `Deposit` adds to the balance and replies with it. A `Transfer` appends its amount to `transfers` as a digit, which
// shows the order. `Ask` is never answered, `Announce` is handled without a reply, and `Fail` is rejected.
inline durable<Account> seats() {
  return durable<Account>("seat")
      .on<Deposit>([](turn<Account>& t, Deposit::Reader m) {
        t.state().setBalance(t.state().getBalance() + m.getAmount());
        t.reply<Balance>(amount(t.state().getBalance()));
      })
      .on<Transfer>([](turn<Account>& t, Transfer::Reader m) {
        if (m.getTo() == "slow" && t.attempts() < 3) throw std::runtime_error{"not yet"};
        t.state().setTransfers(t.state().getTransfers() * 10 + static_cast<std::uint64_t>(m.getAmount()));
      })
      .on<Ask>([](turn<Account>& t, Ask::Reader) { (void)t.defer(); })
      .on<Announce>([](turn<Account>&, Announce::Reader) {})
      .on<Fail>([](turn<Account>& t, Fail::Reader) { t.reject("no such seat"); });
}

struct world {
  explicit world(std::uint64_t seed = 1) : node{{.seed = seed}} {
    node.add(seats(), activity<Deposit, Balance>("card", [this](activity_call&, Deposit::Reader m,
                                                                Balance::Builder out) {
                        ++charges;
                        if (m.getAmount() > card_limit) throw permanent_failure{"card declined"};
                        if (m.getAmount() < 0) throw std::runtime_error{"the bank is down"};
                        out.setAmount(m.getAmount());
                      }).retry({.attempts_max = 3, .first_delay = 1s}));
  }

  // `code` can be replaced, as a new release would. A start with any input gets the result of the run.
  using workflow_code = std::function<flow<Balance>(workflow&, Deposit::Reader)>;
  void add(const workflow_code& first) {
    code = std::make_shared<workflow_code>(first);
    node.add(workflow_kind<Deposit, Balance>("run",
                                             [this](workflow& w, Deposit::Reader in) {
                                               ++replays;
                                               return (*code)(w, in);
                                             })
                 .query<Ask, Balance>()
                 .reuse(id_reuse::join));
  }
  void deploy(const workflow_code& next) {
    code = std::make_shared<workflow_code>(next);
    node.crash_and_restart();
    node.run();
  }
  void start(std::int64_t input = 1, const char* name = "run/1") {
    caller.send<Deposit>(name, amount(input));
    node.advance(200ms);
  }
  std::int64_t result() { return caller.expect<Balance>()->getAmount(); }
  boost::json::object shown(const char* name = "run/1") {
    return boost::json::parse(node.describe_run(name)).as_object();
  }
  std::string field(const char* key, const char* name = "run/1") {
    const auto value = shown(name).at(key);
    return value.is_null() ? "" : std::string{value.as_string()};
  }
  // Such as "ask:done call:failed".
  std::string steps(const char* name = "run/1") {
    const auto run = shown(name);
    std::string out;
    for (const auto& one : run.at("steps").as_array()) {
      out += (out.empty() ? "" : " ") + std::string{one.at("kind").as_string()} + ':' +
             std::string{one.at("state").as_string()};
    }
    return out;
  }
  std::int64_t balance(const char* name = "seat/1") { return node.state<Account>(name)->getBalance(); }
  std::uint64_t digits(const char* name = "seat/1") { return node.state<Account>(name)->getTransfers(); }
  std::string stop_reason() {
    for (const auto& one : node.broker().problems()) {
      if (one.what == problem_kind::workflow_stopped) return one.reason;
    }
    return {};
  }

  std::shared_ptr<workflow_code> code;
  std::int64_t card_limit = 100;
  unsigned charges = 0, replays = 0;
  test_node node;
  test_probe caller = node.probe("probe/1");
};

}  // namespace saga
