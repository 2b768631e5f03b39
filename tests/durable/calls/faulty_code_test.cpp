// Code that crashes or hangs in the process of a real node.
#include "bank.capnp.h"
#include "posthorn/node.hpp"
#include "posthorn/workflow_kind.hpp"
#include "tests/persist/scratch.hpp"

#include <catch2/catch_test_macros.hpp>

#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <csignal>
#include <future>
#include <thread>

namespace faulty_code_test {

using namespace posthorn;
using namespace std::chrono_literals;
using bank::Balance;
using bank::Deposit;

namespace {

constexpr auto timeout = 20s;

std::unique_ptr<node> open(const std::filesystem::path& directory) {
  broker_settings settings;
  settings.data_directory = directory;
  settings.map_size = std::uint64_t{64} << 20;
  settings.threads = 2;
  return node::start(std::move(settings)).value();
}

auto amount(std::int64_t value) {
  return [value](auto message) { message.setAmount(value); };
}

template <class Condition>
bool becomes_true(Condition condition) {
  const auto deadline = std::chrono::steady_clock::now() + timeout;
  while (!condition() && std::chrono::steady_clock::now() < deadline) std::this_thread::sleep_for(5ms);
  return condition();
}

enum class release { broken, fixed };

// Runs `act` with a node in a new process. Returns the exit status, or the negated signal.
template <class Act>
int with_node_process(const std::filesystem::path& directory, release code, Act act) {
  const auto child = ::fork();
  REQUIRE(child >= 0);
  if (child == 0) {
    const rlimit no_core{};
    (void)::setrlimit(RLIMIT_CORE, &no_core);
    (void)std::signal(SIGABRT, SIG_DFL);  // Catch2 would report it
    auto running = open(directory);
    const auto order = [code](workflow& w, Deposit::Reader in) -> flow<Balance> {
      co_await w.sleep(1ms);
      if (code == release::broken) std::abort();
      co_return amount(in.getAmount());
    };
    const int status = running->add(workflow_kind<Deposit, Balance>("order", order)) ? act(*running) : 1;
    running.reset();
    std::_Exit(status);
  }
  int status = 0;
  REQUIRE(::waitpid(child, &status, 0) == child);
  return WIFEXITED(status) ? WEXITSTATUS(status) : -WTERMSIG(status);
}

}  // namespace

TEST_CASE("a run whose code crashes the node stops, and continues with fixed code", "[calls]") {
  const scratch_directory directory;
  int crashes = 0;
  const auto await_stop = [&crashes](node& running) {
    if (crashes == 0) (void)running.send<Deposit>("order/1", amount(7)).get();
    const auto is_stopped = [&running] {
      return std::ranges::count(running.problems(), problem_kind::workflow_stopped, &problem::what) == 1;
    };
    if (!becomes_true(is_stopped)) return 2;
    const auto letter = running.take("order.dead");
    return letter && *letter ? 3 : 0;
  };
  int status = 0;
  while ((status = with_node_process(directory.path(), release::broken, await_stop)) == -SIGABRT)
    REQUIRE(++crashes <= 3);
  CHECK(status == 0);
  CHECK(crashes == 3);
  CHECK(with_node_process(directory.path(), release::fixed, [](node& running) {
          const auto result = running.ask<Deposit, Balance>("order/1", timeout, amount(7));
          return result ? static_cast<int>((*result)->get().getAmount()) : 2;
        }) == 7);
}

TEST_CASE("the retries of a call that hangs leave a thread for other calls", "[calls]") {
  const scratch_directory directory;
  std::atomic<int> hanging = 0;
  std::shared_future<void> released;
  const auto running = open(directory.path());
  std::promise<void> release_threads;  // Its destructor releases them before the node stops.
  released = release_threads.get_future().share();
  const auto charge = [&](activity_call&, Deposit::Reader in, Balance::Builder out) {
    if (in.getAmount() == 0) ++hanging, released.wait();
    out.setAmount(in.getAmount());
  };
  REQUIRE(running->add(activity<Deposit, Balance>("card", charge)
                           .at_once(3)
                           .timeout(50ms)
                           .retry({.attempts_max = 1000, .first_delay = 1ms, .delay_max = 1ms})));
  const auto pay = [](workflow& w, Deposit::Reader in) -> flow<Balance> {
    auto call = w.call<Deposit, Balance>("card", amount(in.getAmount()));
    co_await w.sleep(in.getAmount() * 1ms);
    co_return co_await call;
  };
  REQUIRE(running->add(workflow_kind<Deposit, Balance>("pay", pay)));
  REQUIRE(running->send<Deposit>("pay/0", amount(0)).get());
  REQUIRE(becomes_true([&hanging] { return hanging >= 2; }));
  // Together, these runs last for several timeouts of the call.
  for (int run = 1; run <= 20; ++run)
    REQUIRE(running->ask<Deposit, Balance>("pay/" + std::to_string(run), timeout, amount(run)));
  CHECK(hanging == 2);
}

}  // namespace faulty_code_test
