// These cases arise only for C++ workflows in a worker. IN_WORKER=1 runs the other tests of workflows there, too.
#include "durable/workers/protocol/item.hpp"
#include "posthorn/deploy_check.hpp"
#include "tests/durable/workflows/saga.hpp"
#include "tests/simulated_worker/simulated_worker.hpp"

#include <boost/json/serialize.hpp>
#include <catch2/generators/catch_generators.hpp>

namespace in_worker_test {

using namespace saga;

struct run_workers : simulated_worker::mode {
  run_workers() {
    serves = [this](const actor_kind& kind) { return is_served && kind.is_workflow; };
  }
  bool is_served = true;
};

struct served_world : run_workers, world {
  void add_service(const workflow_code& body) {
    node.add(service("run").shards(1).with(workflow_kind<Deposit, Balance>("run", body)));
  }
  void signal(const char* name = "run/1") {
    node.send<Remind>(name, amount(1));
    node.run();
  }
};

flow<Balance> every_step(workflow& w, Deposit::Reader in) {
  const auto bytes = w.run("\xff", [] { return std::string{"\0\xfe", 2}; });
  const auto guard = w.on_cancel([]() -> flow<> { co_return; });
  if (w.version("mail", 2) == 2) w.publish<Announce>("amq.topic", "a.b");
  w.on_failure<Transfer>("seat/1", amount(9));
  const auto closing = w.sleep(1h);
  for (;;) {
    const auto next = w.signal<Remind>();
    if (const auto first = co_await w.any(closing, next); first == 0) break;
    w.send<Transfer>("seat/1", amount(static_cast<int>(bytes.size())));
    const auto held = w.ask<Deposit, Balance>("seat/1", 1min, amount(1));
    co_await held;
  }
  const auto paid = w.call<Deposit, Balance>("card", amount(in.getAmount())).retry({2, 1s});
  co_return co_await paid;
}

// Bit N of `sides` says whether a worker runs the Nth part of the run.
std::string history_on(unsigned sides) {
  served_world all;
  all.is_served = (sides & 1U) != 0;
  all.add_service(every_step);
  all.start(7);
  for (const unsigned bit : {2U, 4U}) {
    all.node.advance(10min);
    all.is_served = (sides & bit) != 0;
    all.node.restart();
    const auto before = all.task_count;
    all.signal();
    CHECK((all.task_count != before) == all.is_served);
    CHECK(all.shown().contains("release") == all.is_served);
  }
  all.node.advance(41min);
  CHECK(all.result() == 7);
  CHECK(all.digits() == 22);
  const auto text = all.node.export_run("run/1").value();
  return boost::json::serialize(boost::json::parse(text.substr(0, text.find('\n'))).at("entries"));
}

TEST_CASE("a run has the same history in the node and in a worker, and changes sides", "[cpp-runs]") {
  const auto in_node = history_on(0);
  for (const unsigned sides : {7U, 2U, 5U}) CHECK(history_on(sides) == in_node);
}

TEST_CASE_METHOD(served_world, "a worker keeps the executions that had a task last", "[cpp-runs]") {
  cached_runs_max = 2;
  add([](workflow& w, Deposit::Reader) -> flow<Balance> {
    for (;;) co_await w.signal<Remind>();
  });
  for (const auto* name : {"run/1", "run/2", "run/3"}) start(1, name);
  for (const auto* name : {"run/3", "run/2"}) signal(name);
  CHECK(replays == 3);
  for (const auto* name : {"run/1", "run/2"}) signal(name);
  CHECK(replays == 4);
  signal("run/3");
  CHECK(replays == 5);
}

TEST_CASE_METHOD(served_world, "a new worker reads a long history in pages", "[cpp-runs]") {
  add([](workflow& w, Deposit::Reader) -> flow<Balance> {
    std::int64_t size = 0;
    for (int n = 0; n < 30; ++n) size += std::ssize(w.run("part", [] { return std::string(50'000, 'x'); }));
    co_await w.signal<Remind>();
    co_return amount(size);
  });
  int reads = 0;
  on_send = [&reads](workers::item& out) { reads += out.head.at("t") == "read" ? 1 : 0; };
  start();
  crash();
  signal();
  CHECK(result() == 1'500'000);
  CHECK(reads == 2);
}

TEST_CASE_METHOD(served_world, "a slow worker and a replay agree on the deadline of a sleep", "[cpp-runs]") {
  const auto body = [](workflow& w, Deposit::Reader in) -> flow<Balance> {
    const auto closing = w.sleep(10s), early = w.sleep(1s);
    co_await w.any(closing, early);
    co_await w.sleep(std::chrono::milliseconds{in.getAmount()});
    co_await closing;
    co_await w.signal<Remind>();
    co_return amount(0);
  };
  latency_max = 900ms;
  add(body);
  const auto name_of = [](int pause) { return "run/" + std::to_string(pause); };
  for (int pause = 7000; pause < 9000; pause += 100) start(pause, name_of(pause).c_str());
  node.advance(1min);
  std::string text;
  std::set<std::string> paths;
  for (int pause = 7000; pause < 9000; pause += 100) {
    text += node.export_run(name_of(pause)).value();
    paths.insert(steps(name_of(pause).c_str()));
  }
  CHECK(paths.size() == 1);
  CHECK(check_exported_runs(text, workflow_kind<Deposit, Balance>("run", body)).passed_count == 20);
}

TEST_CASE_METHOD(served_world, "an invalid entry stops its run until another worker connects", "[cpp-runs]") {
  const auto [change, reason] = GENERATE(table<std::string, std::string>(
      {{R"({"body": 2})", "the message in the field 'body'"},
       {R"({"body": 3})", "has no struct as its root"},
       {R"({"typeId": "0"})", "has no type id"},
       {R"({"typeId": "12x"})", "decimal digits"},
       {R"({"resultTypeId": "12"})", "its manifest lacks the type"},
       {R"({"kind": "version", "body": null})", "the field 'body'"},
       {R"({"kind": "on_failure", "body": null})", "the field 'body'"},
       {R"({"kind": "function", "policy": {"attempts": 0}})", "at least one attempt"},
       {R"({"release": 4294967296})", "at most 32 bits"},
       {R"({"step": 5})", "cannot start step 5"}}));
  add([](workflow& w, Deposit::Reader) -> flow<Balance> {
    const auto held = w.ask<Deposit, Balance>("seat/1", 1min, amount(3));
    co_return co_await held;
  });
  on_send = [wrong = boost::json::parse(change).as_object()](workers::item& out) {
    if (!out.head.contains("entries")) return;
    out.bodies.emplace_back(16, '\x7f');
    // Its root is an empty list.
    out.bodies.emplace_back("\0\0\0\0\1\0\0\0\1\0\0\0\0\0\0\0", 16);
    for (const auto& one : wrong) out.head.at("entries").at(0).as_object()[one.key()] = one.value();
  };
  start();
  CHECK_THAT(stop_reason(), ContainsSubstring(reason));
  CHECK(balance() == 0);
  on_send = nullptr;
  crash();
  node.advance(1s);
  CHECK(result() == 3);
}

TEST_CASE_METHOD(served_world, "a signal that is too large for a worker is a dead letter", "[cpp-runs]") {
  add([](workflow& w, Deposit::Reader) -> flow<Balance> {
    const auto line = co_await w.signal<bank::Line>();
    co_return amount(static_cast<int>(line->getText().size()));
  });
  start();
  for (const auto size : {workers::body_size_max, std::size_t{5}})
    node.send<bank::Line>("run/1", [size](auto out) { out.setText(std::string(size, 'x')); });
  node.advance(1s);
  CHECK(result() == 5);
  CHECK(node.take("run.dead") != nullptr);
}

}  // namespace in_worker_test
