// A reminder whose message waits in the mailbox can still be replaced or cancelled.
#include "broker/broker.hpp"
#include "broker/queues/repair/repair_command.hpp"
#include "durable/actor_registry.hpp"
#include "tests/durable/workflows/saga.hpp"
#include "tests/simulated_worker/simulated_worker.hpp"

namespace due_reminders_test {

using namespace saga;

// A `Remind` sets the reminder, or cancels it without `after`. Its `Deposit` appends a digit to the balance.
struct cart : simulated_worker::mode {
  cart() {
    node.add(durable<Account>("cart")
                 .on<Remind>([](turn<Account>& t, Remind::Reader m) {
                   if (m.getAfter() == 0) return t.cancel_reminder("idle");
                   t.remind<Deposit>("idle", std::chrono::seconds{m.getAfter()}, amount(m.getAmount()),
                                     std::chrono::seconds{m.getPeriod()});
                 })
                 .on<Deposit>([this](turn<Account>& t, Deposit::Reader m) {
                   if (fails) throw std::runtime_error{"not now"};
                   if (stashes) return t.stash();
                   t.state().setBalance(t.state().getBalance() * 10 + m.getAmount());
                 })
                 .on<Ask>([](turn<Account>& t, Ask::Reader) { t.unstash_all(); })
                 .on<Fail>([](turn<Account>& t, Fail::Reader) { t.forget(); }));
  }
  void remind(std::uint32_t after, std::int64_t digit = 0, std::uint32_t period = 0) {
    node.send<Remind>("cart/1", [=](Remind::Builder m) {
      m.setAfter(after);
      m.setPeriod(period);
      m.setAmount(digit);
    });
    node.run();
  }
  std::int64_t digits() { return node.state<Account>("cart/1")->getBalance(); }

  test_node node;
  bool stashes = false, fails = false;
};

TEST_CASE_METHOD(cart, "a reminder that is due does not fire after a turn has changed it", "[reminders]") {
  remind(10, 1);
  crash(20s);
  std::int64_t expected = 0;
  SECTION("unchanged") { expected = 1; }
  SECTION("cancelled") { remind(0); }
  SECTION("postponed") {
    remind(30, 2);
    expected = 2;
  }
  node.advance(15s);
  node.crash_and_restart();
  node.advance(1min);
  CHECK(digits() == expected);
}

TEST_CASE_METHOD(cart, "the messages of a periodic reminder end with its cancellation", "[reminders]") {
  remind(10, 1, 10);
  node.advance(25s);
  crash(1min);
  remind(0);
  node.advance(2min);
  CHECK(digits() == 11);
}

TEST_CASE_METHOD(cart, "the periods behind a failing turn give one turn", "[reminders]") {
  fails = true;
  remind(10, 1, 10);
  node.advance(45s);
  SECTION("the node runs") {}
  SECTION("the node restarts") { node.crash_and_restart(); }
  node.advance(20s);
  fails = false;
  for (int seconds = 0; seconds < 120 && digits() == 0; ++seconds) node.advance(1s);
  // The next period may have ended in that second.
  CHECK((digits() == 1 || digits() == 11));
  // No other message waits for its retry, so the next 100 s have ten periods.
  const auto before = std::to_string(digits()).size();
  node.advance(100s);
  CHECK(std::to_string(digits()).size() - before == 10);
}

TEST_CASE_METHOD(cart, "a periodic reminder goes on when its message is in the trash", "[reminders]") {
  fails = true;
  remind(100, 1, 100);
  node.advance(150s);
  auto& context = node.broker().context();
  const auto port = context.actors->find("cart/1");
  trash_entry entry;
  entry.id = trash_id{1};
  entry.mailbox = port->id;
  entry.vhost = "/";
  entry.queue = "cart/1";
  entry.since = context.now();
  std::uint64_t removed = 0;
  post_repair(*port, take_all_messages{entry},
              [&removed](const result<repair_outcome>& how) { removed = how.value().count; });
  node.advance(1s);
  REQUIRE(removed == 1);
  fails = false;
  node.advance(1min);
  CHECK(digits() == 1);
}

TEST_CASE_METHOD(cart, "a reminder that is due does not revive a forgotten actor", "[reminders]") {
  remind(10, 1);
  crash(20s);
  node.send<Fail>("cart/1");
  node.advance(1min);
  remind(0);
  CHECK(digits() == 0);
}

TEST_CASE_METHOD(cart, "a reminder that was stashed still fires", "[reminders]") {
  stashes = true;
  remind(10, 1);
  node.advance(11s);
  stashes = false;
  node.send<Ask>("cart/1");
  node.advance(1s);
  CHECK(digits() == 1);
}

}  // namespace due_reminders_test
