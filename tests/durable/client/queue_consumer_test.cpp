#include "bank.capnp.h"
#include "posthorn/node.hpp"
#include "tests/persist/scratch.hpp"

#include <catch2/catch_test_macros.hpp>

#include <atomic>
#include <mutex>
#include <thread>
#include <vector>

namespace queue_consumer_test {

using namespace posthorn;
using namespace std::chrono_literals;

namespace {

struct a_node {
  a_node() {
    auto started = node::start({.data_directory = directory.path(), .map_size = 64 << 20});
    REQUIRE(started);
    n = std::move(*started);
    REQUIRE(n->declare_queue("jobs"));
  }
  void put(std::int64_t amount) {
    REQUIRE(n->send<bank::Deposit>("jobs", [&](auto m) { m.setAmount(amount); }).get());
  }
  scratch_directory directory;
  std::unique_ptr<node> n;
};

bool eventually(const std::function<bool()>& is_so) {
  for (int n = 0; n < 10'000 && !is_so(); ++n) std::this_thread::sleep_for(1ms);
  return is_so();
}

}  // namespace

TEST_CASE("a program consumes a queue: what it does not answer is acknowledged, what fails comes again",
          "[consumer]") {
  a_node a;
  std::mutex mutex;
  std::vector<std::int64_t> seen;
  std::atomic<int> failures{0};
  const auto consumer =
      a.n->consume<bank::Deposit>("jobs", 10, [&](bank::Deposit::Reader m, held_message& held) {
        if (m.getAmount() == 2 && held.attempts() == 0 && !held.redelivered()) {
          ++failures;
          throw std::runtime_error{"not yet"};
        }
        const std::lock_guard guard{mutex};
        seen.push_back(m.getAmount());
      });
  REQUIRE(consumer);
  for (const auto amount : {1, 2, 3}) a.put(amount);
  CHECK(eventually([&] {
    const std::lock_guard guard{mutex};
    return seen.size() == 3;
  }));
  CHECK(failures == 1);
}

TEST_CASE("no more messages are out than the credit allows, and they go back with their consumer",
          "[consumer]") {
  a_node a;
  std::mutex mutex;
  std::vector<held_message> kept;
  {
    const auto consumer =
        a.n->consume<bank::Deposit>("jobs", 2, [&](bank::Deposit::Reader, held_message& held) {
          const std::lock_guard guard{mutex};
          kept.push_back(std::move(held));
        });
    REQUIRE(consumer);
    for (int n = 0; n < 5; ++n) a.put(n);
    const auto count = [&] {
      const std::lock_guard guard{mutex};
      return kept.size();
    };
    REQUIRE(eventually([&] { return count() == 2; }));
    std::this_thread::sleep_for(20ms);
    CHECK(count() == 2);
    {
      const std::lock_guard guard{mutex};
      kept.front().acknowledge();
    }
    CHECK(eventually([&] { return count() == 3; }));
  }
  int left = 0;
  CHECK(eventually([&] {
    while (a.n->take("jobs").value() != nullptr) ++left;
    return left == 4;
  }));
  kept.clear();
}

TEST_CASE("a queue that is not there, and a credit of nothing, are refused", "[consumer]") {
  a_node a;
  const auto none = [](bank::Deposit::Reader, held_message&) {};
  CHECK_FALSE(a.n->consume<bank::Deposit>("nobody", 1, none));
  CHECK_FALSE(a.n->consume<bank::Deposit>("jobs", 0, none));
}

}  // namespace queue_consumer_test
