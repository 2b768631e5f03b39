#include "cluster/schema/schema.hpp"

#include "access/replica_count.hpp"
#include "base/json_text.hpp"
#include "cluster/consensus/peer_message.hpp"
#include "cluster/schema/absent_members.hpp"
#include "cluster/schema/other_followers.hpp"
#include "cluster/schema/protocol_level.hpp"
#include "cluster/schema/schema_codec.hpp"
#include "cluster/schema/topology_difference.hpp"
#include "mailbox/queue/kept_letter.hpp"
#include "mailbox/routing/topics.hpp"

#include <catch2/catch_test_macros.hpp>

#include <random>

namespace posthorn::cluster::schema_test {
namespace {

constexpr node_number first{0}, second{1}, third{2};

std::uint64_t store_of(node_number node) { return UINT64_MAX - node.value; }
connection_id client_of(node_number node) { return {connections_of(node).value + 1}; }

std::string argument(const char* name, const char* value) {
  field_table table;
  table.add(name, field_value::of_string(value));
  std::string out;
  encode_table(table, out);
  return out.substr(4);
}

declare_queue a_queue(std::string name, bool durable = true, std::string arguments = {}) {
  return {.name = std::move(name), .durable = durable, .arguments = std::move(arguments)};
}
declare_queue a_quorum_queue(std::string name, int size = 0) {
  field_table table;
  table.add("x-queue-type", field_value::of_string("quorum"));
  if (size != 0) table.add("x-quorum-initial-group-size", field_value::of_int(size));
  std::string arguments;
  encode_table(table, arguments);
  return a_queue(std::move(name), true, arguments.substr(4));
}
declare_queue an_exclusive_queue(std::string name, node_number owner) {
  return {.name = std::move(name), .exclusive = true, .arguments = {}, .by = client_of(owner)};
}
declare_exchange an_exchange(std::string name, bool durable = true, bool delays = false) {
  return {.name = std::move(name),
          .type = delays ? "x-delayed-message" : "fanout",
          .durable = durable,
          .arguments = delays ? argument("x-delayed-type", "fanout") : ""};
}
bind a_binding(std::string source, std::string queue) {
  return {{}, destination_kind::queue, std::move(source), std::move(queue), {}, {}};
}

// Tells all that a topology has without the code under test.
std::set<std::string> contents_of(const topology& where) {
  std::set<std::string> out;
  const auto add = [&](const std::string& name, auto... numbers) {
    out.insert((name + ... + (" " + std::to_string(numbers))));
  };
  where.for_each_queue([&](const queue_ptr& q) {
    add(q->name + q->arguments, q->id.value, q->group.value, q->durable, q->of_actor,
        q->owner.value_or(connection_id{}).value);
  });
  where.for_each_exchange([&](const exchange_state& e) {
    add(e.definition.name + e.definition.arguments, e.definition.id.value, e.definition.group.value,
        e.definition.durable, e.definition.auto_delete);
  });
  where.for_each_binding(
      [&](const binding_definition& b) { add(b.source + ">" + b.destination, b.id.value, b.durable); });
  return out;
}

// A founded schema of three nodes. Every change passes the codec.
struct three_nodes {
  explicit three_nodes(const topology& founder = topology{"/"}) {
    for (const auto node : {first, second, third}) restart(node);
    schema_image image;
    for (const auto& record : records_for(put_vhost{"/", {}, {}, {}}))
      image.records[record.name] = *record.text;
    image.vhosts.emplace("/", shared_vhost{founder});
    apply(image);
  }

  schema_effects apply(const schema_change& change, node_number from = first) {
    return value.apply(++index, decode_change(encode_change(change)).value(), from);
  }
  schema_effects restart(node_number node) { return value.on_started(++index, node, {true, store_of(node)}); }
  schema_effects propose(topology_proposal what, node_number from = first) {
    what.vhost = "/";
    return apply(vhost_change{std::move(what), homes, 2}, from);
  }
  command_outcome ask(const topology_command& command, node_number from = first) {
    return propose({.commands = {command}}, from).outcomes.value().at(0);
  }
  [[nodiscard]] access_registry registry() const {
    access_registry out;
    for (const auto& [name, text] : value.image().records) REQUIRE(out.restore(name, text).has_value());
    return out;
  }
  [[nodiscard]] std::vector<access_record> records_for(const access_command& command) const {
    auto next = registry();
    access_registry::touched touched;
    REQUIRE(next.on(command, touched).has_value());
    std::vector<access_record> out;
    for (const auto& name : touched) out.push_back({name, next.record(name)});
    return out;
  }
  schema_effects administrate(const access_command& command) {
    return apply(access_change{records_for(command), value.image().access_version});
  }
  [[nodiscard]] const topology& where() const { return value.image().vhosts.at("/").where; }
  [[nodiscard]] mailbox_id id_of(std::string_view queue) const {
    const auto* found = where().find_queue(queue);
    return found != nullptr ? (*found)->id : mailbox_id{};
  }
  schema_effects replicate(node_number from = first) { return apply(replication_change{}, from); }
  schema_effects set_policy(const char* pattern, const char* definition) {
    const boost::json::object rule{{"pattern", pattern}, {"definition", json_value(definition).value()}};
    return administrate(
        put_policy{policy_kind::ordinary, "/", policy_of(policy_kind::ordinary, "p", rule).value().value});
  }
  // Its id is 0 if the queue has none.
  [[nodiscard]] group_record group_of(std::string_view queue) const {
    REQUIRE(where().find_queue(queue) != nullptr);
    const auto id = (*where().find_queue(queue))->group;
    if (id == group_id{}) return {};
    return group_record::of_text(value.image().records.at(group_record{id}.name())).value();
  }
  group_record declare(const declare_queue& command, node_number from = first) {
    REQUIRE(ask(command, from).has_changed);
    return group_of(command.name);
  }

  schema value;
  std::uint64_t index = 0;
  std::vector<node_number> homes{first, second, third};
};

schema_effects random_entry(three_nodes& nodes, std::uint64_t seed) {
  std::mt19937_64 chance{seed};
  const auto either = [&] { return chance() % 2 == 0; };
  const node_number from{chance() % 3};
  const auto queue = "q" + std::to_string(chance() % 6), exchange = "e" + std::to_string(chance() % 4);
  const auto ask = [&](const topology_command& command) {
    return nodes.propose({.commands = {command}}, from);
  };
  auto binding = a_binding(exchange, queue);
  auto declared = an_exchange(exchange, either(), either());
  switch (chance() % 19) {
    case 0: return nodes.restart(from);
    case 1:
      return nodes.value.on_removed(
          ++nodes.index, from, either() ? std::optional{node_number{(from.value + 1) % 3}} : std::nullopt);
    case 2: return nodes.propose({.released = {client_of(from)}});
    case 3: return nodes.propose({.removals = {{nodes.id_of(queue), queue}}});
    case 4: return ask(delete_exchange{exchange});
    case 5: return ask(unbind{destination_kind::queue, exchange, queue, {}, {}});
    case 6: return ask(an_exclusive_queue(queue, from));
    case 7: return ask(a_queue(queue, either()));
    case 8: return ask(a_queue(queue, true, argument("x-queue-leader-locator", "balanced")));
    case 9: declared.auto_delete = true; return ask(declared);
    case 10: return ask(declared);
    case 11:
      return ask(bind{{}, destination_kind::exchange, exchange, "e" + std::to_string(chance() % 4), {}, {}});
    case 12:
      binding.actor = std::make_shared<const queue_definition>(actor_placeholder(queue));
      return ask(binding);
    case 13: return ask(a_quorum_queue(queue, either() ? 1 : 3));
    case 14: return nodes.replicate(from);
    case 15: return nodes.set_policy(queue.c_str(), R"({"ha-mode": "all"})");
    default: binding.by = client_of(from); return ask(binding);
  }
}

}  // namespace

TEST_CASE("the same entries give the same schema, whether a node follows, restores or compares", "[schema]") {
  three_nodes steady, restored;
  topology follower{"/"}, sleeper{"/"};
  topology::changes made;
  for (std::uint64_t seed = 1; seed <= 2000; ++seed) {
    CAPTURE(seed);
    if (seed == 1000) {
      for (auto* nodes : {&steady, &restored}) nodes->apply(protocol_change{schema_protocol_max});
    }
    auto effects = random_entry(steady, seed);
    random_entry(restored, seed);
    for (const auto& change : effects.topologies["/"]) follower.follow(change, made);
    const auto truth = contents_of(steady.where());
    REQUIRE(contents_of(follower) == truth);
    if (seed % 13 != 0) continue;
    REQUIRE(encode_schema(restored.value) == encode_schema(steady.value));
    restored.value = decode_schema(encode_schema(restored.value)).value();
    REQUIRE(contents_of(restored.where()) == truth);
    for (const auto& change : difference(sleeper, steady.where())) {
      if (const auto* removed = std::get_if<queue_removed>(&change))
        REQUIRE(steady.id_of(removed->queue->name) != removed->queue->id);
      sleeper.follow(change, made);
    }
    REQUIRE(contents_of(sleeper) == truth);
    REQUIRE(difference(sleeper, steady.where()).empty());
  }
  CHECK(made.size() > 1000);
}

TEST_CASE("the founder keeps its ids, and a second founding changes nothing", "[schema]") {
  topology alone{"/"};
  alone.restore(queue_definition{{7}, "old", true, false, {}, {}, {}});
  three_nodes nodes{alone};
  nodes.apply(schema_image{});
  CHECK(nodes.id_of("old") == mailbox_id{7});
  CHECK_FALSE(schema{}.apply(1, vhost_change{}, first).outcomes.has_value());
}

TEST_CASE("a queue lives where it is declared, unless a locator or the node says otherwise", "[schema]") {
  three_nodes nodes;
  const auto home = [&](const declare_queue& command) {
    REQUIRE(nodes.ask(command, second).has_changed);
    return home_of(nodes.id_of(command.name));
  };
  CHECK(home(a_queue("near")) == second);
  CHECK(home(a_queue("spread", true, argument("x-queue-leader-locator", "balanced"))) == first);
  const boost::json::object rule{{"pattern", "^p"}, {"definition", {{"queue-leader-locator", "balanced"}}}};
  nodes.administrate(
      put_policy{policy_kind::ordinary, "/", policy_of(policy_kind::ordinary, "p", rule).value().value});
  CHECK(home(a_queue("p1")) == third);
  CHECK(home(an_exclusive_queue("p2", second)) == second);
  auto pinned = a_queue("p3");
  pinned.stays_here = true;
  CHECK(home(pinned) == second);
  nodes.homes = {node_number{9}, third};  // the first is no member
  CHECK(home(an_exclusive_queue("far", second)) == third);
}

TEST_CASE("the schema keeps to a virtual host's limit and its type of queues", "[schema]") {
  three_nodes nodes;
  nodes.administrate(put_vhost{"/", {}, {}, "quorum"});
  nodes.administrate(put_vhost_limit{"/", "max-queues", 1});
  REQUIRE(nodes.ask(a_queue("one")).has_changed);
  CHECK((*nodes.where().find_queue("one"))->arguments == argument("x-queue-type", "quorum"));
  CHECK(nodes.ask(a_queue("two"), second).refused);
}

TEST_CASE("records that are built on an older version, or cannot be read, change nothing", "[schema]") {
  three_nodes nodes;
  const access_change late{nodes.records_for(put_user{"late", {}, {}}), nodes.value.image().access_version};
  CHECK(nodes.administrate(put_user{"early", {}, {}}).outcomes->at(0).has_changed);
  const auto before = nodes.value.image().records;
  CHECK_FALSE(nodes.apply(late).outcomes->at(0).has_changed);
  CHECK_FALSE(
      nodes.apply(access_change{{{"uearly", {}}, {"ubad", "["}}, late.built_on + 1}).outcomes.has_value());
  CHECK(nodes.value.image().records == before);
}

TEST_CASE("a virtual host is emptied when its record goes", "[schema]") {
  three_nodes nodes;
  nodes.ask(a_queue("q"));
  CHECK(nodes.administrate(forget_vhost{"/"}).topologies.at("/").size() == 1);
  CHECK(nodes.value.queue_count(first) == 0);
  CHECK(nodes.ask(a_queue("q")).refused == being_deleted("/"));
}

TEST_CASE(
    "before protocol 4, a transient exchange outlives its node only while queues of nodes that still run are "
    "bound",
    "[schema]") {
  three_nodes nodes;
  nodes.ask(a_queue("theirs"), second);
  nodes.propose(
      {.commands = {a_queue("mine"), an_exchange("lonely", false), an_exchange("used", false),
                    a_binding("lonely", "mine"), a_binding("used", "mine"), a_binding("used", "theirs")}});
  nodes.restart(third);
  CHECK(nodes.where().binding_count() == 3);
  nodes.restart(first);
  CHECK(nodes.where().find_exchange("lonely") == nullptr);
  CHECK(nodes.where().binding_count() == 2);
  nodes.restart(second);
  CHECK(nodes.where().find_exchange("used") == nullptr);
  CHECK(nodes.where().queue_count() == 2);
}

TEST_CASE("the schema's protocol is raised only when all members know it", "[schema]") {
  three_nodes nodes;
  roster all;
  all.members.resize(2);
  all.members[0].protocol = schema_protocol_max;
  for (const auto oldest : {member_protocol_min, schema_protocol_max}) {
    all.members[1].protocol = oldest;
    nodes.apply(protocol_to_propose(nodes.value.image(), all).value());
    CHECK(nodes.value.image().protocol == oldest);
    CHECK_FALSE(protocol_to_propose(nodes.value.image(), all));
  }
  nodes.apply(protocol_change{3});
  CHECK(nodes.value.image().protocol == schema_protocol_max);
}

TEST_CASE("a snapshot keeps the protocol, and an older version cannot read it", "[schema]") {
  three_nodes nodes;
  nodes.apply(protocol_change{leasing_protocol});
  const auto restored = decode_schema(encode_schema(nodes.value)).value();
  CHECK(restored.image().protocol == leasing_protocol);
  CHECK(restored.image().records == nodes.value.image().records);
  CHECK(restored.image().members.at(second).serves_since == nodes.index);
  const protocol_change newer{schema_protocol_max + 1};
  CHECK_FALSE(decode_change(encode_change(newer)).has_value());
  nodes.value.apply(++nodes.index, newer, first);
  CHECK_FALSE(decode_schema(encode_schema(nodes.value)).has_value());
}

TEST_CASE("a non-durable exchange lives until all nodes have stopped", "[schema]") {
  three_nodes nodes;
  nodes.ask(a_queue("q"), second);
  nodes.propose({.commands = {an_exchange("early", false), a_binding("early", "q")}});
  nodes.apply(protocol_change{leasing_protocol});
  nodes.ask(an_exchange("late", false));
  const auto serve = [&](node_number node, std::vector<node_number> stopped = {}) {
    nodes.apply(serving_change{std::move(stopped), nodes.index}, node);
  };
  bool survives = true;
  SECTION("the nodes restart in turn") {
    for (const auto node : {first, second, third}) {
      nodes.restart(node);
      serve(node);
    }
  }
  SECTION("its declarer is forgotten") { nodes.value.on_removed(++nodes.index, first, {}); }
  SECTION("two nodes restart while the third is silent") {
    for (const auto node : {first, second}) nodes.restart(node);
    serve(first);
    nodes.restart(third);
    serve(third);
  }
  SECTION("a node that was seen stopped has begun to serve since") {
    nodes.restart(first);
    const serving_change outdated{{second, third}, nodes.index};
    nodes.restart(second);
    serve(second);
    nodes.apply(outdated, first);
  }
  SECTION("all nodes restart") {
    for (const auto node : {first, second, third}) nodes.restart(node);
    serve(second);
    survives = false;
  }
  SECTION("two nodes restart while the third stays stopped") {
    for (const auto node : {first, second}) nodes.restart(node);
    serve(first, {third});
    survives = false;
  }
  CHECK(declared_exchanges(nodes.where()).size() == (survives ? 2U : 0U));
  CHECK(nodes.where().binding_count() == (survives ? 1U : 0U));
}

TEST_CASE("the exclusive and the non-durable queues of an absent node end", "[schema]") {
  three_nodes nodes;
  auto durable_auto_delete = a_queue("stays");
  durable_auto_delete.auto_delete = true;
  nodes.propose(
      {.commands = {durable_auto_delete, a_queue("brief", false), an_exclusive_queue("own", third)}}, third);
  nodes.ask(a_queue("elsewhere", false));
  nodes.homes = {first};
  nodes.ask(an_exclusive_queue("far", third), third);
  const auto ending = transient_queues_of(nodes.value.image(), {third});
  std::set<std::string> names;
  for (const auto& queue : ending.at("/")) names.insert(queue->name);
  CHECK(names == std::set<std::string>{"brief", "far", "own"});
}

TEST_CASE("a removed node's queues go, or begin anew on its successor", "[schema]") {
  three_nodes nodes;
  nodes.propose({.commands = {a_queue("kept"), a_queue("brief", false), an_exchange("later", true, true),
                              a_binding("later", "kept")}},
                third);
  nodes.administrate(claim_kind{"account", third});
  REQUIRE(nodes.registry().home_of_kind("account") == third);
  SECTION("without a successor") {
    nodes.value.on_removed(++nodes.index, third, {});
    CHECK(nodes.where().queue_count() == 0);
    CHECK(home_of(nodes.where().find_exchange("later")->definition.id) == first);
  }
  SECTION("with one") {
    nodes.value.on_removed(++nodes.index, third, node_number{3});
    CHECK(nodes.where().queue_count() == 1);
    CHECK(home_of(nodes.id_of("kept")) == node_number{3});
    CHECK(nodes.where().binding_count() == 1);
  }
  CHECK_FALSE(nodes.registry().home_of_kind("account"));
}

TEST_CASE("replicated queues share a few groups of their home", "[schema]") {
  three_nodes nodes;
  CHECK(nodes.declare(a_quorum_queue("early"), third).id == group_id{});
  nodes.replicate();
  const auto made = nodes.propose({.commands = {a_quorum_queue("q")}}, second);
  CHECK((made.records_come_first && made.records.size() == 1));
  CHECK(nodes.group_of("q").founders == std::vector{store_of(second), store_of(third), store_of(first)});
  std::map<std::uint64_t, int> loads;
  for (int i = 0; i < 9; ++i) ++loads[nodes.declare(a_quorum_queue(std::to_string(i)), second).id.value];
  CHECK(loads == std::map<std::uint64_t, int>{{1, 4}, {2, 5}});
  CHECK(nodes.declare(a_queue("stream", true, argument("x-queue-type", "stream"))).home == first);
  CHECK(nodes.declare(a_queue("classic")).id == group_id{});
  CHECK(nodes.declare(a_quorum_queue("one", 1)).founders.size() == 1);
  CHECK(nodes.declare(a_quorum_queue("two", 2)).size == 3);
  CHECK(nodes.declare(a_quorum_queue("five", 5)).founders.size() == 3);
  CHECK(nodes.declare(a_quorum_queue("many", 1000)).size == on_all_nodes);
}

TEST_CASE("founders are spread over the members that keep queues, and a new queue avoids those that are down",
          "[schema]") {
  three_nodes nodes;
  constexpr node_number fourth{3}, fifth{4}, front{5};
  nodes.restart(fourth);
  nodes.restart(fifth);
  nodes.value.on_started(++nodes.index, front, {false, store_of(front)});
  nodes.replicate();
  nodes.homes = {first, second, third};
  nodes.declare(a_quorum_queue("a"));
  CHECK(nodes.declare(a_quorum_queue("b")).founders == nodes.group_of("a").founders);
  nodes.homes = {first, second, third, fourth, fifth};
  CHECK(nodes.declare(a_quorum_queue("c"), second).founders ==
        std::vector{store_of(second), store_of(fourth), store_of(fifth)});
  nodes.homes = {first, fourth, fifth};
  CHECK(nodes.declare(a_quorum_queue("d")).founders ==
        std::vector{store_of(first), store_of(fourth), store_of(fifth)});
  CHECK(nodes.declare(a_quorum_queue("e")).id == nodes.group_of("d").id);
}

TEST_CASE("ha-mode replicates durable classic queues, and each home has its older ones adopted", "[schema]") {
  three_nodes nodes;
  nodes.replicate();
  nodes.propose({.commands = {a_queue("ha1"), a_queue("ha2"), a_queue("other")}}, second);
  const auto id = nodes.id_of("ha1");
  nodes.set_policy("^ha", R"({"ha-mode": "exactly", "ha-params": 1})");
  CHECK_FALSE(nodes.value.has_to_replicate(second));
  nodes.set_policy("^ha", R"({"ha-mode": "exactly", "ha-params": 2})");
  CHECK(nodes.declare(a_queue("ha3")).size == 3);
  CHECK(nodes.declare(a_queue("ha4", false)).id == group_id{});
  CHECK(nodes.declare(an_exclusive_queue("ha5", first)).id == group_id{});
  CHECK_FALSE(nodes.value.has_to_replicate(first));
  CHECK(nodes.value.has_to_replicate(second));
  CHECK(nodes.replicate(second).topologies.at("/").size() == 2);
  const auto group = nodes.group_of("ha1");
  CHECK((group.adopts && group.founders == std::vector{store_of(second)}));
  CHECK(nodes.id_of("ha1") == id);
  CHECK(nodes.value.queue_count(second) == 3);
  nodes.administrate(remove_policy{policy_kind::ordinary, "/", "p"});
  CHECK(nodes.replicate(second).records.empty());
  CHECK(nodes.group_of("ha2").id == group.id);
}

TEST_CASE("a durable classic queue is replicated without a policy, once all members are upgraded",
          "[schema]") {
  three_nodes nodes;
  nodes.replicate();
  nodes.apply(protocol_change{classic_replication_protocol - 1});
  CHECK(nodes.declare(a_queue("old")).id == group_id{});
  CHECK(nodes.value.convertible_queues(first).empty());
  nodes.apply(protocol_change{classic_replication_protocol});
  CHECK(nodes.declare(a_queue("new")).founders.size() == 3);
  CHECK(nodes.declare(a_queue("transient", false)).id == group_id{});
  CHECK(nodes
            .declare(
                {.name = "own", .durable = true, .exclusive = true, .arguments = {}, .by = client_of(first)})
            .id == group_id{});
  CHECK(nodes.declare({.name = "passing", .durable = true, .auto_delete = true, .arguments = {}}).id ==
        group_id{});
  CHECK(nodes.value.convertible_queues(first).at("/").size() == 1);
  nodes.set_policy("", R"({"ha-mode": "exactly", "ha-params": 1})");
  CHECK(nodes.declare(a_queue("single")).id == group_id{});
  CHECK(nodes.value.convertible_queues(first).empty());
  auto kept = a_queue(std::string{kept_queue});
  kept.server_named = true;
  CHECK(nodes.declare(kept).founders.size() == 3);
}

TEST_CASE("a classic queue gets a group only where a copy can exist", "[schema]") {
  three_nodes nodes;
  nodes.replicate();
  nodes.apply(protocol_change{classic_replication_protocol});
  nodes.value.on_removed(++nodes.index, third, {});
  vhost_change declaration{{.vhost = "/", .commands = {a_queue("q")}}};
  bool is_replicated = true;
  SECTION("two nodes") { is_replicated = false; }
  SECTION("a third is awaited") { declaration.expects_copies = true; }
  SECTION("there is a standby") {
    nodes.value.on_started(++nodes.index, third, {false, store_of(third), true});
  }
  nodes.apply(declaration);
  CHECK((nodes.group_of("q").id != group_id{}) == is_replicated);
}

TEST_CASE("a new queue avoids a group that began on one node, once a group can begin on three", "[schema]") {
  three_nodes nodes;
  nodes.replicate();
  nodes.apply(protocol_change{classic_replication_protocol});
  nodes.value.on_removed(++nodes.index, third, {});
  nodes.homes = {first, second};
  for (const auto* name : {"a", "b", "c"}) CHECK(nodes.declare(a_quorum_queue(name)).founders.size() == 1);
  CHECK(nodes.group_of("c").id == nodes.group_of("a").id);
  constexpr node_number fourth{3};
  nodes.restart(fourth);
  nodes.homes = {first, second, fourth};
  for (const auto* name : {"d", "e", "f"}) CHECK(nodes.declare(a_quorum_queue(name)).founders.size() == 3);
  CHECK(nodes.group_of("f").id == nodes.group_of("d").id);
}

TEST_CASE("a conversion takes only the named queues of its node that should have more replicas", "[schema]") {
  three_nodes nodes;
  nodes.replicate();
  nodes.propose({.commands = {a_queue("a"), a_queue("b"), a_queue("c"), a_queue("busy"), a_queue("single")}});
  nodes.declare(a_queue("foreign"), second);
  nodes.set_policy("single", R"({"ha-mode": "exactly", "ha-params": 1})");
  conversion_change asked{.group_count = 2};
  for (const auto* name : {"a", "b", "c", "single", "foreign"}) asked.queues.push_back(nodes.id_of(name));
  CHECK(nodes.apply(asked).records.empty());
  nodes.apply(protocol_change{classic_replication_protocol});
  CHECK_FALSE(nodes.value.has_to_replicate(first));
  CHECK(nodes.apply(asked).records.size() == 2);
  const auto group = nodes.group_of("a");
  CHECK((group.adopts && group.size == 3 && group.founders == std::vector{store_of(first)}));
  CHECK(nodes.group_of("c").id == group.id);
  CHECK(nodes.value.queue_count(nodes.group_of("b").id) == 1);
  for (const auto* name : {"busy", "single", "foreign"}) CHECK(nodes.group_of(name).id == group_id{});
  CHECK(nodes.apply(asked).records.empty());
}

// The third node survives, and has recovered the queue "orders", which shares its group with "waits".
struct recovered_orders : three_nodes {
  using step = recovery_change::step;

  recovered_orders() {
    replicate();
    for (const auto* name : {"orders", "apart", "waits"}) old_group = declare(a_quorum_queue(name)).id;
    REQUIRE(group_of("orders").id == old_group);
    propose({.commands = {an_exchange("shop"), a_binding("shop", "orders")}});
    old_id = id_of("orders");
    first_effects = apply(recovery_change{step::replace, old_group, {{old_id, "/", "orders"}}}, third);
  }

  bool take(step what, node_number from, recovery_change::mailbox told = {}) {
    told.id = old_id;
    return apply(recovery_change{what, old_group, {std::move(told)}}, from)
        .outcomes.value()
        .at(0)
        .has_changed;
  }
  [[nodiscard]] open_recovery open() const { return group_of("waits").recoveries.at(old_id); }
  [[nodiscard]] bool keeps_old_mailbox() const { return value.deleted_among({old_id}).empty(); }

  group_id old_group{};
  mailbox_id old_id{};
  schema_effects first_effects;
};

TEST_CASE("a recovered queue has a new group of its survivor, and the others of its group stay", "[schema]") {
  recovered_orders nodes;
  const auto made = nodes.group_of("orders");
  CHECK((made.adopts && made.size == 3 && made.founders == std::vector{store_of(third)}));
  CHECK((made.filled_from == nodes.old_group && made.fills.at(nodes.old_id).id == nodes.id_of("orders")));
  CHECK(nodes.first_effects.records_come_first);
  CHECK(nodes.where().binding_count() == 1);
  CHECK(nodes.group_of("waits").id == nodes.old_group);
  CHECK(latest_mailbox(nodes.registry(), nodes.old_id) == nodes.id_of("orders"));
  CHECK(is_replaced(nodes.registry(), nodes.old_id));
  CHECK_FALSE(is_replaced(nodes.registry(), nodes.id_of("waits")));
  // A second survivor comes too late, and a new queue never gets the filled group.
  CHECK_FALSE(nodes.take(recovery_change::step::replace, second, {{}, "/", "orders"}));
  CHECK(nodes.declare(a_quorum_queue("new"), third).id != made.id);
  CHECK(encode_schema(decode_schema(encode_schema(nodes.value)).value()) == encode_schema(nodes.value));
}

TEST_CASE("one node at a time keeps what a recovered queue lacks, until all have reported", "[schema]") {
  using step = recovery_change::step;
  recovered_orders nodes;
  CHECK_FALSE(nodes.take(step::keep, first, {.awaited_count = 3}));
  CHECK(nodes.take(step::report, third, {.taken = sequence_set{{{1}, {10}}}, .taken_index = 7}));
  CHECK((nodes.open().taken.last() == sequence{10} && nodes.open().taken_index == 7));
  CHECK_FALSE(nodes.take(step::keep, third, {.awaited_count = 2}));
  CHECK(nodes.take(step::keep, first, {.awaited_count = 2}));
  CHECK(nodes.group_of("orders.recovered").founders == std::vector{store_of(first)});
  CHECK(latest_mailbox(nodes.registry(), nodes.old_id) == nodes.id_of("orders"));
  CHECK_FALSE(nodes.take(step::keep, second, {.awaited_count = 2}));
  CHECK(nodes.take(step::report, first, {.taken = sequence_set{{{11}, {20}}}}));
  CHECK_FALSE(nodes.take(step::keep, second, {.awaited_count = 2}));
  CHECK(nodes.take(step::keep, second, {.awaited_count = 1}));
  CHECK(nodes.id_of("orders.recovered.2") != mailbox_id{});
  CHECK(nodes.keeps_old_mailbox());
  CHECK(nodes.take(step::report, second));
  CHECK_FALSE(nodes.keeps_old_mailbox());
  CHECK(is_replaced(nodes.registry(), nodes.old_id));
}

TEST_CASE("a recovery does not wait for forgotten nodes, and a group ends only without queues", "[schema]") {
  using step = recovery_change::step;
  recovered_orders nodes;
  nodes.value.on_removed(++nodes.index, first, std::nullopt);
  nodes.value.on_removed(++nodes.index, second, std::nullopt);
  CHECK(nodes.open().awaited == std::set{third});
  CHECK_FALSE(nodes.take(step::end_group, third));
  nodes.propose({.removals = {{nodes.id_of("waits"), "waits"}}}, third);
  CHECK_FALSE(nodes.take(step::end_group, third));
  CHECK(nodes.take(step::report, third));
  CHECK(nodes.take(step::end_group, third));
  CHECK_FALSE(nodes.value.image().records.contains(group_record{nodes.old_group}.name()));
}

TEST_CASE("the record of a recovery keeps a name of any octets", "[schema]") {
  group_record group{{1}, first, 3, {store_of(first)}};
  group.recoveries[{9}].name = std::string{"\xff\0q", 3};
  CHECK(group_record::of_text(group.text()).value().recoveries.at({9}).name == group.recoveries.at({9}).name);
  CHECK(keeping_name(std::string(255, 'q'), 2) == std::string(243, 'q') + ".recovered.2");
  CHECK(keeping_name(std::string(244, 'q') + "\xC3\xA9", 1) == std::string(244, 'q') + ".recovered");
}

TEST_CASE("the kinds of one node share a group that holds no queues", "[schema]") {
  three_nodes nodes;
  bool adopts = false;
  SECTION("new ones") { nodes.replicate(); }
  SECTION("older ones") { adopts = true; }
  nodes.administrate(claim_kind{"account", first});
  nodes.replicate(second);
  nodes.administrate(claim_kind{"bank", first});
  CHECK(nodes.value.has_to_replicate(first) == adopts);
  nodes.replicate();
  nodes.administrate(claim_kind{"clerk", first});
  const auto group = nodes.registry().groups().at(0);
  CHECK(group->adopts == adopts);
  CHECK(nodes.registry().kinds_of(group->id) == std::vector<std::string>{"account", "bank", "clerk"});
  CHECK(nodes.declare(a_quorum_queue("q", 1000)).id != group->id);
  nodes.value.on_removed(++nodes.index, first, {});
  CHECK(nodes.registry().group_of_kind("bank") == group->id);
  CHECK(nodes.registry().home_of_kind("bank") == first);
}

TEST_CASE("one entry creates all shards of a service, and later kinds join them", "[schema][shards]") {
  three_nodes nodes;
  nodes.apply(protocol_change{sharding_protocol});
  nodes.replicate();
  const shard_key by_dot{shard_key::part::before_separator, '.'};
  const claim_kinds claim{{{"booking", shard_rule{"tickets", 6, 3, by_dot}},
                           {"show", shard_rule{"tickets", 6}},
                           {"plain", shard_rule{}}},
                          first};
  nodes.apply(access_change{nodes.records_for(claim), nodes.value.image().access_version, nodes.homes});
  nodes.administrate(claim_kinds{{{"refund", shard_rule{"tickets", 50}}}, first});
  auto access = nodes.registry();
  REQUIRE(access.groups().size() == 7);
  CHECK(access.kinds_of(access.group_of_actor("plain/1")) == std::vector<std::string>{"plain"});
  CHECK(access.shard_rule_of("refund").count == 6);
  std::set<group_id> used;
  for (int n = 0; n < 100; ++n) {
    const auto id = std::to_string(n);
    const auto shard = *used.insert(access.group_of_actor("show/" + id)).first;
    REQUIRE(access.group_of_actor("booking/" + id + ".12") == shard);
    REQUIRE(access.group_of_actor("refund/" + id) == shard);
  }
  std::multiset<node_number> leaders;
  for (const auto shard : used) leaders.insert(access.find_group(shard)->home);
  CHECK(leaders == std::multiset{first, first, second, second, third, third});

  access_registry::touched touched;
  CHECK_FALSE(
      access.on(claim_kinds{{{"agent", shard_rule{}}, {"booking", shard_rule{"tickets", 6}}}, first}, touched)
          .has_value());
  CHECK_FALSE(access.home_of_kind("agent"));
}

TEST_CASE("stored actors are adopted by shards only if all members support them", "[schema][shards]") {
  three_nodes nodes;
  std::size_t count = 1;
  SECTION("an older member") { nodes.apply(protocol_change{leasing_protocol}); }
  SECTION("none") {
    nodes.apply(protocol_change{sharding_protocol});
    count = 4;
  }
  nodes.administrate(claim_kinds{{{"show", shard_rule{"tickets", 4}}}});
  nodes.administrate(claim_kind{"show", first});
  nodes.replicate();
  const auto groups = nodes.registry().groups();
  CHECK(groups.size() == count);
  for (const auto& group : groups) CHECK((group->adopts && group->founders == std::vector{store_of(first)}));
}

TEST_CASE("a replicated queue outlives its home, unless its group can only have lived there", "[schema]") {
  three_nodes nodes;
  nodes.replicate();
  nodes.value.on_removed(++nodes.index, third, {});
  CHECK(nodes.declare(a_quorum_queue("q")).founders.size() == 1);
  nodes.declare(a_quorum_queue("single", 1));
  const auto id = nodes.id_of("q"), single = nodes.id_of("single");
  SECTION("there were only two nodes") {
    nodes.value.on_removed(++nodes.index, first, {});
    CHECK(nodes.where().queue_count() == 0);
    CHECK(nodes.registry().groups().empty());
  }
  SECTION("the home has moved its replicas before it left") {
    nodes.apply(departure_change{});
    nodes.value.on_removed(++nodes.index, first, {});
    CHECK(nodes.id_of("single") == single);
  }
  SECTION("a third one has come") {
    nodes.restart({3});
    nodes.restart({4});
    nodes.value.on_removed(++nodes.index, first, node_number{4});
    CHECK(nodes.id_of("q") == id);
    CHECK(nodes.value.deleted_among({id, single, {id.value + 100}}) == std::vector{single});
    nodes.replicate({4});
    CHECK(nodes.group_of("single").home == node_number{4});
  }
}

TEST_CASE("an exchange that keeps state gets a group once all members know that", "[schema]") {
  three_nodes nodes;
  nodes.replicate();
  const auto exchange = [&](const char* name) { return nodes.where().find_exchange(name)->definition; };
  nodes.ask(an_exchange("early", true, true));
  CHECK_FALSE(nodes.value.has_to_replicate(first));
  nodes.replicate();
  CHECK(exchange("early").group == group_id{});

  nodes.apply(protocol_change{exchange_replication_protocol});
  nodes.propose({.commands = {an_exchange("late", false, true), an_exchange("plain")}});
  CHECK(exchange("late").group != group_id{});
  CHECK(exchange("plain").group == group_id{});
  CHECK(nodes.value.has_to_replicate(first));
  CHECK_FALSE(nodes.value.has_to_replicate(second));
  const auto id = exchange("early").id, late_id = exchange("late").id;
  nodes.replicate();
  const auto group = exchange("early").group;
  CHECK(group != group_id{});
  CHECK(nodes.value.queue_count(group) == 1);

  nodes.restart(first);
  nodes.value.on_removed(++nodes.index, first, {});
  CHECK(exchange("early").id == id);
  CHECK(exchange("late").id == late_id);
  nodes.ask(delete_exchange{"early"}, second);
  CHECK(nodes.value.queue_count(group) == 0);
}

TEST_CASE("the former ids of a renewed queue lead to it until it is deleted", "[schema]") {
  three_nodes nodes;
  nodes.ask(a_queue("q"));
  const auto oldest = nodes.id_of("q");
  nodes.value.on_removed(++nodes.index, first, second);
  const auto older = nodes.id_of("q");
  nodes.value.on_removed(++nodes.index, second, third);
  const auto id = nodes.id_of("q");
  nodes.value = decode_schema(encode_schema(nodes.value)).value();
  CHECK(nodes.value.successors() == std::map<mailbox_id, mailbox_id>{{oldest, id}, {older, id}});
  nodes.propose({.removals = {{id, "q"}}}, third);
  CHECK(nodes.value.image().former_ids.empty());
}

TEST_CASE("an outbox finds its queue after any number of replacements", "[schema]") {
  for (const bool is_upgraded : {false, true}) {
    three_nodes nodes;
    nodes.ask(a_queue("q"));
    if (is_upgraded) nodes.apply(protocol_change{schema_protocol_max});
    const auto oldest = nodes.id_of("q");
    for (std::uint64_t next = 4; next < 24; ++next) {
      nodes.restart({next});
      nodes.value.on_removed(++nodes.index, home_of(nodes.id_of("q")), node_number{next});
    }
    // The log of the previous release replays as it ran.
    CHECK(nodes.value.successors().size() == (is_upgraded ? 20 : 16));
    CHECK(nodes.value.successors().contains(oldest) == is_upgraded);
  }
}

namespace {

declare_exchange with_topic_id(declare_exchange command, std::uint8_t id = 1) {
  command.topic_id = kafka::topic_id_text({std::byte{id}});
  return command;
}

}  // namespace

TEST_CASE("before protocol 9 a topic is rejected exactly like an unknown exchange type", "[schema]") {
  three_nodes newer, older;
  auto command = with_topic_id(kafka::create_topic("t"));
  CHECK(newer.ask(command).refused.has_value());
  command.type = "x-unknown";
  older.ask(command);
  CHECK(encode_schema(newer.value) == encode_schema(older.value));
}

TEST_CASE("if-unused spares a topic, except in the entries of older members", "[schema]") {
  for (const auto protocol : {topic_protocol, schema_protocol_max}) {
    three_nodes nodes;
    nodes.apply(protocol_change{protocol});
    REQUIRE(nodes.ask(with_topic_id(kafka::create_topic("t"))).has_changed);
    const bool is_spared = protocol == schema_protocol_max;
    CHECK(nodes.ask(delete_exchange{"t", true}).refused.has_value() == is_spared);
    CHECK((kafka::find_topic(nodes.where(), "t") != nullptr) == is_spared);
  }
}

TEST_CASE("partitions are dealt over the nodes and share no group with queues", "[schema]") {
  three_nodes nodes;
  nodes.replicate();
  nodes.apply(protocol_change{topic_protocol});
  std::set<group_id> groups{nodes.declare(a_quorum_queue("before")).id};
  REQUIRE(nodes.ask(with_topic_id(kafka::create_topic("t", 4))).has_changed);
  nodes.value = decode_schema(encode_schema(nodes.value)).value();
  REQUIRE(nodes.ask(kafka::grow_topic(*kafka::find_topic(nodes.where(), "t"), 6)).has_changed);
  for (std::int32_t index = 0; index < 6; ++index) {
    const auto group = nodes.group_of(kafka::partition_name("t", index));
    CHECK(group.home.value == static_cast<std::uint64_t>(index % 3));
    groups.insert(group.id);
  }
  groups.insert(nodes.declare(a_quorum_queue("after"), second).id);
  CHECK(groups.size() == 8);
}

TEST_CASE("a node that compares keeps a changed topic and replaces a recreated one", "[schema]") {
  three_nodes nodes;
  nodes.apply(protocol_change{topic_protocol});
  nodes.ask(with_topic_id(kafka::create_topic("t")));
  auto feed = a_binding("t", "account/");
  feed.actor = std::make_shared<const queue_definition>(actor_placeholder("account/"));
  REQUIRE(nodes.ask(feed).has_changed);
  auto follower = nodes.where();
  const auto catch_up = [&] {
    topology::changes made;
    const auto restored = decode_schema(encode_schema(nodes.value)).value();
    for (const auto& one : difference(follower, restored.image().vhosts.at("/").where))
      follower.follow(one, made);
    CHECK(contents_of(follower) == contents_of(nodes.where()));
    return made.size();
  };
  nodes.ask(kafka::grow_topic(*kafka::find_topic(follower, "t"), 2));
  CHECK(catch_up() == 2);
  CHECK(follower.find_queue("account/") == nullptr);
  nodes.ask(delete_exchange{"t"});
  nodes.ask(with_topic_id(kafka::create_topic("t", 2), 2));
  CHECK(catch_up() == 7);
  nodes.ask(with_topic_id(kafka::create_groups_topic(), 3));
  CHECK(catch_up() == 9);
}

TEST_CASE("a topic keeps all its partitions when their only node is removed", "[schema]") {
  three_nodes nodes;
  nodes.replicate();
  nodes.apply(protocol_change{topic_protocol});
  nodes.ask(with_topic_id(kafka::create_topic("t", 3, 1)));
  nodes.propose({.removals = {{nodes.id_of("t-0"), "t-0"}}});
  nodes.value.on_removed(++nodes.index, third, {});
  CHECK(nodes.where().queue_count() == 3);
  nodes.replicate();
  CHECK(nodes.group_of("t-2").has_partitions);
  CHECK(nodes.group_of("t-2").home == first);
}

TEST_CASE("a snapshot of the schema that is cut short is refused", "[schema]") {
  const auto bytes = encode_schema(three_nodes{}.value);
  for (std::size_t size = 0; size < bytes.size(); size += 12)
    CHECK_FALSE(decode_schema(bytes.substr(0, size)).has_value());
}

TEST_CASE("a node that lags is waited for once, and again when it has caught up", "[schema]") {
  other_followers others;
  others.on_up(second);
  CHECK_FALSE(others.end_wait(5, {}));
  CHECK(others.end_wait(5, other_followers::wait_max));
  CHECK(others.end_wait(6, {}));
  others.on_followed(second, 6);
  CHECK(others.end_wait(6, {}));
  CHECK_FALSE(others.end_wait(7, {}));
  others.on_down(second);
  CHECK(others.end_wait(7, {}));
}

}  // namespace posthorn::cluster::schema_test
