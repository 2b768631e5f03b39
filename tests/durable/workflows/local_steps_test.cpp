// Local steps, undos, typed handles and the lifetime of results. tests/scenarios/ has the rules that all languages share.
#include "broker/broker.hpp"
#include "durable/activities/activity_threads.hpp"
#include "durable/actor_registry.hpp"
#include "durable/scheduler/shared_scheduler.hpp"
#include "durable/turns/actor_port.hpp"
#include "posthorn/deploy_check.hpp"
#include "posthorn/node.hpp"
#include "tests/durable/workflows/saga.hpp"
#include "tests/persist/scratch.hpp"

#include <catch2/generators/catch_generators.hpp>

#include <condition_variable>
#include <mutex>
#include <set>
#include <unordered_set>

namespace local_steps_test {

using namespace saga;

// Records the effects of the functions, from any thread.
struct outside_system {
  void note(const std::string& what) {
    const std::lock_guard guard{mutex};
    done += (done.empty() ? "" : " ") + what;
    changed.notify_all();
  }
  // Returns false after 20 seconds.
  bool wait_for(const std::string& what) {
    std::unique_lock held{mutex};
    return changed.wait_for(held, 20s, [&] { return done.find(what) != std::string::npos; });
  }
  std::string all() {
    const std::lock_guard guard{mutex};
    return done;
  }

  std::mutex mutex;
  std::condition_variable changed;
  std::string done;
};
using outside_ptr = std::shared_ptr<outside_system>;

void note(const outside_ptr& outside, const std::string& what) { outside->note(what); }

struct stepping : world {
  const outside_ptr outside = std::make_shared<outside_system>();
};

constexpr actor_handle<Balance(Deposit), void(Transfer), void(Fail)> seat{"seat"};
constexpr activity_handle<Balance(Deposit)> card{"card"};

TEST_CASE_METHOD(stepping, "a local step gives nothing, a number, a text or a struct, once", "[workflow]") {
  add([this](workflow& w, Deposit::Reader in) -> flow<Balance> {
    co_await w.step("nothing", note, outside, "ran");
    const auto half = co_await w.step(
        "number", [](Deposit::Reader copy) { return 0.5 * double(copy.getAmount()); }, in);
    const auto text = co_await w.step(
        "text", [](const std::string& name) { return name + '!'; }, std::string_view{w.self()});
    const auto sum = co_await w.step<Balance>(
        "struct",
        [](double a, std::size_t b, Balance::Builder out) {
          out.setAmount(std::int64_t(10 * a) + std::int64_t(b));
        },
        half, text.size());
    co_await w.sleep(1h);
    co_return sum;
  });
  start(7);
  node.crash_and_restart();
  node.advance(2h);
  CHECK(result() == 35 + 6);
  CHECK(outside->all() == "ran");
  CHECK(steps() == "function:done function:done function:done function:done sleep:done");
  CHECK(shown().at("steps").at(2).at("result").at("body") == "run/1!");
}

TEST_CASE_METHOD(stepping, "a local step that is given up fails the run, and keeps its progress until then",
                 "[workflow]") {
  add([this](workflow& w, Deposit::Reader) -> flow<Balance> {
    const auto import = [](activity_call& call, const outside_ptr& to) {
      to->note(std::to_string(call.attempts()) + call.last_progress());
      call.heartbeat(call.last_progress() + '.');
      throw std::runtime_error{"interrupted"};
    };
    co_await w.step("import", import, outside).retry({.attempts_max = 3, .first_delay = 1min});
    co_return amount(1);
  });
  start();
  node.crash_and_restart();
  node.advance(1h);
  CHECK(outside->all() == "0 1. 2..");
  CHECK_THAT(field("failure"), ContainsSubstring("interrupted"));
  CHECK(shown().at("steps").at(0).at("heartbeat").at("progress") == "...");
}

TEST_CASE_METHOD(stepping, "a local step waits for the permit of its limit", "[workflow]") {
  REQUIRE(node.control("limits.put", R"({"name": "mail", "paused": true})").has_value());
  add([this](workflow& w, Deposit::Reader) -> flow<Balance> {
    co_await w.step("mail", note, outside, "sent");
    co_return amount(1);
  });
  start();
  node.advance(1h);
  CHECK(outside->all().empty());
  REQUIRE(node.control("limits.put", R"({"name": "mail", "paused": false, "at_once": 1})").has_value());
  node.advance(1min);
  CHECK(result() == 1);
  CHECK(outside->all() == "sent");
}

TEST_CASE_METHOD(stepping, "an undo gets the key, the arguments and the result of its step", "[workflow]") {
  add([this](workflow& w, Deposit::Reader) -> flow<Balance> {
    std::string name = "first";
    const auto key = [](activity_call& call) { return call.idempotency_key(); };
    const auto check = [](activity_call& call, const outside_ptr& to, const std::string& then,
                          const std::optional<std::string>& its_key) {
      to->note(then + (its_key == call.step_key() && its_key != call.idempotency_key() ? ":same" : ":other"));
    };
    co_await w.step("key", key).undo(check, outside, name);
    name = "second";
    const auto refund = [](const outside_ptr& to, const step_result<Balance>& paid) {
      to->note(std::to_string(paid->getAmount()));
    };
    co_await w.call(card, amount(5)).undo(refund, outside);
    co_await w.ask<Deposit>(seat[1], 1s, amount(1)).undo<Transfer>(seat[1], amount(7));
    co_await w.sleep(1h);
    co_await w.ask<Fail>(seat[1], 1s).undo<Transfer>(seat[1], amount(8));
    co_return amount(1);
  });
  start();
  if (GENERATE(false, true)) node.crash_and_restart();
  node.advance(2h);
  CHECK_THAT(field("failure"), ContainsSubstring("no such seat"));
  CHECK(digits() == 7);
  CHECK(outside->all() == "5 first:same");
}

TEST_CASE_METHOD(stepping, "many undos share one replay", "[workflow]") {
  add([this](workflow& w, Deposit::Reader) -> flow<Balance> {
    for (int n = 0; n < 40; ++n) co_await w.step("step", [] {}).undo(note, outside, std::to_string(n));
    co_return w.fail("no");
  });
  start();
  node.advance(1min);
  CHECK(field("state") == "failed");
  CHECK_THAT(outside->all(), Catch::Matchers::StartsWith("39 38 37") && Catch::Matchers::EndsWith(" 2 1 0"));
  // The last ones of a worker's run get a history each.
  CHECK(replays <= 10);
}

TEST_CASE_METHOD(stepping, "changed code stops a run with local steps until it is corrected", "[workflow]") {
  const workflow_code first = [this](workflow& w, Deposit::Reader) -> flow<Balance> {
    co_await w.step("text", [] { return std::string{"a"}; }).undo(note, outside, "undone");
    co_await w.sleep(1h);
    co_return w.fail("no");
  };
  add(first);
  start();
  SECTION("another type of result") {
    deploy([this](workflow& w, Deposit::Reader) -> flow<Balance> {
      co_return amount(co_await w.step("text", [] { return 1; }).undo(note, outside, "undone"));
    });
    node.advance(2h);
    CHECK_THAT(stop_reason(), ContainsSubstring("the recorded result of the step 'text' has another type"));
  }
  SECTION("an undo that the code lacks") {
    deploy([](workflow&, Deposit::Reader) -> flow<Balance> { co_return amount(1); });
    node.cancel_run("run/1");
    node.advance(2h);
    CHECK_THAT(stop_reason(), ContainsSubstring("its history has function 'text' as step 1"));
  }
  CHECK(outside->all().empty());
  deploy(first);
  node.advance(2h);
  CHECK(outside->all() == "undone");
}

TEST_CASE("the digest of arguments has their plain data", "[workflow]") {
  const auto hash = [](const auto&... given) {
    return posthorn::detail::hash_argument(0, std::tuple{given...});
  };
  using texts = std::vector<std::string>;
  const std::set all{hash(),
                     hash(1),
                     hash(2),
                     hash(1.5),
                     hash(1, 2),
                     hash(2, 1),
                     hash(12),
                     hash(texts{"a", "b"}),
                     hash(texts{"b", "a"}),
                     hash(texts{"ab"}),
                     hash(texts{"a"}, texts{"b"}),
                     hash(std::optional<int>{}),
                     hash(std::map<int, int>{{1, 2}}),
                     hash(std::unordered_set{1, 2}),
                     hash(std::unordered_set{1, 3}),
                     hash(3s),
                     hash(std::chrono::sys_seconds{4s})};
  CHECK(all.size() == 17);
  CHECK(hash(1) == hash(std::int64_t{1}, std::make_shared<int>(5), std::filesystem::path{"a/b"}));
}

auto booking(const outside_ptr& outside, const char* booked, const char* undone) {
  return [=](workflow& w, Deposit::Reader in) -> flow<Balance> {
    const auto book = [](const std::string& item, Deposit::Reader) { return "B-" + item; };
    const auto cancel = [](const outside_ptr& to, const std::string& item) {
      to->note(item);
      throw std::runtime_error{"down"};
    };
    co_await w.step("book", book, booked, in).undo(cancel, outside, undone);
    co_await w.sleep(1h);
    co_return w.fail("no");
  };
}

TEST_CASE_METHOD(stepping, "the check compares the arguments of local steps, and looks for needed undos",
                 "[workflow]") {
  add(booking(outside, "lamp", "lamp"));
  start();
  const auto check = [&](const char* booked, const char* undone, const char* revised = "other") {
    const auto kind =
        workflow_kind<Deposit, Balance>("run", booking(outside, booked, undone)).revision(revised, 1);
    return posthorn::check_exported_runs(node.export_run("run/1").value(), service("shop").with(kind)).text();
  };
  for (const auto* const state : {"running", "compensating"}) {
    REQUIRE(field("state") == state);
    CHECK(check("lamp", "lamp") == "1 passed, 0 would stop, 0 not checked\n");
    // The step has ended, so only its undo may still run.
    CHECK_THAT(check("sofa", "lamp"), ContainsSubstring("1 passed, 0 would stop"));
    CHECK_THAT(check("lamp", "sofa"),
               ContainsSubstring("other arguments") && ContainsSubstring("1 would stop"));
    CHECK(check("sofa", "sofa", "book") == "1 passed, 0 would stop, 0 not checked\n");
    if (state == std::string_view{"running"}) node.advance(1h + 1s);
  }
}

TEST_CASE_METHOD(stepping, "an undo that comes too late stops the run", "[workflow]") {
  add([](workflow& w, Deposit::Reader) -> flow<Balance> {
    const auto paid = w.call(card, amount(5));
    co_await paid;
    co_return co_await paid.undo(card, amount(-5));
  });
  start();
  CHECK_THAT(stop_reason(), ContainsSubstring("give it its undo before you await it"));
}

TEST_CASE_METHOD(stepping, "a reader outlives the result that it came from", "[workflow]") {
  add([](workflow& w, Deposit::Reader) -> flow<Balance> {
    const auto first = *co_await w.call(card, amount(11));
    std::vector<Balance::Reader> others;
    const std::vector calls{w.call(card, amount(2)), w.call(card, amount(3))};
    for (const auto& one : co_await w.all(calls)) others.push_back(*one);
    for (int n = 0; n < 5; ++n) co_await w.call(card, amount(99));
    co_return amount(first.getAmount() * others.at(0).getAmount() * others.at(1).getAmount());
  });
  start();
  CHECK(result() == 66);
}

struct held_seat {
  workflow& w;
  std::int64_t digit;
  ~held_seat() { w.send<Transfer>(seat[1], amount(digit)); }
};

flow<> continue_inside(workflow& w, bool waits) {
  const held_seat inner{w, 1};
  w.continue_as_new<Deposit>(amount(0));
  if (waits) co_await w.sleep(1h);
}

TEST_CASE_METHOD(stepping, "the destructors of all coroutines send when a run continues as new",
                 "[workflow]") {
  const bool waits = GENERATE(false, true);
  add([waits](workflow& w, Deposit::Reader in) -> flow<Balance> {
    if (in.getAmount() == 0) co_return amount(5);
    const held_seat outer{w, 2};
    co_await w.sleep(1ms);
    co_await continue_inside(w, waits);
    co_return amount(6);
  });
  start();
  CHECK(result() == 5);
  CHECK(digits() == 12);
}

constexpr int line_of_inner = __LINE__ + 2;
flow<> inner(workflow& w) {
  co_await w.sleep(1ms);
  throw std::out_of_range{"map::at"};
}

constexpr int line_of_outer = __LINE__ + 2;
flow<Balance> outer(workflow& w, Deposit::Reader) {
  co_await inner(w);
  co_return amount(1);
}

TEST_CASE_METHOD(stepping, "a stopped run has a frame for each coroutine", "[workflow]") {
  add(outer);
  start();
  const auto stack = node.broker()
                         .context()
                         .problems.find(std::array{problem_kind::workflow_stopped}, "/actors/run/1")
                         .value()
                         .stack;
  const auto place = [](int line) { return std::string{" ("} + __FILE__ + ':' + std::to_string(line) + ')'; };
  CHECK(stack ==
        " | at inner, after this co_await" + place(line_of_inner) + " | at outer" + place(line_of_outer));
}

TEST_CASE("handles declare kinds, signals and updates", "[workflow]") {
  constexpr workflow_handle<Balance(Deposit), void(Announce), Balance(Remind)> parent{"parent"};
  static constexpr workflow_handle<Balance(Deposit)> child{"child"};
  test_node node;
  node.add(activity(card, [](activity_call&, Deposit::Reader in,
                             Balance::Builder out) { out.setAmount(in.getAmount() + 1); }),
           workflow_kind(
               child,
               [](workflow& w, Deposit::Reader in) -> flow<Balance> { co_return co_await w.call(card, in); }),
           workflow_kind(parent, [](workflow& w, Deposit::Reader in) -> flow<Balance> {
             const auto asked = co_await w.update<Remind, Balance>();
             const auto paid = co_await w.child(child, in);
             asked.reply(*paid);
             co_await w.signal<Announce>();
             co_return paid;
           }));
  CHECK(node.start_run(parent["a"], amount(4)).value());
  CHECK(node.ask<Remind>(parent["a"])->getAmount() == 5);
  (void)node.send<Announce>(parent["a"]);
  CHECK(node.ask<Deposit>(parent["a"], amount(4))->getAmount() == 5);
}

TEST_CASE("a kind that lacks a message of its handle is refused", "[handles]") {
  const auto kind = durable<Account>(seat).on<Deposit>([](auto&, auto) {}).on<Fail>([](auto&, auto) {});
  const auto message =
      ContainsSubstring("the handle of the kind 'seat' lists Transfer, which has no handler");
  CHECK_THROWS_WITH(test_node{}.add(kind), message);
  CHECK_THAT(service("shop").with(kind).kinds().error().text, message);
}

// --- with real threads ---

struct threaded {
  explicit threaded(const world::workflow_code& code, unsigned steps_at_once = 4) {
    broker_settings settings;
    settings.data_directory = directory.path();
    settings.map_size = std::uint64_t{256} << 20;
    settings.threads = 2;
    settings.memory_actors_max = 1 << 20;
    running = node::start(std::move(settings)).value();
    REQUIRE(running->add(workflow_kind(run, code).steps_at_once(steps_at_once)).has_value());
  }

  static constexpr workflow_handle<Balance(Deposit)> run{"run"};
  scratch_directory directory;
  std::unique_ptr<node> running;
};

// Blocks until it is asked to stop, and then returns early.
std::int64_t block(activity_call& call, const outside_ptr& outside) {
  const std::stop_callback on_stop{call.stop_token(),
                                   [&] { outside->note("stop" + std::to_string(call.attempts())); }};
  outside->note("start");
  return outside->wait_for("stop" + std::to_string(call.attempts())) ? 1 : 2;
}

TEST_CASE("a local step that times out on its thread is asked to stop, and retried", "[threads]") {
  const auto outside = std::make_shared<outside_system>();
  threaded with{[&](workflow& w, Deposit::Reader) -> flow<Balance> {
    co_return amount(co_await w.step("block", block, outside).timeout(20ms).attempts(2));
  }};
  const auto reply = with.running->ask<Deposit>(threaded::run[1], 20s);
  REQUIRE(!reply);
  CHECK_THAT(reply.error().text, ContainsSubstring("timed out"));
  CHECK(outside->wait_for("stop1"));
}

TEST_CASE("a cancellation stops a local step on its thread, and undoes it without its early result",
          "[threads]") {
  const auto outside = std::make_shared<outside_system>();
  threaded with{[&](workflow& w, Deposit::Reader) -> flow<Balance> {
    const auto undo = [](const outside_ptr& to, std::optional<std::int64_t> result) {
      to->note(result ? "-1" : "-?");
    };
    co_return amount(co_await w.step("block", block, outside).undo(undo, outside));
  }};
  REQUIRE(with.running->send<Deposit>(threaded::run[1]).get().has_value());
  REQUIRE(outside->wait_for("start"));
  REQUIRE(with.running->cancel_run("run/1").get().has_value());
  REQUIRE(outside->wait_for("-"));
  CHECK(outside->all() == "start stop0 -?");
}

TEST_CASE("local steps that hold all threads for a minute are a problem, if others wait", "[threads]") {
  const auto outside = std::make_shared<outside_system>();
  threaded with{[&](workflow& w, Deposit::Reader) -> flow<Balance> {
                  co_return amount(co_await w.step("block", block, outside));
                },
                /*steps_at_once=*/1};
  const auto& context = with.running->broker().context();
  const auto after = [&](std::int64_t delay) {
    return context.actors->activities().at(0)->overdue(context.now() + delay);
  };
  auto first = with.running->ask_later<Deposit>(threaded::run[1].name(), 60s);
  REQUIRE(outside->wait_for("start"));
  CHECK(after(61'000).empty());
  auto second = with.running->ask_later<Deposit>(threaded::run[2].name(), 60s);
  for (int n = 0; n < 3000 && after(61'000).empty(); ++n) (void)second.wait_for(5ms);
  CHECK(after(0).empty());
  CHECK_THAT(after(61'000).at(0).reason, ContainsSubstring("'block' have held all 1 threads"));
  outside->note("stop0");
  CHECK(first.get().has_value());
  CHECK(second.get().has_value());
}

TEST_CASE("runs whose steps wait for a thread sleep, and each step runs once", "[threads]") {
  constexpr int run_count = 1000;
  const auto outside = std::make_shared<outside_system>();
  const auto count = std::make_shared<std::atomic<int>>(0);
  threaded with{[&](workflow& w, Deposit::Reader) -> flow<Balance> {
                  const auto work = [](const outside_ptr& gate,
                                       const std::shared_ptr<std::atomic<int>>& all) {
                    return gate->wait_for("open") ? ++*all : -1;
                  };
                  co_return amount(co_await w.step("work", work, outside, count));
                },
                /*steps_at_once=*/2};
  std::vector<std::future<result<envelope_ptr>>> replies;
  for (int n = 0; n < run_count; ++n)
    replies.push_back(with.running->ask_later<Deposit>(threaded::run[n].name(), 60s));
  const auto asleep = [&with] {
    std::uint64_t out = 0;
    for (const auto& one : with.running->broker().context().actors->scheduler().loads())
      out += one.asleep.of(wait_cause::begun);
    return out;
  };
  for (int n = 0; n < 3000 && asleep() < run_count / 4; ++n) (void)replies.front().wait_for(5ms);
  CHECK(asleep() >= run_count / 4);
  outside->note("open");
  std::set<std::int64_t> numbers;
  for (auto& reply : replies)
    numbers.insert(answer_as<Balance>("run", reply.get()).value()->get().getAmount());
  CHECK(numbers.size() == run_count);
  CHECK(*count == run_count);
}

}  // namespace local_steps_test
