// The idempotency keys of turns, through crashes, restores and sleep.
#include "bank.capnp.h"
#include "broker/broker.hpp"
#include "posthorn/testing.hpp"
#include "tests/persist/scratch.hpp"

#include <catch2/catch_test_macros.hpp>

#include <set>

namespace key_epochs_test {

using namespace posthorn;
using namespace std::chrono_literals;

// All messages are equal, so that only the node can tell them apart.
struct keys {
  auto kind() {
    return durable<bank::Account>("payer").on<bank::Ask>([this](turn<bank::Account>& t, bank::Ask::Reader) {
      seen.insert(t.idempotency_key());
      if (rejects) return t.reject();
      if (fails) throw std::runtime_error{"no answer"};
    });
  }
  static void send(test_node& node) {
    node.send<bank::Ask>("payer/1");
    node.advance(100ms);
  }

  std::set<std::string> seen;
  bool rejects = false, fails = false;
};

TEST_CASE_METHOD(keys, "the key of a message that a crash has lost is not given again",
                 "[keys][in-process]") {
  test_node node;
  send(node.add(kind()));
  node.fail_at("turn.handled");
  send(node);
  node.crash_and_restart();
  send(node);
  CHECK(seen.size() == 3);
}

TEST_CASE_METHOD(keys, "the key of a rejected message is not given again after its actor has slept",
                 "[keys]") {
  test_node node;
  node.add(kind());
  rejects = true;
  for (int n = 0; n < 3; ++n) send(node), node.advance(5min);
  CHECK(seen.size() == 3);
}

TEST_CASE_METHOD(keys, "waiting messages keep their keys through many starts", "[keys]") {
  test_node node;
  node.add(kind());
  fails = true;
  for (int n = 0; n < 5; ++n) send(node), node.crash_and_restart(), node.restart();
  fails = false;
  node.advance(1h);
  CHECK(seen.size() == 5);
}

TEST_CASE_METHOD(keys, "a copy of a store shares only the keys of the messages in it", "[keys]") {
  const scratch_directory place;
  const auto send_in = [&](const char* folder, std::uint64_t seed) {
    test_node node{{.seed = seed, .directory = place.path() / folder}};
    send(node.add(kind()));
  };
  fails = true;
  send_in("first", 1);
  std::filesystem::copy(place.path() / "first", place.path() / "restored");
  fails = false;
  send_in("first", 2);
  send_in("restored", 3);
  send_in("other", 4);
  CHECK(seen.size() == 4);
}

}  // namespace key_epochs_test
