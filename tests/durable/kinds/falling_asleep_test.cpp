// When a durable actor may fall asleep, in virtual time.
#include "bank.capnp.h"
#include "broker/broker.hpp"
#include "durable/actor_registry.hpp"
#include "posthorn/testing.hpp"
#include "tests/broker/journal/fake_journal.hpp"

#include <catch2/catch_test_macros.hpp>

namespace falling_asleep_test {

using namespace posthorn;
using namespace std::chrono_literals;

TEST_CASE("an actor stays awake until the store knows whose mailbox it has", "[durable]") {
  test_node node;
  node.add(durable<bank::Account>("account")
               .on<bank::Deposit>([](turn<bank::Account>& t, bank::Deposit::Reader m) {
                 t.state().setBalance(t.state().getBalance() + m.getAmount());
               })
               .idle_after(1ms));
  auto& context = node.broker().context();
  auto& fake = fake_journal::in_front_of(context);
  // Being found alone creates nothing.
  (void)context.actors->find("account/anna");
  node.advance(1s);
  CHECK_FALSE(context.actors->find_awake("account/anna"));
  CHECK(context.store.actor_paths("/actors/", "", 1).value().empty());
  fake.next = {fake_journal::answer::none};
  context.actors->find("account/anna")->create_actor();
  const auto mailbox = context.actors->find("account/anna")->id;
  node.advance(1s);
  // Whoever has found it and sends only now would otherwise wake another one, with a mailbox that the store refuses.
  REQUIRE(context.actors->find_awake("account/anna"));
  CHECK(context.actors->find("account/anna")->id == mailbox);
  fake.answer_held();
  node.advance(1s);
  CHECK_FALSE(context.actors->find_awake("account/anna"));
  const auto sent = node.send<bank::Deposit>("account/anna", [](auto m) { m.setAmount(7); });
  node.run();
  CHECK(sent.confirmed());
  CHECK(node.state<bank::Account>("account/anna").get().getBalance() == 7);
}

}  // namespace falling_asleep_test
