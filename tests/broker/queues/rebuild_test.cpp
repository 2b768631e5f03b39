// The node's own code throws in the middle of the messages of durable actors. tests/e2e/resilience/exceptions.py has the other mailboxes.
#include "bank.capnp.h"
#include "posthorn/testing.hpp"
#include "tests/broker/queues/armed_site.hpp"

#include <catch2/catch_test_macros.hpp>

#include <algorithm>
#include <array>
#include <chrono>
#include <cstddef>
#include <cstdint>
#include <string_view>
#include <vector>

namespace rebuild_test {

using namespace posthorn;
using namespace std::chrono_literals;

namespace {

durable<bank::Account> accounts() {
  return durable<bank::Account>("account")
      .on<bank::Deposit>([](turn<bank::Account>& t, bank::Deposit::Reader m) {
        t.state().setBalance(t.state().getBalance() + m.getAmount());
      })
      .on<bank::Transfer>([](turn<bank::Account>& t, bank::Transfer::Reader m) {
        t.state().setBalance(t.state().getBalance() - m.getAmount());
        t.state().setTransfers(t.state().getTransfers() + 1);
        t.send<bank::Deposit>(m.getTo().cStr(), [&](auto deposit) { deposit.setAmount(m.getAmount()); });
      })
      .on<bank::Remind>([](turn<bank::Account>& t, bank::Remind::Reader m) {
        t.remind<bank::Deposit>("interest", 1s, [&](auto deposit) { deposit.setAmount(m.getAmount()); });
      });
}

void transfer_with_failure(std::string_view site, unsigned on) {
  constexpr std::array names{"account/anna", "account/bert", "account/carla"};
  test_settings settings;
  settings.seed = on;
  test_node node{settings};
  node.add(accounts());
  const armed_site armed{site, on};
  std::array<std::vector<sent_message>, names.size()> sent;
  for (std::size_t round = 0; round < 12; ++round) {
    for (std::size_t n = 0; n < names.size(); ++n) {
      sent.at(n).push_back(node.send<bank::Transfer>(names.at(n), [&](auto m) {
        m.setTo(names.at((n + 1 + round % 2) % names.size()));
        m.setAmount(static_cast<std::int64_t>(1 + n + round));
      }));
    }
    if (round % 3 == 2) node.run();
  }
  REQUIRE(armed_site::has_thrown());
  std::int64_t sum = 0;
  for (std::size_t n = 0; n < names.size(); ++n) {
    const auto account = node.state<bank::Account>(names.at(n));
    sum += account.get().getBalance();
    std::uint64_t confirmed = 0;
    for (const auto& one : sent.at(n)) {
      CHECK(one.what() != sent_message::fate::open);
      confirmed += one.confirmed() ? 1U : 0U;
    }
    CHECK(confirmed <= account.get().getTransfers());
    CHECK(account.get().getTransfers() <= sent.at(n).size());
  }
  CHECK(sum == 0);
}

}  // namespace

TEST_CASE("every turn counts once when the mailbox of a durable actor is rebuilt", "[durable][rebuild]") {
  for (const auto* site :
       {"mailbox.received", "mailbox.accepted", "mailbox.arrived", "mailbox.dispatched",
        "mailbox.batch_taken", "mailbox.batch_sent", "mailbox.written", "mailbox.sending"}) {
    for (const unsigned on : {1U, 2U, 5U, 9U}) {
      INFO(site << " for time " << on);
      transfer_with_failure(site, on);
    }
  }
}

TEST_CASE("a reminder comes once when the actor that sends it fails", "[durable][rebuild]") {
  test_node node;
  node.add(accounts());
  const armed_site armed{"reminders.batch_sent", 1};
  (void)node.send<bank::Remind>("account/anna", [](auto m) { m.setAmount(5); });
  node.advance(10s);
  CHECK(armed_site::has_thrown());
  CHECK(node.state<bank::Account>("account/anna").get().getBalance() == 5);
}

}  // namespace rebuild_test
