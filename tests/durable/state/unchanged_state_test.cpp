#include "bank.capnp.h"
#include "broker/broker.hpp"
#include "posthorn/testing.hpp"

#include <catch2/catch_test_macros.hpp>

#include <set>
#include <string>

namespace unchanged_state_test {

TEST_CASE("a turn that leaves a large state unchanged does not write it", "[durable]") {
  std::set<std::string> keys;
  posthorn::test_node node;
  node.add(posthorn::durable<bank::Transfer>("large").on<bank::Deposit>([&keys](auto& t, auto m) {
    if (!t.state().hasTo()) t.state().setTo(std::string(100'000, 'x'));
    t.state().setAmount(t.state().getAmount() + m.getAmount());
    keys.insert(t.idempotency_key());
  }));
  const auto written_turn_after = [&node](std::int64_t amount) {
    (void)node.send<bank::Deposit>("large/1", [amount](auto m) { m.setAmount(amount); });
    node.run();
    return node.broker().context().store.read_state("/actors/large/1").value()->turn;
  };
  CHECK(written_turn_after(5) == 1);
  CHECK(written_turn_after(0) == 1);
  CHECK(written_turn_after(2) == 3);
  CHECK(written_turn_after(0) == 3);
  node.crash_and_restart();
  CHECK(written_turn_after(0) == 3);
  CHECK(node.state<bank::Transfer>("large/1")->getAmount() == 7);
  CHECK(keys.size() == 5);
}

}  // namespace unchanged_state_test
