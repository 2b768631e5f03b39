// A node can read again what it has written, however deep the messages are and however often readers look.
#include "durable/encoding/message_tree.hpp"

#include "broker/broker.hpp"
#include "broker/node_context.hpp"
#include "broker/queues/queue.hpp"
#include "durable/actor_registry.hpp"
#include "persist/store.hpp"
#include "posthorn/testing.hpp"
#include "tests/persist/scratch.hpp"

#include <catch2/catch_test_macros.hpp>

#include <capnp/any.h>
#include <capnp/schema.capnp.h>
#include <capnp/serialize.h>

#include <algorithm>
#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

namespace message_tree_test {

using namespace posthorn;
using namespace std::chrono_literals;

namespace {

// A type that nests: lists of lists of lists.
using type = capnp::schema::Type;
using schema_node = capnp::schema::Node;

void nest(type::Builder at, std::uint64_t lists) {
  for (; lists != 0; --lists) at = at.initList().initElementType();
}

std::uint64_t depth_of(type::Reader at) {
  std::uint64_t out = 0;
  for (; at.isList(); at = at.getList().getElementType()) ++out;
  return out;
}

// The number in a message tells an actor what to do.
enum class deed : std::uint64_t { write_state, send, record, remind, set_timer, answer, look };

void order(schema_node::Builder m, deed what, std::uint64_t lists) {
  m.setId(static_cast<std::uint64_t>(what));
  m.setScopeId(lists);
}

// The state is a type that nests, and so are the messages that it sends to itself.
struct well {
  std::vector<std::uint64_t> seen;  // how deep the messages were

  durable<type> kind() {
    return durable<type>("well")
        .on_event<type>([](type::Builder state, type::Reader event) { nest(state, depth_of(event)); })
        .on<schema_node>([](turn<type>& t, schema_node::Reader m) {
          const auto fill = [&](type::Builder to) { nest(to, m.getScopeId()); };
          switch (static_cast<deed>(m.getId())) {
            case deed::write_state: return fill(t.state());
            case deed::send: return t.send<type>("well/other", fill);
            case deed::record: return t.record<type>(fill);
            case deed::remind: return t.remind<type>("later", 1s, fill);
            case deed::set_timer: return t.after<type>("soon", 1s, fill);
            case deed::answer: return t.reply<type>(fill);
            case deed::look: return t.reply<type>([&](type::Builder to) { nest(to, depth_of(t.state())); });
          }
        })
        .on<type>([this](turn<type>&, type::Reader m) { seen.push_back(depth_of(m)); })
        .delivery_limit(1)
        .dead_letters_to("dead", "")
        .idle_after(0ms);
  }
};

struct node_with_dead_letters {
  well made;
  std::vector<std::string> log;
  test_node node{{.log = [this](node_context::severity, const std::string& line) { log.push_back(line); }}};

  node_with_dead_letters() {
    node.declare_exchange("dead", exchange_type::fanout);
    node.declare_queue("dead-letters");
    node.bind("dead-letters", "dead");
    node.add(made.kind());
  }
  void tell(deed what, std::uint64_t lists) {
    (void)node.send<schema_node>("well/1", [&](auto m) { order(m, what, lists); });
    node.advance(5s);
  }
  std::uint64_t depth() {
    return depth_of(node.ask<schema_node, type>("well/1", [](auto m) { order(m, deed::look, 0); }).get());
  }
  bool was_said(std::string_view what) const {
    return std::any_of(log.begin(), log.end(),
                       [&](const std::string& line) { return line.find(what) != std::string::npos; });
  }
};

constexpr std::string_view limit = "nested deeper than 1000 levels";

}  // namespace

TEST_CASE("what a turn writes can be read again, or the turn fails and says how deep it may go",
          "[message_tree]") {
  for (const auto what : {deed::write_state, deed::send, deed::record, deed::remind, deed::set_timer}) {
    INFO("deed " << static_cast<int>(what));
    node_with_dead_letters p;
    p.tell(what, 900);
    CHECK(!p.was_said(limit));
    CHECK(p.node.take("dead-letters") == nullptr);
    p.tell(what, 1001);
    CHECK(p.was_said(limit));
    CHECK(p.node.take("dead-letters") != nullptr);
    const bool changes_state = what == deed::write_state || what == deed::record;
    CHECK(p.depth() == (changes_state ? 900 : 0));
    CHECK(p.made.seen == (changes_state ? std::vector<std::uint64_t>{} : std::vector<std::uint64_t>{900}));
    p.node.crash_and_restart();
    CHECK(p.depth() == (changes_state ? 900 : 0));
  }
}

TEST_CASE("an answer and a question can be read, or are refused", "[message_tree]") {
  node_with_dead_letters p;
  const auto answer = p.node.ask<schema_node, type>("well/1", [](auto m) { order(m, deed::answer, 900); });
  CHECK(depth_of(answer.get()) == 900);
  CHECK_THROWS_AS((p.node.ask<schema_node, type>("well/1", [](auto m) { order(m, deed::answer, 1001); })),
                  test_failure);
  CHECK(p.was_said(limit));
  CHECK_THROWS_AS(p.node.send<type>("well/1", [](auto m) { nest(m, 1001); }), test_failure);
  // From outside of actors, through an exchange, too.
  CHECK_THROWS_AS(p.node.publish<type>("dead", "", [](auto m) { nest(m, 100'000); }), test_failure);
}

TEST_CASE("a handler may ask for a long list as often as it likes", "[message_tree]") {
  constexpr unsigned count = 20'000;
  std::uint64_t sum = 0, of_state = 0;
  test_node node;
  node.add(durable<schema_node>("reader").on<schema_node>([&](turn<schema_node>& t, schema_node::Reader m) {
    for (unsigned n = 0; n < m.getNestedNodes().size(); ++n) sum += m.getNestedNodes()[n].getId();
    t.state().setNestedNodes(m.getNestedNodes());
    const auto state = t.state().asReader();
    for (unsigned n = 0; n < state.getNestedNodes().size(); ++n)
      of_state += state.getNestedNodes()[n].getId();
  }));
  const auto sent = node.send<schema_node>("reader/1", [](schema_node::Builder m) {
    auto nodes = m.initNestedNodes(count);
    for (unsigned n = 0; n < count; ++n) nodes[n].setId(1);
  });
  node.run();
  CHECK(sent.confirmed());
  CHECK(sum == count);
  CHECK(of_state == count);
  const auto stored = node.state<schema_node>("reader/1");
  std::uint64_t read = 0;
  for (unsigned n = 0; n < count; ++n) read += stored.get().getNestedNodes()[n].getId();
  CHECK(read == count);
}

TEST_CASE("a state that an older program nested deeper than it could read opens again", "[message_tree]") {
  const scratch_directory directory;
  const auto store_state = [&](std::uint64_t lists) {
    auto opened = store::open({.directory = directory.path()});
    REQUIRE(opened);
    REQUIRE((*opened)->recover());
    capnp::MallocMessageBuilder builder;
    nest(builder.initRoot<type>(), lists);
    const auto words = capnp::messageToFlatArray(builder);
    const auto bytes = detail::bytes_of(words);
    atomic_writes writes;
    state_write w;
    w.now.path = actor_registry::path_of("well/" + std::to_string(lists));
    w.now.mailbox = {1000 + lists};
    w.now.state = {bytes.begin(), bytes.end()};
    writes.states.push_back(std::move(w));
    const mailbox_write all[] = {{{1000 + lists}, nullptr, &writes}};
    REQUIRE((*opened)->commit({.mailboxes = all}));
  };
  store_state(70);
  store_state(5000);
  well made;
  std::vector<std::string> log;
  test_settings settings;
  settings.directory = directory.path();
  settings.log = [&](node_context::severity, const std::string& line) { log.push_back(line); };
  test_node node{settings};
  node.add(made.kind());
  const auto look = [&](std::string_view who) {
    return depth_of(node.ask<schema_node, type>(who, [](auto m) { order(m, deed::look, 0); }).get());
  };
  CHECK(look("well/70") == 70);
  // One that cannot be copied without the risk of the stack takes no turns, and loses no message.
  CHECK_THROWS_AS(look("well/5000"), test_failure);
  const auto kept = node.broker().context().actors->find("well/5000");
  CHECK(kept->ready.load() + kept->held.load() == 1);
  CHECK(std::any_of(log.begin(), log.end(), [](const std::string& line) {
    return line.find("the state of actor 'well/5000' is nested deeper than 1000 levels") != std::string::npos;
  }));
}

TEST_CASE("text in JSON nests no deeper than it can be read", "[message_tree]") {
  const auto nested = [](std::size_t depth) { return std::string(depth, '[') + std::string(depth, ']'); };
  CHECK(check_json_depth(nested(json_nesting_max)));
  CHECK(!check_json_depth(nested(json_nesting_max + 1)));
  std::string wide = "[";
  for (int n = 0; n < 1000; ++n) wide += R"({"a": "[[[{{\"[["},)";
  CHECK(check_json_depth(wide));
  CHECK(check_json_depth("}}]]{}"));
}

TEST_CASE("the library can read every message that the shallow check accepts", "[durable]") {
  capnp::MallocMessageBuilder builder;
  auto pointers = builder.getRoot<capnp::AnyPointer>().initAsAnyStruct(1, 3).getPointerSection();
  pointers[0].setAs<capnp::Text>("a text of some length");
  pointers[2].setAs<capnp::Text>("1234567");
  auto words = capnp::messageToFlatArray(builder);
  const auto flat = std::as_writable_bytes(std::span{words.begin(), words.size()});
  REQUIRE(is_shallow_struct(flat));
  for (std::size_t size = 0; size < flat.size(); ++size) REQUIRE_FALSE(is_shallow_struct(flat.first(size)));
  for (auto& changed : flat) {
    const auto before = changed;
    for (unsigned value = 0; value < 256; ++value) {
      changed = static_cast<std::byte>(value);
      if (!is_shallow_struct(flat)) continue;
      capnp::FlatArrayMessageReader reader{words};
      for (const auto one : reader.getRoot<capnp::AnyStruct>().getPointerSection())
        REQUIRE_NOTHROW(one.getAs<capnp::Data>());
    }
    changed = before;
  }
}

}  // namespace message_tree_test
