#include "management/api/messaging/routing_plan.hpp"

#include "tests/mailbox/virtual_host.hpp"

#include <catch2/catch_test_macros.hpp>

#include <algorithm>
#include <string>

namespace routing_plan_test {

using namespace posthorn;
using namespace posthorn::http;
using namespace posthorn::test_host;

namespace {

struct planned {
  strings queues, bindings, alternates;
};

struct shop : host {
  void queue(const std::string& name) { REQUIRE(tell(a_queue(name)).empty()); }
  void exchange(const std::string& name, const std::string& type, const std::string& alternate = {}) {
    auto made = an_exchange(name, type);
    if (!alternate.empty())
      made.arguments = table({{"alternate-exchange", field_value::of_string(alternate)}});
    REQUIRE(tell(made).empty());
  }
  void binds(const posthorn::bind& what) { REQUIRE(tell(what).empty()); }

  planned plan(std::string_view exchange, std::string_view key,
               const basic_properties& properties = {}) const {
    const auto found = plan_of(t, *t.find_exchange(exchange), key, properties);
    planned out;
    for (const auto& queue : found.queues) out.queues.push_back(queue->name);
    for (const auto& one : found.bindings) out.bindings.push_back(one->source + ">" + one->destination);
    std::sort(out.queues.begin(), out.queues.end());
    std::sort(out.bindings.begin(), out.bindings.end());
    out.alternates = found.alternates;
    return out;
  }
};

}  // namespace

TEST_CASE("a plan names the queues, and the bindings that lead there", "[http][plan]") {
  shop s;
  for (const auto* name : {"a", "b", "c"}) s.queue(name);
  s.exchange("events", "topic");
  s.binds(s.a_binding("events", "a", "order.#"));
  s.binds(s.a_binding("events", "b", "order.*"));
  s.binds(s.a_binding("events", "c", "bill.*"));
  const auto found = s.plan("events", "order.new");
  CHECK(found.queues == strings{"a", "b"});
  CHECK(found.bindings == strings{"events>a", "events>b"});
  CHECK(s.plan("events", "order.new.big").queues == strings{"a"});
  CHECK(s.plan("events", "nothing").queues.empty());
  CHECK(s.plan("events", "nothing").bindings.empty());
}

TEST_CASE("a plan goes on through other exchanges, also in a circle", "[http][plan]") {
  shop s;
  s.queue("a");
  s.exchange("first", "fanout");
  s.exchange("second", "direct");
  s.binds(s.to_exchange("first", "second"));
  s.binds(s.to_exchange("second", "first", "key"));
  s.binds(s.a_binding("second", "a", "key"));
  CHECK(s.plan("first", "key").queues == strings{"a"});
  CHECK(s.plan("first", "key").bindings == strings{"first>second", "second>a", "second>first"});
  CHECK(s.plan("first", "other").bindings == strings{"first>second"});
}

TEST_CASE("a plan says when only an alternate exchange takes the message", "[http][plan]") {
  shop s;
  s.queue("rest");
  s.exchange("others", "fanout");
  s.exchange("events", "direct", "others");
  s.binds(s.a_binding("others", "rest"));
  const auto found = s.plan("events", "nobody");
  CHECK(found.queues == strings{"rest"});
  CHECK(found.alternates == strings{"others"});
}

TEST_CASE("a plan looks at headers, and at keys for copies", "[http][plan]") {
  shop s;
  for (const auto* name : {"a", "b"}) s.queue(name);
  s.exchange("by_header", "headers");
  s.binds(s.a_binding("by_header", "a", "", table({{"colour", field_value::of_string("red")}})));
  basic_properties red;
  red.headers = field_table{{"colour", field_value::of_string("red")}};
  CHECK(s.plan("by_header", "", red).bindings == strings{"by_header>a"});
  CHECK(s.plan("by_header", "").queues.empty());
  CHECK(s.plan("", "b").queues == strings{"b"});
}

TEST_CASE("of an exchange that chooses one binding, a plan names that one", "[http][plan]") {
  shop s;
  s.exchange("one_of", "x-random");
  for (const auto* name : {"a", "b", "c"}) {
    s.queue(name);
    s.binds(s.a_binding("one_of", name));
  }
  const auto found = s.plan("one_of", "");
  REQUIRE(found.queues.size() == 1);
  CHECK(found.bindings == strings{"one_of>" + found.queues[0]});
}

}  // namespace routing_plan_test
