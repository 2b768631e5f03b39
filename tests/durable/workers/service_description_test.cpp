#include "durable/workers/worker_side/service_description.hpp"

#include "access/access_registry.hpp"
#include "access/service_schemas.hpp"
#include "base/json_parse.hpp"
#include "durable/encoding/direct_json.hpp"
#include "durable/encoding/schema_fields.hpp"
#include "durable/kinds/served_kind.hpp"
#include "durable/turns/json_bodies.hpp"
#include "durable/workers/node_side/stored_kinds.hpp"
#include "durable/workers/worker_side/schema_description.hpp"
#include "durable/workflows/run_turn.hpp"
#include "posthorn/events.hpp"
#include "posthorn/service.hpp"
#include "posthorn/testing.hpp"
#include "posthorn/workflow_kind.hpp"
#include "tests/broker/lab.hpp"
#include "tests/simulated_worker/simulated_worker.hpp"

#include <capnp/compat/json.h>
#include <capnp/dynamic.h>
#include <capnp/schema.capnp.h>
#include <catch2/generators/catch_generators.hpp>
#include <catch2/matchers/catch_matchers_string.hpp>

namespace service_description_test {

using namespace std::chrono_literals;
using bank::Account, bank::Ask, bank::Balance, bank::Deposit, bank::Folder;
using Catch::Matchers::ContainsSubstring;
using posthorn::actor_kind, posthorn::service, posthorn::service_manifest, posthorn::service_schemas;

constexpr auto does_nothing = [](auto&&...) {};

template <class T>
std::string reason_of(const posthorn::result<T>& outcome) {
  return outcome ? "" : outcome.error().text;
}

posthorn::result<service_manifest> manifest_of(const service& all) {
  return posthorn::workers::describe_service(all.kinds().value(), "1");
}

std::string store(posthorn::access_registry& catalog, const posthorn::result<service_manifest>& release) {
  if (!release) FAIL(release.error().text);
  posthorn::access_registry::touched unused;
  return reason_of(catalog.on(
      posthorn::put_release{.manifest = std::make_shared<const service_manifest>(*release)}, unused));
}

std::vector<std::byte> flat(capnp::StructSchema schema, std::string_view json) {
  return posthorn::flat_body(schema, std::as_bytes(std::span{json}), posthorn::body_format::json);
}

// After a deposit of 100, a reminder adds 1000.
posthorn::durable<Account> accounts() {
  const auto add = [](lab::turn& turn, Deposit::Reader deposit) {
    turn.record<Deposit>([&](auto event) { event.setAmount(deposit.getAmount()); });
    if (deposit.getAmount() != 100) return;
    turn.remind<Deposit>("reminder", 1h, [](auto later) { later.setAmount(1000); });
  };
  return posthorn::durable<Account>("account")
      .on<Deposit>(add)
      .on_event<Deposit>(
          [](auto state, auto event) { state.setBalance(state.getBalance() + event.getAmount()); })
      .query<Ask, Balance>([](auto seen, auto, auto out) { out.setAmount(seen.state().getBalance()); });
}

posthorn::flow<Balance> pay(posthorn::workflow& w, Deposit::Reader) {
  co_await w.sleep(1min);
  const auto paid = co_await w.call<Deposit, Balance>("card");
  co_return paid;
}

posthorn::activity<Deposit, Balance> cards() {
  return {"card", [](auto&, auto, auto out) { out.setAmount(7); }};
}

template <class Struct>
void check_like_codec(const char* json, bool is_direct = true) {
  CAPTURE(json);
  const capnp::StructSchema schema = capnp::Schema::from<Struct>();
  const capnp::JsonCodec codec;
  capnp::MallocMessageBuilder ours, theirs;
  auto root = theirs.initRoot<capnp::DynamicStruct>(schema);
  codec.decode(kj::StringPtr{json}.asArray(), root);
  const std::string expected = codec.encode(root.asReader(), capnp::Type{schema}).cStr();
  CHECK(posthorn::decode_json_directly(schema, json, false, ours) == is_direct);
  CHECK(posthorn::json_body_of(schema, flat(schema, json)) == expected);
}

TEST_CASE("the direct conversion of JSON has the results of the codec", "[manifest]") {
  check_like_codec<Folder>(R"({"title":"é\n","size":"-9","isOpen":false,"colour":"red","rows":[[2,3],[]]})");
  check_like_codec<Folder>(
      R"({"owner":{"share":0.1},"parent":{"nobody":null},"first":{"content":{"amount":4}}})");
  check_like_codec<Folder>(R"({"size":9007199254740994})", false);
  check_like_codec<Folder>(R"({"owner":{"share":-0}})", false);
  check_like_codec<Folder>(R"({"title":"a","token":[1]})", false);
  check_like_codec<capnp::schema::Node::SourceInfo>(
      R"({"id":7,"docComment":"é,","members":[{},{"docComment":"\"/\\\t"}]})");
  check_like_codec<capnp::schema::Enumerant>(R"({"codeOrder":65535,"annotations":[]})");
  for (const auto* const wrong :
       {R"({"rows":[[256]]})", R"({"rows":[[-1]]})", R"({"colour":"green"})", R"({"x":1})", "[]"})
    CHECK_THROWS_WITH(flat(capnp::Schema::from<Folder>(), wrong), ContainsSubstring("not valid JSON"));
}

TEST_CASE("the last value of a repeated JSON key counts in a body of any size", "[manifest]") {
  const auto schema = capnp::Schema::from<Folder>();
  const std::string padding(GENERATE(0U, 20'000U), ' ');
  const std::pair<const char*, const char*> cases[] = {
      {R"({"isOpen":-4,"isOpen":false})", R"({"isOpen":false})"},
      {R"({"title":null,"size":1,"title":"a","title":"b","isOpen":false})",
       R"({"title":"b","size":1,"isOpen":false})"},
      {R"({"parent":{"size":2},"parent":{"rows":[[256]],"rows":[[3]]}})", R"({"parent":{"rows":[[3]]}})"},
      {R"({"size":"x","first":{"content":{"amount":5}},"size":9007199254740993})",
       R"({"first":{"content":{"amount":5}},"size":"9007199254740993"})"},
      {R"({"nobody":null,"owner":{},"nobody":null})", R"({"owner":{}})"}};
  for (const auto& [repeated, plain] : cases) {
    CAPTURE(repeated, padding.size());
    CHECK(posthorn::json_body_of(schema, flat(schema, repeated + padding)) ==
          posthorn::json_body_of(schema, flat(schema, plain)));
  }
  CHECK_THROWS_WITH(flat(schema, R"({"isOpen":false,"isOpen":-4})" + padding),
                    ContainsSubstring("not valid JSON"));
  const auto with_list = capnp::Schema::from<capnp::schema::Node::SourceInfo>();
  CHECK(posthorn::json_body_of(
            with_list, flat(with_list, R"({"members":[{"docComment":1,"docComment":"a"}]})" + padding)) ==
        R"({"id":"0","members":[{"docComment":"a"}]})");
}

TEST_CASE("a loaded schema reads and writes the same bytes as the compiled one", "[manifest]") {
  const auto compiled = capnp::Schema::from<Folder>();
  const auto all = service_schemas::load(posthorn::workers::describe_schemas({&compiled, 1}).value());
  if (!all) FAIL(all.error().text);
  const auto loaded = (*all)->structs().at(capnp::typeId<Folder>());
  CHECK(posthorn::describe_fields(loaded) == posthorn::describe_fields(compiled));
  for (const auto* const json :
       {"{}", R"({"title":"a","size":"9","isOpen":false,"colour":"red","token":[1,255]})",
        R"({"owner":{"name":"b","share":2},"parent":{"nobody":null},"rows":[[2,3]]})",
        R"({"label":{"content":"c"},"first":{"content":{"amount":"4"}}})"}) {
    const auto bytes = flat(compiled, json);
    CHECK((flat(loaded, json) == bytes));
    CHECK(posthorn::json_body_of(loaded, bytes) == posthorn::json_body_of(compiled, bytes));
  }
  capnp::MallocMessageBuilder empty;
  const auto defaults = empty.initRoot<capnp::DynamicStruct>(loaded).asReader();
  CHECK(std::string{kj::str(defaults.get("title"), defaults.get("rows"), defaults.get("first")).cStr()} ==
        R"("new"[[1], []](content = (amount = 3)))");
}

TEST_CASE("states of a struct that contains itself can be compared", "[manifest]") {
  const auto schema = capnp::Schema::from<Folder>();
  const auto same = posthorn::durable<Folder>("folder").kind()->journal.same_state;
  CHECK(same(flat(schema, "{}"), flat(schema, R"({"parent":{"parent":{}},"rows":[[1],[]]})")));
  CHECK_FALSE(same(flat(schema, "{}"), flat(schema, R"({"parent":{"parent":{"size":"1"}}})")));
}

TEST_CASE("a schema that is unsafe to use is refused", "[manifest]") {
  const std::pair<const char*, const char*> cases[] = {
      {R"({"name":"a","type":"Int64","offset":1})", "out-of-bounds"},
      {R"({"name":"a","type":"Text","offset":1})", "out-of-bounds"},
      {R"({"name":"g","fields":[{"name":"a","type":"Bool","offset":64}]})", "out-of-bounds"},
      {R"({"name":"a","type":"Int64","offset":4294967295})", "whole number"},
      {R"({"name":"g","unionOffset":4,"fields":[{"name":"a","type":"Void","union":true},{"name":"b","type":"Void","union":true}]})",
       "out-of-bounds"},
      {R"({"name":"a","type":"Text"},{"name":"g","fields":[{"name":"b","type":"Data"}]})", "another field"},
      {R"({"name":"a","type":"Void"},{"name":"a","type":"Void"})", "duplicate"},
      {R"({"name":"a\"","type":"Void"})", "identifier"},
      {R"({"name":"a","type":"0x8000000000000002"})", "one of the schemas"},
      {R"({"name":"a","type":"Text","lists":9})", "whole number"},
      {R"({"name":"a","type":"Text","default":"AAAAAAEAAAAAAAAAAAAAAA=="})", "did not match"},
      {R"({"name":"a","type":"Text","default":"AAAAAAEAAAAAAAAAAgABAA=="})", "out-of-bounds"}};
  for (const auto& [fields, reason] : cases) {
    const auto text =
        std::string{R"({"0x8000000000000001":{"name":"S","dataWords":1,"pointers":1,"fields":[)"} + fields +
        "]}}";
    CHECK_THAT(reason_of(service_schemas::load(posthorn::parse_json(text).value)), ContainsSubstring(reason));
  }
}

TEST_CASE("a wide struct cannot make a conversion exhaust the memory", "[manifest]") {
  std::string fields = R"({"name":"all","type":"0x8000000000000001","lists":1})";
  for (int at = 0; at < 500; ++at)
    fields += R"(,{"type":"Void","name":")" + std::string(190, 'a') + std::to_string(at) + "\"}";
  const auto text =
      R"({"0x8000000000000001":{"name":"S","dataWords":512,"pointers":1,"fields":[)" + fields + "]}}";
  const auto all = service_schemas::load(posthorn::parse_json(text).value).value();
  const auto wide = all->structs().begin()->second;
  const auto list_of = [wide](int count) {
    std::string json = R"({"all":[{})";
    while (--count != 0) json += ",{}";
    return flat(wide, json + "]}");
  };
  CHECK_THROWS_WITH(list_of(70'000), ContainsSubstring("too much memory"));
  const auto bytes = list_of(3000);
  CHECK_THROWS_WITH(posthorn::json_body_of(wide, bytes), ContainsSubstring("too much memory in JSON"));
}

template <class Map>
std::vector<std::string> keys_of(const Map& all) {
  std::vector<std::string> out;
  for (const auto& one : all) out.push_back(one.first);
  return out;
}

void check_same_kind(const actor_kind& stored, const actor_kind& own) {
  INFO(own.name);
  const auto types = [](const actor_kind& k) {
    return std::tuple{keys_of(k.handlers), keys_of(k.forms), keys_of(k.message_printers),
                      k.aliases,           k.type_names,     k.queries,
                      k.signals,           k.updates,        k.workflow_input};
  };
  const auto states = [](const actor_kind& k) {
    return std::tuple{k.state_type,
                      k.former_state_types,
                      k.schema_version,
                      keys_of(k.indexes),
                      keys_of(k.journal.appliers),
                      k.journal.snapshot_every,
                      k.journal.keep_events,
                      k.changes.name,
                      k.changes.type,
                      k.changes.format,
                      k.print_state({})};
  };
  const auto rules = [](const actor_kind& k) {
    return std::tuple{k.mailbox(),    k.supervision.back_off,   k.shards,       k.stash_max,    k.idle_after,
                      k.forget_after, k.drops_handled_failures, k.worker_queue, k.key_retention};
  };
  const auto calls = [](const posthorn::activity_work& a) {
    return std::tuple{a.threads,          a.timeout,        a.heartbeat_timeout, a.time_limit,
                      a.reports_failures, a.worker_retries, a.worker_back_off};
  };
  CHECK((types(stored) == types(own)));
  CHECK((states(stored) == states(own)));
  CHECK((rules(stored) == rules(own)));
  // `steps_at_once` applies only in a node, so the threads of a workflow are not stored.
  if (!own.is_workflow) {
    CHECK((calls(stored.activity) == calls(own.activity)));
    return;
  }
  CHECK(stored.workflow->input_type == own.workflow->input_type);
  CHECK(stored.workflow->retention == own.workflow->retention);
  CHECK(stored.workflow->reuse == own.workflow->reuse);
}

TEST_CASE("a stored kind has every option of its C++ definition", "[manifest]") {
  const service all = service("bank").shards(5).replicas(5).with(
      posthorn::durable<Folder>("folder")
          .on<Folder::Ask>(does_nothing)
          .on<Ask>(does_nothing)
          .changes_to("feed"),
      accounts()
          .on_untyped<Folder>(does_nothing)
          .on_error(does_nothing)
          .index("rich", [](auto) { return true; })
          .forget_after(2h)
          .key_retention(3h)
          .changes_to("feed", posthorn::body_format::json)
          .alias<Deposit>("Pay")
          .state_alias(capnp::typeId<Balance>())
          .snapshot_every(0)
          .keep_events(true)
          .stash_max(3)
          .delivery_limit(UINT32_MAX)
          .drop_handled_failures()
          .dead_letters_to("", "dead")
          .message_ttl(0s)
          .mailbox_max(4)
          .may_wait(2min)
          .idle_after(0s)
          .schema_version(6)
          .supervision({.name = "", .back_off = {1s, 2s, 0.5}})
          .strict_order()
          .shard_by(posthorn::before_first('.')),
      posthorn::workflow_kind<Deposit, Balance>("pay", pay)
          .signals<bank::Line>()
          .query<Ask, Balance>()
          .update<bank::Transfer, Balance>()
          .reuse(posthorn::id_reuse::refuse)
          .retention(3h)
          .idle_after(5s),
      cards().at_once(3).time_limit(4s).timeout(30s).heartbeat_timeout(6s).retry({7, 8ms, 9s}),
      posthorn::activity<Deposit, Balance>("mail").by_workers().retry({2, 3ms, 4s}));
  posthorn::access_registry catalog;
  REQUIRE(store(catalog, manifest_of(all)).empty());
  const auto kinds = all.kinds().value();
  for (const auto& own : kinds)
    check_same_kind(*posthorn::workers::make_stored_kind(catalog, own->name, nullptr), *own);
  CHECK(catalog.manifest_of_kind("account")->find_kind("account")->timeout == 120'000);
}

TEST_CASE("a setting that a manifest cannot carry is refused", "[manifest]") {
  const auto why_not = [](const posthorn::durable<Account>& kind) {
    return reason_of(manifest_of(service("bank").with(kind)));
  };
  CHECK_THAT(why_not(accounts().supervision({.name = "", .budget = posthorn::restart_intensity{}})),
             ContainsSubstring("'account' cannot run in a worker: its supervision sets 'budget'"));
  CHECK_THAT(why_not(accounts().mailbox_max(0)), ContainsSubstring("mailbox_max"));
  CHECK_THAT(why_not(accounts().stash_max(SIZE_MAX)), ContainsSubstring("stashMax"));
}

TEST_CASE("a kind changes sides only with its shard key", "[manifest]") {
  const service same = service("bank").with(accounts()),
                other = service("bank").with(accounts().shard_by(posthorn::before_first('.')));
  posthorn::access_registry catalog;
  const auto add_to_program = [&catalog](const service& all) {
    posthorn::access_registry::touched unused;
    return reason_of(catalog.on(posthorn::claim_kinds{{{"account", all.kinds()->front()->shards}}}, unused));
  };
  CHECK(add_to_program(same).empty());
  CHECK_THAT(store(catalog, manifest_of(other)), ContainsSubstring("this release shards it by"));
  CHECK(store(catalog, manifest_of(same)).empty());
  CHECK_THAT(add_to_program(other), ContainsSubstring("this program shards it by"));
  CHECK(add_to_program(same).empty());
}

TEST_CASE("deploys free the schemas of removed releases", "[manifest]") {
  constexpr std::uint64_t id = 0x8000000000000001;
  std::weak_ptr<const service_schemas> first;
  for (int release = 0; release < 10; ++release) {
    const auto name = 'S' + std::to_string(release);
    const auto schemas = service_schemas::load(
                             posthorn::parse_json(R"({"0x8000000000000001":{"name":")" + name + "\"}}").value)
                             .value();
    if (release == 0) first = schemas;
    posthorn::set_service_types(&first, {schemas});
    CHECK(posthorn::readable_type(posthorn::type_text(id)) == name);
    if (release == 1) CHECK_FALSE(first.expired());
  }
  CHECK(first.expired());
  posthorn::set_service_types(&first, {});
  CHECK_FALSE(posthorn::find_type(id).has_value());
}

TEST_CASE("a program takes over actors, runs and calls that wait for a worker", "[manifest]") {
  const service all =
      service("bank").with(accounts(), posthorn::workflow_kind<Deposit, Balance>("pay", pay), cards());
  const auto amount = [](std::int64_t value) { return [value](auto out) { out.setAmount(value); }; };
  simulated_worker::mode workers;
  posthorn::test_node node{{.seed = GENERATE(1U, 2U, 3U)}};
  node.add(all);
  auto runs = node.probe("probe/runs"), calls = node.probe("probe/calls"),
       queries = node.probe("probe/queries");
  node.send<Deposit>("account/a", amount(100));
  runs.send<Deposit>("pay/1");
  node.advance(1s);
  workers.crash(24h);
  queries.send<Ask>("account/a");
  node.send<Deposit>("account/a", amount(10));
  calls.send<Deposit>("card/0");
  runs.send<Deposit>("pay/2");
  node.advance(2s);
  REQUIRE(runs.count() + calls.count() + queries.count() == 0);

  workers.serves = [](const actor_kind&) { return false; };
  CHECK_THROWS_WITH(node.add(posthorn::durable<Account>("pay").on<Ask>(does_nothing)),
                    ContainsSubstring("and a workflow in workers"));
  node.add(all);
  node.advance(2h);
  CHECK(queries.expect<Balance>()->getAmount() >= 100);
  for (auto* const probe : {&calls, &runs, &runs}) CHECK(probe->expect<Balance>()->getAmount() == 7);
  CHECK(node.ask<Ask, Balance>("account/a")->getAmount() == 1110);
  CHECK(runs.count() + calls.count() + queries.count() == 0);
}

}  // namespace service_description_test
