// Bindings with a selector, and subscriptions that are not bindings.
#include "tests/mailbox/virtual_host.hpp"

namespace subscriptions_test {

using namespace posthorn;
using namespace posthorn::test_host;

field_table numbered(int n) { return {{"n", field_value::of_int(n)}}; }
std::string selecting(const char* text) { return table({{"x-selector", field_value::of_string(text)}}); }

TEST_CASE("a message that a binding's selector rejects is not routed by it", "[topology][selector]") {
  for (const auto* type : {"direct", "fanout", "topic", "headers"}) {
    host h;
    auto binding = h.a_binding("x", "q", "k", selecting("n > 1"));
    binding.selects = true;
    h.queue("q").queue("rest").exchange("x", type).bound(binding).bound(h.a_binding("amq.fanout", "rest"));
    h.t.set_alternate("x", "amq.fanout");
    CHECK(h.route("x", "k", numbered(2)) == strings{"q"});
    CHECK(h.route("x", "k", numbered(1)) == strings{"rest"});
    CHECK_FALSE(h.t.find_exchange("x")->key_decides());
    CHECK(h.tell(host::the_reverse(binding)).empty());
    CHECK(h.t.find_exchange("x")->selector_count == 0);
  }
}

TEST_CASE("a binding of an older version ignores x-selector, also when it is declared again",
          "[topology][selector]") {
  for (const auto* text : {"n > 1", "no selector at all"}) {
    host h;
    auto binding = h.a_binding("amq.topic", "q", "k", selecting(text));
    h.queue("q").bound(binding);
    binding.selects = true;
    CHECK(h.bound(binding).route("amq.topic", "k", numbered(1)) == strings{"q"});
  }
}

struct prefix_subscription final : live_subscriptions {
  queue_ptr queue = std::make_shared<const queue_definition>(actor_placeholder("live"));
  queue_ptr route(std::string_view, std::string_view key) const override {
    return key.starts_with("a.") ? queue : nullptr;
  }
};

TEST_CASE("live subscriptions are asked at topic exchanges, by every copy of the topology", "[topology]") {
  host h;
  h.queue("rest")
      .bound(h.a_binding("amq.fanout", "rest"))
      .bound(h.to_exchange("amq.direct", "amq.topic", "a.b"));
  h.t.set_alternate("amq.topic", "amq.fanout");
  const auto slot = topology{h.t}.live();
  slot->set(std::make_shared<prefix_subscription>());
  CHECK(h.route("amq.topic", 'a' + std::string(4095, '.')) == strings{"live"});
  CHECK(h.route("amq.direct", "a.b") == strings{"live"});
  CHECK(h.route("amq.direct", "a.c").empty());
  const field_table copies{{"CC", field_value::of_array({field_value::of_string("a.b")})}};
  CHECK(h.route("amq.topic", "b", copies) == strings{"rest"});
  const auto version = h.t.route_version();
  slot->set(nullptr);
  CHECK(h.t.route_version() != version);
  CHECK(h.route("amq.topic", "a.b") == strings{"rest"});
}

}  // namespace subscriptions_test
