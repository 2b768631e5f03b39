// The policy of the worker hub, on three nodes whose messages pass through the codec.
#include "durable/workers/dispatcher/hub_state.hpp"

#include <catch2/catch_test_macros.hpp>
#include <catch2/generators/catch_generators.hpp>

#include "base/random.hpp"
#include "broker/interfaces/journal.hpp"
#include "broker/telemetry/problems.hpp"
#include "durable/workers/dispatcher/hub_reports.hpp"

namespace posthorn::workers::hub_test {

// Notes items as "WORKER:TYPE GRANT", and events as "EVENT GRANT".
struct observer final : task_owner, worker_connection {
  observer(std::string& all, worker_id of) : log{all}, id{of} {}
  bool push(task_event event) override {
    constexpr std::array names{"item", "slow",        "timed_out", "ended",
                               "lost", "interrupted", "unstarted", "changed"};
    return note(names.at(static_cast<std::size_t>(event.what)), event.grant);
  }
  bool push(item next) override {
    return note(std::to_string(id) + ':' + std::string{fields{next}.text("t")},
                parse_grant(fields{next}.text("grant")));
  }
  void wake() override {}
  bool note(const std::string& what, grant_id grant) {
    log += (log.empty() ? "" : ", ") + what + ' ' + std::to_string(grant);
    return true;
  }
  std::string& log;
  worker_id id;
};

struct leased_journal final : journal {
  bool has_lease() const override { return is_valid; }
  void write(write_batch) override {}
  batch_limits batch_max() const noexcept override { return {}; }
  bool hands_out_unwritten() const noexcept override { return false; }
  result<std::vector<loaded_message>> load(mailbox_id, const load_request&) const override { return {}; }
  result<recovered_mailbox> survey(mailbox_id, recovered_mailbox empty) const override { return empty; }
  bool is_valid = true;
};

// The tens of a worker's id or a grant, modulo 3, are the number of its node. Functions return what was observed.
struct hubs {
  hubs() {
    for (std::uint64_t number = 0; number < 3; ++number) {
      auto& added = nodes.emplace_back(node_number{number});
      for (const auto step : {1U, 2U}) added.on_peer_up({(number + step) % 3});
    }
    use("a");
  }
  static std::shared_ptr<const service_manifest> manifest(const std::string& release) {
    return std::make_shared<service_manifest>(
        service_manifest{.service = "shop",
                         .release = release,
                         .kinds = {{.name = "stock", .version = release == "b" ? 1U : 0U}}});
  }
  hub_state& of(std::uint64_t id) { return nodes[id / 10 % 3]; }
  bool carry(hub_state& from, hub_state& to) {
    from.settle();
    const auto sent = from.out.to_others.extract(to.out.self);
    if (!sent) return false;
    std::vector<std::byte> bytes;
    for (const auto& one : sent.mapped()) encode_hub_message(one, bytes);
    auto arrived = decode_hub_messages(bytes);
    for (auto& one : arrived.value()) to.on_peer_message(from.out.self, std::move(one));
    to.settle();
    return true;
  }
  std::string seen() {
    for (auto& one : nodes) one.settle();
    for (bool goes_on = !is_delayed; std::exchange(goes_on, false);) {
      for (std::size_t link = 0; link < 9; ++link)
        goes_on = carry(nodes[link / 3], nodes[link % 3]) || goes_on;
    }
    return std::exchange(log, {});
  }
  std::string use(const std::string& release) {
    for (auto& one : nodes)
      one.set_services({{"shop", {"shop", release, {{manifest("a")}, {manifest("b")}}}}});
    return seen();
  }
  std::string attach(worker_id id, std::size_t tasks, const std::string& release = "a",
                     std::int64_t started_at = 0) {
    const credit_limit limit{tasks, 100};
    of(id).pool.attach(id,
                       {.manifest = manifest(release),
                        .credit = {limit, limit, limit},
                        .started_at = started_at,
                        .join_key = "key"},
                       std::make_shared<observer>(log, id));
    return seen();
  }
  // Its items are noted with 100 times its node's number, plus the worker's id.
  bool connect(worker_id id, std::uint64_t node, const std::string& key = "key") {
    const auto joined = nodes[node].attach_direct({.manifest = manifest("a"), .join_key = key, .joins = id},
                                                  std::make_shared<observer>(log, 100 * node + id));
    seen();
    return joined == id;
  }
  std::string send_directly(worker_id from, std::uint64_t node, std::string_view type, grant_id grant = 0) {
    const item next{.head = {{"t", type}, {"grant", grant_text(grant)}}};
    return nodes[node].pool.receive(from, {next}) ? seen() : "error";
  }
  std::string detach(worker_id id) {
    of(id).pool.detach(id, true);
    return seen();
  }
  std::string submit(grant_id grant, task_spec spec = {}) {
    spec.service = "shop";
    spec.kind = "stock";
    item task;
    task.head["t"] = "task";
    of(grant).tasks.submit(grant, std::move(spec), std::move(task), std::make_shared<observer>(log, 0));
    return seen();
  }
  std::string send(worker_id from, std::string_view type, grant_id grant = 0, bool ends = false) {
    const item next{.head = {{"t", type}, {"grant", grant_text(grant)}, {"end", ends}}};
    return of(from).pool.receive(from, {next}) ? seen() : "error";
  }
  std::string finish(grant_id grant) {
    of(grant).tasks.finish(grant);
    return seen();
  }
  std::string complete(worker_id at, grant_id grant) {
    send(at, "result", grant);
    finish(grant);
    return send(at, "end", grant);
  }
  std::string advance(std::int64_t by) {
    for (auto& one : nodes) {
      one.out.now += by;
      if (one.next_due() <= one.out.now) one.on_time(!half_connected.contains(one.out.self));
    }
    return seen();
  }
  void cut(node_number one, node_number other) {
    nodes[one.value].on_peer_down(other);
    nodes[other.value].on_peer_down(one);
    half_connected = {one, other};
  }
  // Returns the changes of the current release that are proposed within this time, as "NODE:RELEASE".
  std::string proposed_after(std::int64_t time) {
    advance(time);
    std::string all;
    for (auto& one : nodes) {
      for (const auto& change : std::exchange(one.out.deferrable.fallbacks, {}))
        all +=
            std::to_string(one.out.self.value) + ':' + change.to + (change.is_redeploy ? " redeployed" : "");
    }
    return all;
  }
  std::string problems() {
    std::vector<problem> all;
    find_worker_problems(nodes[0], {}, nodes[0].out.now, all);
    return all.empty() ? "" : all.front().reason;
  }

  std::string log;
  std::deque<hub_state> nodes;
  std::set<node_number> half_connected;
  bool is_delayed = false;
};

TEST_CASE_METHOD(hubs, "a worker's credit returns when a task has ended and is finished", "[hub]") {
  CHECK(submit(1, {.cost = 500}) == "");
  CHECK(problems() == "messages wait: release 'a' of the service 'shop' has no worker");
  CHECK(attach(10, 2) == "10:task 1");
  for (const grant_id grant : {2U, 3U, 4U}) CHECK(submit(grant) == "");
  CHECK(problems() == "");
  CHECK(submit(5, {.in = lane::queries}) == "10:task 5");
  CHECK(send(10, "result", 1, true) == "item 1, ended 1");
  CHECK(backlog_of(nodes[0]).at(0).tasks == 3);
  finish(1);
  CHECK(backlog_of(nodes[0]).at(0).tasks == 1);
  CHECK(finish(2) == "10:abort 2");
  CHECK(send(10, "result", 2, true) == "10:task 4");
}

TEST_CASE_METHOD(hubs, "a task takes its preferred worker, a local one, or the first that is free", "[hub]") {
  for (const worker_id id : {1U, 10U, 20U}) attach(id, 1);
  CHECK(submit(21, {.preferred = 10}) == "10:task 21");
  CHECK(submit(22) == "20:task 22");
  CHECK(submit(11) == "1:task 11");
  CHECK(submit(1) == "");
  CHECK(complete(20, 22) == "20:task 1");
  CHECK(complete(1, 11) == "");
}

TEST_CASE_METHOD(hubs, "leaders take turns at a busy worker", "[hub]") {
  attach(1, 1);
  for (const grant_id grant : {1U, 2U, 3U, 11U, 12U, 21U}) submit(grant);
  grant_id running = 1;
  for (const grant_id next : {11U, 21U, 2U, 12U, 3U})
    CHECK(complete(1, std::exchange(running, next)) == "1:task " + std::to_string(next));
}

TEST_CASE_METHOD(hubs, "a worker's items count only for its own grants, and within limits", "[hub]") {
  attach(1, 1);
  submit(1);
  attach(2, 1);
  CHECK(send(2, "result", 1, true) == "");
  CHECK(send(2, "call", 1) == "error");
  for (std::size_t count = 0; count < worker_pool::reads_max; ++count)
    REQUIRE(send(1, "read", 1) == "item 1");
  CHECK(send(1, "read", 1) == "error");
  CHECK(send(1, "result", 1) == "item 1");
  CHECK(send(1, "result", 1) == "error");
  CHECK(detach(1) == "lost 1");
}

TEST_CASE_METHOD(hubs, "isolated tasks neither overlap nor starve the others", "[hub]") {
  attach(1, 9);
  CHECK(submit(1, {.isolated = isolation::suspect}) == "1:task 1");
  CHECK(submit(11, {.isolated = isolation::suspect}) == "");
  CHECK(submit(2) == "1:task 2");
  CHECK(complete(1, 1) == "1:task 11");
  for (const grant_id grant : {3U, 23U}) CHECK(submit(grant, {.isolated = isolation::alone}) == "");
  CHECK(submit(4) == "");
  CHECK(complete(1, 11) == "");
  CHECK(complete(1, 2) == "1:task 3");
  CHECK(submit(5, {.in = lane::queries}) == "1:task 5");
  CHECK(complete(1, 3) == "1:task 4");
  // The turn may be waiting for this query.
  CHECK(submit(6, {.in = lane::queries, .isolated = isolation::alone}) == "");
  CHECK(send(1, "read", 4) == "item 4, 1:task 6");
  CHECK(complete(1, 6) == "");
  CHECK(complete(1, 4) == "1:task 23");
}

TEST_CASE_METHOD(hubs, "a task that never ends times out, and then loses its credit", "[hub]") {
  using std::chrono::milliseconds;
  CHECK(submit(1, {.results_max = 2, .timeout = milliseconds{100}, .needs_worker_now = true}) == "slow 1");
  submit(2, {.patience = milliseconds{500}});
  CHECK(advance(500) == "slow 2");
  CHECK(attach(1, 1) == "1:task 1");
  CHECK(advance(99) == "");
  send(1, "result", 1);
  CHECK(advance(99) == "");
  CHECK(advance(1) == "1:abort 1, timed_out 1");
  CHECK(advance(worker_pool::stuck_after) == "1:task 2");
  CHECK(problems().ends_with("aborted over a minute ago"));
  CHECK(send(1, "end", 1) == "ended 1");
  CHECK(problems() == "");
  CHECK(nodes[0].next_due() == never_due);
}

TEST_CASE_METHOD(hubs, "the warnings of a worker are problems until it leaves", "[hub]") {
  const bool has_stalled = GENERATE(false, true);
  attach(1, 1);
  for (int n = 0; n < 100; ++n) {
    const item warning{.head = {{"t", "warning"},
                                {"problem", has_stalled ? "stalled_run" : "unread_signal"},
                                {"kind", "bill"},
                                {"text", std::to_string(n) + " is wrong\n    at a.ts:3"}}};
    REQUIRE(nodes[0].pool.receive(1, {warning}).has_value());
  }
  const std::string what = has_stalled ? "has stalled" : "has not read a message";
  CHECK(problems() == "a run of 'bill' " + what + ": 0 is wrong at a.ts:3");
  REQUIRE(nodes[0].pool.warnings().size() == 32);
  CHECK(nodes[0].pool.warnings()[0].what ==
        (has_stalled ? problem_kind::stalled_run : problem_kind::unread_signal));
  CHECK(nodes[0].out.deferrable.warnings.empty());
  detach(1);
  CHECK(problems() == "");
}

TEST_CASE_METHOD(hubs, "a warning without a known problem is only logged", "[hub]") {
  attach(1, 1);
  for (int n = 0; n < 100; ++n) {
    item warning{.head = {{"t", "warning"}, {"kind", "bill"}, {"text", "it is wrong"}}};
    if (n % 2 == 1) warning.head["problem"] = "journal";
    REQUIRE(nodes[0].pool.receive(1, {warning}).has_value());
  }
  const std::vector<std::string> lines(32, "a worker warns of the code of 'bill': it is wrong");
  CHECK(nodes[0].out.deferrable.warnings == lines);
  CHECK(problems() == "");
}

TEST_CASE_METHOD(hubs, "a task starts only under a valid lease", "[hub]") {
  const auto lead = std::make_shared<leased_journal>();
  attach(10, 1);
  submit(1);
  for (const grant_id grant : {2U, 3U}) submit(grant, {.lead = lead});
  lead->is_valid = false;
  CHECK(complete(10, 1) == "");
  CHECK(nodes[0].out.deferrable.leases.size() == 2);
  nodes[0].tasks.abort(2);
  lead->is_valid = true;
  for (const grant_id grant : {2U, 3U}) nodes[0].tasks.on_lease(grant);
  CHECK(seen() == "unstarted 2, 10:task 3");
}

TEST_CASE_METHOD(hubs, "a task leaves its release after a drain, or a minute after a loss", "[hub]") {
  attach(10, 9);
  attach(20, 9, "b");
  CHECK(submit(1, {.version_min = 1}) == "");
  CHECK(problems().ends_with("has a lower one"));
  nodes[0].releases.watch(9, "shop", nodes[0].releases.generation("shop"),
                          std::make_shared<observer>(log, 0));
  CHECK(use("b") == "changed 9, 20:task 1");
  CHECK(submit(2, {.release = "a"}) == "10:task 2");
  SECTION("drain") {
    send(10, "drain");
    CHECK(submit(3, {.release = "a"}) == "20:task 3");
    CHECK(detach(10) == "interrupted 2");
  }
  SECTION("loss") {
    CHECK(detach(10) == "lost 2");
    CHECK(submit(3, {.release = "a"}) == "");
    CHECK(advance(59'999) == "");
    CHECK(advance(1) == "20:task 3");
  }
  SECTION("loss of the current release") {
    detach(20);
    advance(59'999);
    CHECK(nodes[1].out.deferrable.fallbacks.empty());
    advance(1);
    CHECK(nodes[1].out.deferrable.fallbacks.at(0).to == "a");
    CHECK(nodes[0].out.deferrable.fallbacks.empty());
  }
}

TEST_CASE_METHOD(hubs, "a node that is catching up does not wait for a release that has drained", "[hub]") {
  attach(10, 9);
  attach(20, 9, "b");
  use("b");
  send(10, "drain");
  detach(10);
  nodes[0].set_services({});
  nodes[2].on_peer_down({0});
  nodes[2].on_peer_up({0});
  seen();
  nodes[0].set_services({{"shop", {"shop", "b", {{manifest("b")}}}}});
  use("b");
  CHECK(submit(1, {.release = "a"}) == "20:task 1");
}

TEST_CASE_METHOD(hubs, "a node that lacks a link does not conclude that a release has no worker", "[hub]") {
  attach(10, 9);
  attach(20, 9, "b");
  use("b");
  attach(1, 9);
  cut({1}, {2});
  send(1, "drain");
  CHECK(proposed_after(600'000) == "");
  CHECK(submit(21, {.release = "a"}) == "");
  SECTION("a node with all links falls back") {
    detach(20);
    CHECK(proposed_after(65'000) == "0:a");
  }
  SECTION("the link returns") {
    is_delayed = true;
    advance(4999);
    half_connected.clear();
    nodes[1].on_peer_up({2});
    nodes[2].on_peer_up({1});
    CHECK(proposed_after(1) == "");
    is_delayed = false;
    CHECK(seen().starts_with("10:task 21"));
    CHECK(proposed_after(600'000) == "");
  }
}

TEST_CASE_METHOD(hubs, "an earlier release takes over at once only if it was redeployed", "[hub]") {
  advance(10'000);
  use("b");
  attach(20, 9, "b");
  advance(10'000);
  SECTION("its worker starts before the last drain") {
    attach(10, 9, "a", 10'001);
    attach(21, 9, "b");
    send(20, "drain");
    detach(20);
    CHECK(proposed_after(0) == "");
    send(21, "drain");
    CHECK(proposed_after(0) == "");
    detach(21);
    CHECK(proposed_after(0) == "1:a redeployed");
  }
  SECTION("its worker starts after the drain, and older processes do not count") {
    send(20, "drain");
    detach(20);
    attach(10, 9, "a", 9999);
    attach(11, 9, "a");
    CHECK(proposed_after(0) == "");
    attach(12, 9, "a", 20'000);
    CHECK(proposed_after(0) == "1:a redeployed");
  }
  SECTION("the current worker crashes") {
    attach(10, 9, "a", 10'001);
    detach(20);
    CHECK(proposed_after(59'999) == "");
    CHECK(proposed_after(1) == "1:a");
  }
}

TEST_CASE_METHOD(hubs, "a link that one side has lost interrupts and aborts its tasks", "[hub]") {
  attach(10, 1);
  for (const grant_id grant : {1U, 2U}) submit(grant);
  nodes[0].on_peer_down({1});
  nodes[0].on_peer_up({1});
  CHECK(seen() == "interrupted 1, 10:abort 1");
  CHECK(send(10, "result", 1, true) == "10:task 2");
}

TEST_CASE_METHOD(hubs, "a direct connection takes its node's tasks within a loan", "[hub]") {
  attach(1, 6);
  CHECK_FALSE(connect(1, 1, "other"));
  CHECK_FALSE(connect(2, 1));
  CHECK_FALSE(connect(1, 0));
  REQUIRE(connect(1, 1));
  CHECK_FALSE(connect(1, 1));
  is_delayed = true;
  CHECK(submit(11) == "101:task 11");
  CHECK(send_directly(1, 1, "result", 11) == "item 11");
  CHECK(submit(12) == "101:task 12");
  CHECK(nodes[1].out.to_others.empty());
  is_delayed = false;
  CHECK(submit(13) == "1:task 13");
  CHECK(submit(21) == "1:task 21");
  CHECK(submit(14, {.in = lane::queries, .cost = 34}) == "1:task 14");
  CHECK(submit(15, {.in = lane::steps, .isolated = isolation::suspect}) == "1:task 15");
  CHECK(send_directly(1, 1, "credit") == "error");
}

TEST_CASE_METHOD(hubs, "a worker with direct connections is listed once, with all its tasks", "[hub]") {
  attach(1, 6);
  REQUIRE(connect(1, 1));
  for (const grant_id grant : {1U, 11U, 12U}) submit(grant);
  send_directly(1, 1, "end", 12);
  advance(worker_pool::usage_interval);
  CHECK(nodes[1].pool.reports().empty());
  REQUIRE(nodes[0].pool.reports().size() == 1);
  CHECK(nodes[0].pool.reports()[0].open[0] == 2);
  CHECK(nodes[0].pool.reports()[0].ended == 1);
  complete(1, 1);
  CHECK(nodes[0].pool.reports(9000)[0].idle_for == 0);
  CHECK(nodes[1].next_due() > nodes[1].out.now + worker_pool::usage_interval);
}

TEST_CASE_METHOD(hubs, "all connections share the credit, and a loan makes no task wait", "[hub]") {
  attach(1, 3);
  for (const auto node : {1U, 2U}) REQUIRE(connect(1, node));
  CHECK(submit(11) == "101:task 11");
  CHECK(submit(1) == "1:task 1");
  CHECK(submit(2) == "1:task 2");
  CHECK(submit(21) == "");
  send_directly(1, 1, "end", 11);
  CHECK(finish(11) == "1:task 21");
  for (const grant_id grant : {1U, 2U, 21U}) complete(1, grant);
  advance(credit_lender::pause);
  CHECK(submit(22) == "1:task 22");
  CHECK(submit(23) == "201:task 23");
}

TEST_CASE_METHOD(hubs, "a task that runs alone waits for the tasks of direct connections", "[hub]") {
  attach(1, 9);
  REQUIRE(connect(1, 1));
  CHECK(submit(11) == "101:task 11");
  CHECK(submit(21, {.isolated = isolation::alone}) == "");
  CHECK(submit(12) == "");
  CHECK(send_directly(1, 1, "end", 11) == "ended 11, 1:task 21");
  advance(credit_lender::pause);
  CHECK(submit(13) == "");
}

TEST_CASE_METHOD(hubs, "the end of a direct connection loses only its own tasks", "[hub]") {
  attach(1, 3);
  REQUIRE(connect(1, 1));
  for (const grant_id grant : {1U, 11U}) submit(grant);
  nodes[1].pool.detach(1, true);
  CHECK(seen() == "lost 11");
  CHECK(submit(12) == "1:task 12");
  for (auto& one : nodes) CHECK(one.out.counters["shop"].losses == 0);
}

TEST_CASE_METHOD(hubs, "a crash is counted once, and blames the tasks of all connections", "[hub]") {
  attach(1, 3);
  REQUIRE(connect(1, 1));
  submit(11);
  CHECK(detach(1) == "lost 11, 101:abort 11");
  nodes[1].pool.detach(1, true);
  CHECK(submit(12) == "");
  CHECK(nodes[0].out.counters["shop"].losses == 1);
  CHECK(nodes[1].out.counters["shop"].losses == 0);
}

TEST_CASE_METHOD(hubs, "a direct connection outlives a lost link to the worker's home", "[hub]") {
  attach(1, 6);
  REQUIRE(connect(1, 1));
  submit(11);
  nodes[1].on_peer_down({0});
  CHECK(seen() == "interrupted 11, 101:abort 11");
  nodes[1].on_peer_up({0});
  seen();
  CHECK(submit(12) == "101:task 12");
  // The aborted task still uses the rest of the loan.
  CHECK(submit(13) == "1:task 13");
}

void take_random_step(hubs& all, std::uint64_t& seed, std::array<worker_id, 3>& workers, grant_id& last) {
  const auto below = [&seed](std::uint64_t limit) { return next_random(seed) % limit; };
  const auto choice = below(40), here = below(3), there = (here + 1 + below(2)) % 3;
  if (choice == 0) {
    // The session goes on, so messages that are in flight still arrive.
    auto in_flight = all.nodes[here].out.to_others.extract({there});
    all.nodes[here].on_peer_down({there});
    all.nodes[here].out.to_others.insert(std::move(in_flight));
    all.nodes[here].on_peer_up({there});
  } else if (choice == 1) {
    all.detach(workers[here]);
    all.attach(workers[here] += 30, 2);
  } else if (choice < 8) {
    all.submit(last += 10, {.in = static_cast<lane>(below(2)),
                            .isolated = static_cast<isolation>(below(4) % 3),
                            .cost = below(120)});
  } else if (choice < 12) {
    all.finish(below(last / 10 + 1) * 10);
  } else if (choice < 25) {
    all.send(workers[here], "end", below(last / 10 + 1) * 10 + 10);
  } else {
    all.carry(all.nodes[here], all.nodes[there]);
  }
  all.seen();
}

TEST_CASE("no credit leaks when claims cross losses and resets", "[hub]") {
  for (std::uint64_t history = 1; history <= 50; ++history) {
    INFO("history " << history);
    hubs all;
    std::array<worker_id, 3> workers{1, 11, 21};
    for (const auto id : workers) all.attach(id, 2);
    auto seed = history;
    grant_id last = 0;
    all.is_delayed = true;
    for (int step = 0; step < 200; ++step) take_random_step(all, seed, workers, last);
    all.is_delayed = false;
    for (grant_id grant = 10; grant <= last; grant += 10) {
      all.finish(grant);
      for (const auto id : workers) all.send(id, "end", grant);
    }
    for (std::size_t pair = 0; pair < 9; ++pair) {
      const auto id = workers[pair / 3];
      last += 10;
      REQUIRE(all.submit(last, {.isolated = isolation::alone, .preferred = id, .cost = 500}) ==
              std::to_string(id) + ":task " + std::to_string(last));
      all.complete(id, last);
    }
  }
}

}  // namespace posthorn::workers::hub_test
