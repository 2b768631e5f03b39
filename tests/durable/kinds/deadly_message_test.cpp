// A message over whose handler the node dies is tried again, and not for ever.
#include "bank.capnp.h"
#include "posthorn/node.hpp"
#include "tests/persist/scratch.hpp"

#include <catch2/catch_test_macros.hpp>

#include <sys/wait.h>
#include <unistd.h>

#include <chrono>
#include <cstdint>
#include <cstdlib>
#include <future>
#include <memory>
#include <vector>

namespace deadly_message_test {

using namespace posthorn;
using namespace std::chrono_literals;

namespace {

constexpr auto timeout = 20s;
constexpr std::int64_t deadly = 13;
constexpr int most = 2, died_of_it = 7;

// Harmless for now: the deadly message is set aside, and comes again with the next process.
enum class mood { harmless, deadly };

durable<bank::Account> accounts(mood now) {
  return durable<bank::Account>("account")
      .on<bank::Deposit>([now](turn<bank::Account>& t, bank::Deposit::Reader m) {
        if (m.getAmount() == deadly) {
          if (now == mood::deadly) std::_Exit(died_of_it);
          return t.stash();
        }
        t.state().setBalance(t.state().getBalance() + m.getAmount());
      })
      .on<bank::Ask>([](turn<bank::Account>& t, bank::Ask::Reader) {
        t.reply<bank::Balance>([&](auto balance) { balance.setAmount(t.state().getBalance()); });
      })
      .delivery_limit(most);
}

std::unique_ptr<node> open(const std::filesystem::path& directory, mood now) {
  broker_settings settings;
  settings.data_directory = directory;
  settings.map_size = std::uint64_t{64} << 20;  // and so a small log, which is soon made
  settings.threads = 2;
  auto started = node::start(std::move(settings));
  if (!started || !(*started)->add(accounts(now))) std::_Exit(1);
  return std::move(*started);
}

// In a process of its own; its exit code.
template <class Act>
int in_a_process(Act act) {
  const auto child = ::fork();
  REQUIRE(child >= 0);
  if (child == 0) std::_Exit(act());
  int status = 0;
  REQUIRE(::waitpid(child, &status, 0) == child);
  return WIFEXITED(status) ? WEXITSTATUS(status) : -1;
}

}  // namespace

TEST_CASE(
    "a message whose handler ends the node goes to the dead letters at the limit, and those around it are "
    "taken",
    "[durable]") {
  const scratch_directory directory;
  const auto balance_of = [](node& n) {
    const auto answer = n.ask<bank::Ask, bank::Balance>("account/anna", timeout, [](auto) {});
    return answer ? static_cast<int>((*answer)->get().getAmount()) : 100;
  };
  const auto deposit = [&](mood now, std::vector<std::int64_t> amounts) {
    const auto running = open(directory.path(), now);
    std::vector<std::future<result<void>>> sent;
    for (const auto amount : amounts)
      sent.push_back(running->send<bank::Deposit>("account/anna", [&](auto m) { m.setAmount(amount); }));
    for (auto& s : sent) {
      if (s.wait_for(timeout) != std::future_status::ready || !s.get()) return 101;
    }
    return balance_of(*running);
  };
  REQUIRE(in_a_process([&] { return deposit(mood::harmless, {1, 2, deadly, 4, 8}); }) == 15);
  int deaths = 0, seen = died_of_it;
  for (; deaths < 10; ++deaths) {
    seen = in_a_process([&] { return deposit(mood::deadly, {}); });
    if (seen != died_of_it) break;
  }
  CHECK(seen == 15);
  // Nobody can know of the first one.
  CHECK(deaths == most + 2);
  CHECK(in_a_process([&] { return deposit(mood::deadly, {16}); }) == 31);
}

}  // namespace deadly_message_test
