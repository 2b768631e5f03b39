// A program's publishes obey alarms and quotas, and are traced, like those of other clients.
#include "durable/actor_registry.hpp"
#include "durable/client/blocked_publishes.hpp"
#include "durable/client/client.hpp"
#include "durable/testing/test_node.hpp"

#include <catch2/catch_test_macros.hpp>

namespace publish_path_test {

using namespace posthorn;
using namespace std::chrono_literals;

namespace {

typed_message json(std::string_view body) {
  return {"Note", std::as_bytes(std::span{body}), body_format::json};
}

bool is_ready(const std::future<result<void>>& sent) {
  return sent.wait_for(0s) == std::future_status::ready;
}

struct program : raw_test_node {
  program() : raw_test_node{test_settings{}} { done(client().declare_queue("q", {})); }

  auto send(std::string_view body) { return client().send_raw("q", json(body)); }
  void set_alarm(bool is_raised) { broker().alarms().raised_by_hand(resource::memory, is_raised); }
  std::string drain() {
    std::string bodies;
    while (const auto one = done(client().take("q")))
      bodies.append(reinterpret_cast<const char*>(one->body().data()), one->body().size());
    return bodies;
  }
};

}  // namespace

TEST_CASE_METHOD(program, "a program's publishes wait for the end of an alarm, in order", "[publish_path]") {
  set_alarm(true);
  auto first = send("1"), second = send("2");
  advance(10s);
  CHECK_FALSE(is_ready(first));
  CHECK(drain().empty());
  set_alarm(false);
  done(send("3"));
  done(std::move(first));
  done(std::move(second));
  CHECK(drain() == "123");
}

TEST_CASE_METHOD(program, "a publish that an alarm blocks for too long fails unsent", "[publish_path]") {
  set_alarm(true);
  auto sent = send("1");
  advance(blocked_publishes::wait_max + 1s);
  REQUIRE(is_ready(sent));
  const auto verdict = sent.get();
  REQUIRE_FALSE(verdict.has_value());
  CHECK(verdict.error().code == errc::overloaded);
  CHECK(verdict.error().text.ends_with("low on memory"));
  set_alarm(false);
  done(send("2"));
  CHECK(drain() == "2");
}

TEST_CASE_METHOD(program, "blocked publishes take a limited amount of memory", "[publish_path]") {
  broker().context().publishes.limit(10'000);
  set_alarm(true);
  const std::string body(6000, '1');
  auto kept = send(body), excess = send(body);
  REQUIRE(is_ready(excess));
  CHECK_FALSE(excess.get().has_value());
  set_alarm(false);
  done(std::move(kept));
  CHECK(drain() == body);
}

TEST_CASE_METHOD(program, "a client that ends sends its blocked publishes", "[publish_path]") {
  set_alarm(true);
  (void)posthorn::client{broker()}.send_raw("q", json("1"));
  CHECK(drain() == "1");
}

TEST_CASE_METHOD(program, "a program's publish waits while its virtual host is over its quota",
                 "[publish_path]") {
  broker().administrate(put_vhost_limit{"/", "quota-bytes", 1000});
  run();
  const std::string large(2000, '1');
  done(send(large));
  advance(2s);
  auto sent = send("2");
  advance(5s);
  CHECK_FALSE(is_ready(sent));
  REQUIRE(done(client().take("q")));
  done(std::move(sent));
  CHECK(drain() == "2");
}

TEST_CASE_METHOD(program, "the firehose has a program's publishes", "[publish_path]") {
  done(client().bind("q", "amq.rabbitmq.trace", "publish.amq.fanout"));
  done(client().publish_raw("amq.fanout", "", json("1")));
  broker().find_vhost("/")->is_traced = true;
  done(client().publish_raw("amq.fanout", "", json("2")));
  CHECK(drain() == "2");
}

TEST_CASE_METHOD(program, "the firehose and the tracer have the publishes of committed turns",
                 "[publish_path]") {
  auto relay = std::make_shared<actor_kind>();
  relay->name = "relay";
  const actor_kind::handler handler = [](raw_turn& turn, std::span<const std::byte>, body_format) {
    turn.publish_raw("amq.fanout", "", json(turn.id()));
    if (turn.id() == "1") throw permanent_failure{"after the publish"};
  };
  relay->handlers.emplace("Note", handler);
  auto& node = broker().context();
  REQUIRE(node.actors->add({relay}).has_value());
  done(client().bind("q", "amq.rabbitmq.trace", "publish.amq.fanout"));
  broker().find_vhost("/")->is_traced = true;
  trace_watch watch;
  watch.vhost = "/";
  watch.exchange = "amq.fanout";
  REQUIRE(node.tracer.start(watch, 0).has_value());
  for (const auto* name : {"relay/1", "relay/2"}) done(client().send_raw(name, json("{}")));
  advance(1s);
  CHECK(drain() == "2");
  CHECK(node.tracer.report({}).messages.size() == 1);
}

}  // namespace publish_path_test
