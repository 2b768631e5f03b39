#include "cluster/links/periodic_work.hpp"
#include "tests/cluster/injected_exceptions.hpp"
#include "tests/cluster/linked_nodes.hpp"

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>

namespace posthorn::cluster::link_tests {
namespace {

struct linked_pair {
  exception_injector inject;
  linked_node one{{1}}, two{{2}};

  linked_pair() {
    one.dial({two.address()});
    REQUIRE((one.is_connected() && two.is_connected()));
  }
  bool both_see(const std::string& events) { return one.sees(events) && two.sees(events); }
};

}  // namespace

TEST_CASE("an exception in a connection keeps the session, and loses and repeats no frame", "[links]") {
  const std::string site = GENERATE("link.reading", "link.frames", "link.writing");
  const std::string body(100'000, 'b');
  const auto large = make_envelope("", "key", {}, true, std::as_bytes(std::span{body}));
  linked_pair at;
  for (int round = 0; round < 8; ++round) {
    for (auto* node : {&at.one, &at.two}) {
      node->run([&] {
        for (int count = 0; count < 20; ++count)
          node->send(count % 2 == 0 ? topic::status : topic::queues, {large});
      });
      if (node == &at.one) at.inject.arm(site, "mq2");
    }
    REQUIRE(at.one.comes_to([&] { return at.inject.count_left() == 0; }));
    for (auto* node : {&at.one, &at.two})
      REQUIRE(node->comes_to([&] { return node->received == node->sent; }));
    // The lanes have made progress when their frames are acknowledged.
    REQUIRE(at.one.comes_to([&] { return at.one.net->figures().at(0).bytes_unacknowledged == 0; }));
  }
  CHECK(at.both_see("(+"));
  CHECK(at.one.logs("closed after an internal error: injected at " + site));
  CHECK(at.one.comes_to([&] { return at.one.net->figures().at(0).reconnects >= 4; }));
  for (auto* node : {&at.one, &at.two}) {
    node->net->stop();
    CHECK(node->out_of_order == 0);
    CHECK(std::ranges::equal(node->last.envelopes.at(0)->bytes(), large->bytes()));
  }
}

TEST_CASE("a frame at which every connection fails ends the session", "[links]") {
  linked_pair at;
  at.two.run([&] { at.two.send(topic::queues); });
  at.two.run([&] { at.two.send(topic::status); });
  REQUIRE(at.one.comes_to([&] { return at.one.received.size() == 2; }));
  at.inject.arm("link.frames", "mq2", 5);
  at.two.run([&] { at.two.send(topic::queues); });
  CHECK(at.both_see("(+-)(+"));
  CHECK(at.one.comes_to([&] { return at.one.received[topic::queues] == 1; }));
}

TEST_CASE("a frame whose listener throws is handled once, and ends the session unless it may be lost",
          "[links]") {
  const auto which = GENERATE(topic::clocks, topic::failover, topic::schema);
  int calls = 0;
  linked_pair at;
  at.one.run([&] {
    at.one.net->listen(which, {[&](node_number, frame) {
                         ++calls;
                         throw std::logic_error{"a bug"};
                       }});
  });
  at.two.run([&] { at.two.send(which); });
  CHECK(at.one.logs("after an internal error: a bug"));
  REQUIRE(at.both_see(which == topic::clocks ? "(+" : "(+-)(+"));
  at.two.run([&] { at.two.send(topic::status); });
  CHECK(at.one.comes_to([&] { return at.one.received[topic::status] == 1 && calls == 1; }));
}

TEST_CASE("an exception in posted work or a timer ends the sessions, and other work keeps its order",
          "[links]") {
  const bool is_timer = GENERATE(false, true);
  std::string order;
  linked_pair at;
  at.one.run([&] {
    at.one.net->listen_to_failures({.on_work_lost = [&] { order += '!'; }});
    for (const char name : {'a', 'b', 'c'}) {
      const auto work = [&order, name] {
        order += name;
        if (name == 'b') throw std::logic_error{"a bug"};
      };
      if (is_timer) {
        at.one.net->after(0ms, work);
      } else {
        at.one.net->post(work);
      }
    }
  });
  CHECK(at.both_see("(+-)(+"));
  CHECK(at.one.comes_to([&] { return order == "ab!c"; }));
  CHECK(at.one.logs("after an internal error: a bug"));
}

TEST_CASE("a listener that throws at the end of a session is asked again, and the others hear of it",
          "[links]") {
  int calls = 0;
  linked_pair at;
  at.one.run([&] {
    at.one.net->listen(topic::schema, {.on_down = [&](node_number) {
                         if (++calls == 1) throw std::logic_error{"a bug"};
                       }});
    at.one.net->drop(at.one.other, "the test says so");
  });
  CHECK(at.both_see("(+-)(+"));
  CHECK(at.one.comes_to([&] { return calls == 2; }));
}

TEST_CASE("periodic work and heartbeats go on after exceptions, and the session stays", "[links]") {
  int runs = 0;
  linked_pair at;
  at.one.run([&] {
    run_periodically(*at.one.net, 1ms, "the test", [&] {
      if (++runs <= 3) throw std::logic_error{"a bug"};
    });
  });
  at.inject.arm("timer.tick", "the links", 5);
  CHECK(at.one.comes_to([&] { return runs > 3 && at.inject.count_left() == 0; }));
  CHECK(at.one.logs("a timer of the test is skipped once after an internal error: a bug"));
  CHECK(at.both_see("(+"));
}

}  // namespace posthorn::cluster::link_tests
