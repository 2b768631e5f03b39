// Turns that ask, start activities, go by the calendar, and belong to traces.
#include "bank.capnp.h"
#include "broker/broker.hpp"
#include "durable/actor_registry.hpp"
#include "durable/turns/actor_port.hpp"
#include "mailbox/message/properties.hpp"
#include "posthorn/node.hpp"
#include "posthorn/service.hpp"
#include "posthorn/testing.hpp"

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>

#include <atomic>
#include <filesystem>
#include <functional>
#include <string>
#include <thread>
#include <vector>

namespace conversation_test {

using namespace posthorn;
using namespace std::chrono_literals;

namespace {

// Asks another actor, and counts what comes: an answer, or that none came.
struct an_asker {
  int answers = 0, late = 0;
  std::string asked, heard;
  std::function<void()> before_answer = [] {};

  auto kind(std::chrono::milliseconds within = 1min) {
    return durable<bank::Account>("asker")
        .on<bank::Transfer>([this, within](turn<bank::Account>& t, bank::Transfer::Reader m) {
          asked = t.ask<bank::Ask, bank::Fail>(
              m.getTo().cStr(), within, [](auto) {}, [](auto) {});
        })
        .on<bank::Balance>([this](turn<bank::Account>& t, bank::Balance::Reader) {
          before_answer();
          ++answers;
          heard = t.correlation();
          t.state().setBalance(t.state().getBalance() + 1);
        })
        .on<bank::Fail>([this](turn<bank::Account>& t, bank::Fail::Reader) {
          ++late;
          heard = t.correlation();
          t.state().setBalance(t.state().getBalance() + 1);
        });
  }
};

sent_message tell_to_ask(test_node& node, const std::string& whom) {
  return node.send<bank::Transfer>("asker/1", [&](auto m) { m.setTo(whom); });
}

// Answers as long as it is not told to fail.
auto accounts() {
  return durable<bank::Account>("account").on<bank::Ask>([](turn<bank::Account>& t, bank::Ask::Reader) {
    t.reply<bank::Balance>([&](auto b) { b.setAmount(t.state().getBalance()); });
  });
}

}  // namespace

TEST_CASE("a question from a turn is answered in a later one, or its deadline comes", "[ask]") {
  an_asker asker;
  test_node node;
  node.add(asker.kind()).add(accounts());
  (void)tell_to_ask(node, "account/anna");
  node.advance(10min);
  CHECK(asker.answers == 1);
  CHECK(asker.late == 0);
  CHECK(asker.heard == asker.asked);

  node.fail_next_turn("account/anna", "it is ill", 1000);
  (void)tell_to_ask(node, "account/anna");
  node.advance(10min);
  CHECK(asker.answers == 1);
  CHECK(asker.late == 1);
  CHECK(asker.heard == asker.asked);
}

TEST_CASE("of an answer and its deadline, exactly one comes, whenever the node crashes", "[ask]") {
  for (const auto point : fault_points) {
    for (unsigned on = 1; on <= 3; ++on) {
      INFO(point << " " << on);
      an_asker asker;
      test_node node{{.seed = on}};
      node.add(asker.kind(6ms)).add(accounts());
      // The answer comes at about the time of the deadline.
      node.fail_next_turn("account/anna", "it is slow", on);
      const auto sent = tell_to_ask(node, "account/anna");
      node.fail_at(point, on);
      node.advance(1s);
      const bool is_there = sent.confirmed();
      if (node.has_crashed()) node.crash_and_restart(1ms);
      node.advance(1h);
      const auto heard = node.state<bank::Account>("asker/1")->getBalance();
      CHECK(heard <= 1);
      if (is_there) CHECK(heard == 1);
    }
  }
}

TEST_CASE("a deadline does not overtake an answer that is being retried", "[ask]") {
  an_asker asker;
  asker.before_answer = [] { throw std::runtime_error{"a bug"}; };
  test_node node;
  node.add(asker.kind()).add(accounts());
  (void)tell_to_ask(node, "account/anna");
  node.advance(1h);
  asker.before_answer = [] {};
  node.advance(1h);
  CHECK(asker.answers == 1);
  CHECK(asker.late == 0);
}

TEST_CASE("no deadline follows an answer that has become a dead letter", "[ask]") {
  const bool is_deadline_waiting = GENERATE(false, true), has_own_exchange = GENERATE(false, true);
  an_asker asker;
  bool rejects = !is_deadline_waiting;
  asker.before_answer = [&] { rejects ? throw permanent_failure{"no"} : throw std::runtime_error{"a bug"}; };
  test_node node;
  auto kind = asker.kind().strict_order();
  node.add(has_own_exchange ? std::move(kind).dead_letters_to("amq.fanout", "") : std::move(kind))
      .add(accounts());
  (void)tell_to_ask(node, "account/anna");
  node.advance(is_deadline_waiting ? 1h : 1s);
  rejects = true;
  node.crash_and_restart(1s);
  node.advance(1h);
  CHECK(asker.answers == 0);
  CHECK(asker.late == 0);
}

TEST_CASE("a write after forget fails the turn", "[in-process]") {
  const bool is_late = GENERATE(false, true);
  const auto kind =
      durable<bank::Account>("account").on<bank::Deposit>([is_late](turn<bank::Account>& t, auto) {
        t.state().setBalance(1);
        t.forget();
        t.state().setBalance(is_late ? 2 : 1);
      });
  test_node node;
  node.add(service("bank").with(kind));
  (void)node.send<bank::Deposit>("account/anna");
  node.advance(1s);
  std::vector<problem_kind> found, expected;
  for (const auto& one : node.broker().problems()) {
    if (one.reason.find("after turn.forget()") != std::string::npos) found.push_back(one.what);
  }
  if (is_late) expected.push_back(problem_kind::failing);
  CHECK(found == expected);
}

TEST_CASE("a turn starts an activity, which is repeated until it goes well, and hears of it", "[activity]") {
  std::vector<std::string> keys;
  std::int64_t got = 0;
  std::string correlation;
  test_node node;
  node.add(activity<bank::Ask, bank::Balance>("clerk", [&](activity_call& call, bank::Ask::Reader,
                                                           bank::Balance::Builder out) {
             keys.push_back(call.idempotency_key());
             if (call.attempts() < 2) throw std::runtime_error{"not yet"};
             out.setAmount(42);
           }).at_once(2));
  node.add(durable<bank::Account>("account")
               .on<bank::Deposit>([](turn<bank::Account>& t, bank::Deposit::Reader) {
                 t.start<bank::Ask>(
                     "clerk", [](auto) {}, "seven");
               })
               .on<bank::Balance>([&](turn<bank::Account>& t, bank::Balance::Reader m) {
                 got = m.getAmount();
                 correlation = t.correlation();
               }));
  (void)node.send<bank::Deposit>("account/anna", [](auto) {});
  node.run();
  CHECK(got == 0);
  node.crash_and_restart(1s);
  node.advance(1min);
  CHECK(got == 42);
  CHECK(correlation == "seven");
  REQUIRE(keys.size() >= 3);
  for (const auto& key : keys) CHECK(key == keys.front());
}

TEST_CASE("activities wait on threads of their own, and keep nobody from his work", "[activity]") {
  const auto directory = std::filesystem::temp_directory_path() / "posthorn-activity-test";
  std::filesystem::remove_all(directory);
  {
    std::atomic<int> waiting{0}, done{0};
    std::atomic<bool> go_on{false};
    auto started = node::start({.data_directory = directory, .map_size = 64 << 20, .threads = 1});
    REQUIRE(started.has_value());
    auto& n = **started;
    const auto wait = [&](activity_call&, bank::Ask::Reader, bank::Balance::Builder) {
      ++waiting;
      while (!go_on) std::this_thread::sleep_for(1ms);
    };
    REQUIRE(n.add(activity<bank::Ask, bank::Balance>("clerk", wait).at_once(4)).has_value());
    REQUIRE(n.add(durable<bank::Account>("account")
                      .on<bank::Deposit>([](turn<bank::Account>& t, bank::Deposit::Reader) {
                        t.start<bank::Ask>("clerk", [](auto) {});
                      })
                      .on<bank::Balance>([&](turn<bank::Account>&, bank::Balance::Reader) { ++done; })
                      .on<bank::Ask>([](turn<bank::Account>& t, bank::Ask::Reader) { t.reply(t.state()); }))
                .has_value());
    const auto eventually = [](auto is_so) {
      for (int n = 0; n < 20'000 && !is_so(); ++n) std::this_thread::sleep_for(1ms);
      return is_so();
    };
    for (int i = 0; i < 4; ++i) REQUIRE(n.send<bank::Deposit>("account/anna", [](auto) {}).get().has_value());
    REQUIRE(eventually([&] { return waiting == 4; }));
    CHECK(n.ask<bank::Ask, bank::Account>("account/anna", 10s, [](auto) {}).has_value());
    go_on = true;
    CHECK(eventually([&] { return done == 4; }));
  }
  std::filesystem::remove_all(directory);
}

TEST_CASE("handlers that sleep stop neither the broker nor the deadline of a question", "[threads]") {
  const auto directory = std::filesystem::temp_directory_path() / "posthorn-sleeping-test";
  std::filesystem::remove_all(directory);
  {
    std::atomic<int> asleep{0};
    std::atomic<bool> go_on{false};
    auto started = node::start({.data_directory = directory, .map_size = 64 << 20, .threads = 2});
    REQUIRE(started.has_value());
    auto& n = **started;
    REQUIRE(n.add(durable<bank::Account>("account")
                      .on<bank::Deposit>([&](turn<bank::Account>&, bank::Deposit::Reader) {
                        ++asleep;
                        while (!go_on) std::this_thread::sleep_for(1ms);
                      })
                      .on<bank::Ask>([](turn<bank::Account>& t, bank::Ask::Reader) { t.reply(t.state()); }))
                .has_value());
    for (int i = 0; i < 4; ++i)
      REQUIRE(n.send<bank::Deposit>("account/" + std::to_string(i), [](auto) {}).wait_for(10s) !=
              std::future_status::deferred);
    while (asleep < 2) std::this_thread::sleep_for(1ms);
    // All threads for handlers are taken.
    const auto begun = std::chrono::steady_clock::now();
    const auto answer = n.ask<bank::Ask, bank::Account>("account/7", 200ms, [](auto) {});
    CHECK_FALSE(answer.has_value());
    CHECK(std::chrono::steady_clock::now() - begun < 5s);
    // Queues go on.
    REQUIRE(n.declare_queue("q").has_value());
    CHECK(n.send<bank::Ask>("q", [](auto) {}).get().has_value());
    CHECK(n.take("q").value() != nullptr);
    // Who watches says what has taken so long, and with which message.
    bool told = false;
    for (int i = 0; i < 10'000 && !told; ++i) {
      for (const auto& p : n.problems())
        told = told ||
               (p.what == problem_kind::handler_stuck && p.reason.find("'Deposit'") != std::string::npos);
      std::this_thread::sleep_for(1ms);
    }
    CHECK(told);
    go_on = true;
  }
  std::filesystem::remove_all(directory);
}

TEST_CASE("a schedule goes by the calendar, also over a restart, and ends when it is cancelled",
          "[schedule]") {
  std::vector<std::int64_t> came;
  test_node node;  // it begins on 2030-01-01, a Tuesday
  node.add(
      durable<bank::Account>("account")
          .on<bank::Remind>([](turn<bank::Account>& t, bank::Remind::Reader) {
            t.schedule<bank::Deposit>("nightly", "30 3 * * 1-5", [](auto m) { m.setAmount(1); });
          })
          .on<bank::Deposit>([&](turn<bank::Account>& t, bank::Deposit::Reader) { came.push_back(t.now()); })
          .on<bank::Fail>([](turn<bank::Account>& t, bank::Fail::Reader) { t.cancel_reminder("nightly"); }));
  const auto begin = node.now();
  (void)node.send<bank::Remind>("account/anna", [](auto) {});
  node.advance(24h);
  node.crash_and_restart();
  node.advance(24h * 6);
  std::vector<std::int64_t> hours;
  for (const auto at : came) hours.push_back((at - begin) / 1'800'000);
  CHECK(hours == std::vector<std::int64_t>{7, 48 + 7, 96 + 7, 144 + 7, 288 + 7});  // none at the weekend
  (void)node.send<bank::Fail>("account/anna", [](auto) {});
  node.advance(24h * 7);
  CHECK(came.size() == 5);
}

TEST_CASE("a schedule that is none fails its turn, with what is wrong", "[schedule]") {
  std::string why;
  test_node node;
  node.add(durable<bank::Account>("account").on<bank::Ask>([&](turn<bank::Account>& t, bank::Ask::Reader) {
    try {
      t.schedule<bank::Ask>("x", "61 * * * *", [](auto) {});
    } catch (const turn_error& e) {
      why = e.what();
    }
  }));
  (void)node.send<bank::Ask>("account/anna", [](auto) {});
  node.run();
  CHECK(why.find("'61' is not a valid minute") != std::string::npos);
}

TEST_CASE("a state is an answer as it is, and JSON is published without raw octets", "[reply]") {
  test_node node;
  node.declare_queue("outside");
  node.add(durable<bank::Account>("account")
               .on<bank::Deposit>([](turn<bank::Account>& t, bank::Deposit::Reader m) {
                 t.state().setBalance(m.getAmount());
                 t.publish_json<bank::Balance>("", "outside", [&](auto b) { b.setAmount(m.getAmount()); });
               })
               .on<bank::Ask>([](turn<bank::Account>& t, bank::Ask::Reader) { t.reply(t.state()); }));
  (void)node.send<bank::Deposit>("account/anna", [](auto m) { m.setAmount(5); });
  CHECK(node.ask<bank::Ask, bank::Account>("account/anna", [](auto) {})->getBalance() == 5);
  const auto json = node.take("outside");
  REQUIRE(json != nullptr);
  const std::string text{reinterpret_cast<const char*>(json->body().data()), json->body().size()};
  CHECK(text.find("\"amount\":\"5\"") != std::string::npos);
  CHECK(text_property(json->properties(), property::type) == "Balance");
}

TEST_CASE("a trace goes from a message through its turn to what the turn sends", "[trace]") {
  std::vector<trace_span> spans;
  test_node node;
  node.broker().context().on_span = [&](const trace_span& s) { spans.push_back(s); };
  node.declare_queue("outside");
  node.add(durable<bank::Account>("account")
               .on<bank::Ask>([](turn<bank::Account>& t, bank::Ask::Reader) {
                 t.send<bank::Deposit>("account/bert", [](auto) {});
               })
               .on<bank::Deposit>([](turn<bank::Account>& t, bank::Deposit::Reader) {
                 t.publish<bank::Deposit>("", "outside", [](auto) {});
               }));
  const std::string trace = "4bf92f3577b34da6a3ce929d0e0e4736", parent = "00f067aa0ba902b7";
  basic_properties properties;
  properties.type = type_of<bank::Ask>();
  properties.headers =
      field_table{{"traceparent", field_value::of_string("00-" + trace + "-" + parent + "-01")}};
  std::string encoded;
  encode_properties(properties, encoded);
  const auto body =
      detail::with_message<bank::Ask>([](auto) {},
                                      [](const typed_message& m) {
                                        return std::vector<std::byte>{m.body.begin(), m.body.end()};
                                      });
  auto port = node.broker().context().actors->find("account/anna");
  publish_batch batch{{}, {}, {}};
  batch.messages.push_back(
      {make_envelope("", "account/anna", std::as_bytes(std::span{encoded}), true, body), {}, 1});
  port->post(std::move(batch));
  node.run();
  REQUIRE(spans.size() == 2);
  CHECK(spans[0].trace_id == trace);
  CHECK(spans[0].parent_id == parent);
  CHECK(spans[0].actor == "account/anna");
  CHECK(spans[1].trace_id == trace);
  CHECK(spans[1].parent_id == spans[0].span_id);
  const auto out = node.take("outside");
  REQUIRE(out != nullptr);
  const auto context = trace_context::of(out->properties());
  REQUIRE(context.has_value());
  CHECK(context->trace_id() == trace);
  CHECK(context->span_id() == spans[1].span_id);
}

TEST_CASE("what nobody handles, and names that cannot be, are refused at once", "[names][in-process]") {
  std::vector<std::string> why;
  test_node node;
  node.add(durable<bank::Account>("account").on<bank::Ask>([&](turn<bank::Account>& t, bank::Ask::Reader) {
    const auto note = [&](auto what) {
      try {
        what();
      } catch (const turn_error& e) {
        why.emplace_back(e.what());
      }
    };
    note([&] { t.send<bank::Deposit>("account/bert", [](auto) {}); });
    note([&] { t.remind<bank::Deposit>("later", 1s, [](auto) {}); });
    note([&] { t.send<bank::Ask>("account/a b", [](auto) {}); });
    note([&] { t.send<bank::Ask>("account/", [](auto) {}); });
    note([&] { t.send<bank::Ask>("nobody", [](auto) {}); });
  }));
  (void)node.send<bank::Ask>("account/anna", [](auto) {});
  node.run();
  REQUIRE(why.size() == 5);
  CHECK(why[0].find("does not handle messages of type") != std::string::npos);
  CHECK(why[1].find("does not handle") != std::string::npos);
  CHECK(why[2].find("must not contain '/', '%', spaces") != std::string::npos);
  CHECK(why[3].find("add the id") != std::string::npos);
  CHECK(why[4].find("nothing has the name 'nobody'") != std::string::npos);
}

}  // namespace conversation_test
