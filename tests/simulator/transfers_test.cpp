// Transactions over queues stay whole through a crash after each step of a commit, and through random faults.
//
// The journal with the most answers coordinates. The fixed scenarios have it on the first node, the other participant on
// the second, and the client on the third.
#include "persist/store/stored_transactions.hpp"
#include "tests/simulator/seeded_runs.hpp"
#include "tests/simulator/transfer_trial.hpp"

#include <catch2/catch_test_macros.hpp>

#include <cstdlib>
#include <numeric>

namespace posthorn::cluster::simulated::transfers {

namespace {

using scenario = std::function<void(transfer_trial&)>;
constexpr auto every_node = transfer_trial::node_count;
constexpr const char* as_planned = "the scenario goes as planned";

seeded::history history_of(const scenario& play, const std::string& defect = {}) {
  return [play, defect](std::uint64_t seed) {
    transfer_trial bank{seed};
    bank.all.time.is_traced = std::getenv("SIMULATOR_TRACE") != nullptr;
    bank.all.defect = defect;
    bank.run.outcome_of([&](trial&) {
      play(bank);
      bank.finish();
    });
    return bank.all.time;
  };
}

void reach(transfer_trial& bank, const std::string& point) {
  if (!bank.all.run_to_point(point, 30s)) throw std::runtime_error{"no node reaches " + point};
}

void commit_up_to(transfer_trial& bank, const transfer_plan& plan, const std::string& point) {
  bank.all.after(0ms, [&bank, plan] { bank.client(2)->start(plan); });
  reach(bank, point);
}

transaction_outcome commit_through(transfer_trial& bank, std::size_t client, const transfer_plan& plan) {
  const auto& record = bank.client(client)->start(plan);
  bank.run.await("a commit ends", 60s, [&] { return record.reported.has_value(); });
  return record.reported.value_or(transaction_outcome::unknown);
}

// The next transfer would take the same coins if the crash had freed them too early.
void crash_and_repeat(transfer_trial& bank, std::size_t victim, const transfer_plan& plan) {
  if (victim == every_node) {
    bank.crash_all();
    bank.mend();
  } else {
    bank.all.crash(victim);
  }
  bank.client((victim + 1) % every_node)->start(plan);
  bank.all.run_for(bank.all.time.chance.up_to(600));
}

struct shape {
  const char* name;
  transfer_plan plan;
  bool has_prepared_part = false;
};

std::vector<shape> shapes() {
  return {{"one group", {{"in0", "in0"}, {"out0", "stream"}, true}},
          {"one node's journal", {{"plain-in0", "plain-in0"}, {"plain-out0"}, true}},
          {"publishes to other journals", {{"in0"}, {"out1", "plain-out1", audited_queue}}},
          {"three groups",
           {{"in0", "in0", "in0", "in2", "in1", "in1"}, {"out1", "stream", audited_queue}, true},
           true},
          {"two nodes' journals", {{"plain-in0", "plain-in0", "plain-in1"}, {"plain-out1", "out2"}}, true}};
}

struct crash_case {
  shape of;
  std::string point;
  std::size_t victim = 0;
};

std::vector<crash_case> crash_cases() {
  std::vector<crash_case> out;
  for (auto& one : shapes()) {
    std::vector<std::string> points{"tx.held", "tx.deciding", "tx.decided"};
    if (one.has_prepared_part) points.insert(points.end(), {"tx.prepared", "tx.finishing", "tx.applied"});
    one.plan.disconnects = true;
    for (const auto& point : points) {
      for (std::size_t victim = 0; victim <= every_node; ++victim) out.push_back({one, point, victim});
    }
  }
  return out;
}

// An undisturbed transfer measures the length of the next one.
void crash_at_random_steps(transfer_trial& bank) {
  auto& chance = bank.all.time.chance;
  const auto all_shapes = shapes();
  bank.begin(40);
  for (int round = 0; round < 4; ++round) {
    auto plan = all_shapes.at(chance.below(all_shapes.size())).plan;
    plan.disconnects = true;
    auto& client = *bank.client(chance.below(every_node));
    const auto& measured = client.start(plan);
    const auto count = seeded::count_steps(bank.all, [&] { return measured.reported.has_value(); });
    client.start(plan);
    seeded::run_fewer_steps_than(bank.all, count);
    crash_and_repeat(bank, chance.below(every_node + 1), plan);
    bank.mend();
  }
}

transfer_plan random_plan(dice& chance) {
  transfer_plan plan;
  const auto any = [&](const std::string& stem) {
    const auto name = stem + std::to_string(chance.below(every_node));
    return (chance.one_in(4) ? "plain-" : "") + name;
  };
  for (auto left = chance.below(4); left != 0; --left) plan.sources.push_back(any("in"));
  plan.targets.push_back(any("out"));
  if (chance.one_in(3)) plan.targets.emplace_back("stream");
  if (chance.one_in(3)) plan.targets.emplace_back(audited_queue);
  if (chance.one_in(8)) plan.targets.emplace_back("full");
  plan.rejects_last = !plan.sources.empty() && chance.one_in(4);
  plan.disconnects = chance.one_in(2);
  return plan;
}

void start_random_transfers(transfer_trial& bank) {
  auto& all = bank.all;
  for (auto left = 2 + all.time.chance.below(8); left != 0; --left) {
    const auto place = all.time.chance.below(every_node);
    if (auto* one = bank.client(place); one != nullptr && all.at(place).runs())
      one->start(random_plan(all.time.chance));
    all.run_for(all.time.chance.up_to(8));
  }
}

void transfer_storm(transfer_trial& bank) {
  auto& all = bank.all;
  auto& chance = all.time.chance;
  if (chance.one_in(2)) all.limits.trailing_size_max = chance.below(8000);
  if (chance.one_in(3)) all.limits.entry_size_max = 1024;
  if (chance.one_in(3)) all.memory_max = 4096;
  if (chance.one_in(2)) all.down_after = 2s;
  bank.begin(40);
  for (auto left = 4 + chance.below(4); left != 0; --left) {
    start_random_transfers(bank);
    harm(bank.run, /*may_wipe=*/false);
    start_random_transfers(bank);
    all.run_for(chance.up_to(chance.one_in(4) ? 12'000 : 300));
    if (!chance.one_in(3)) bank.mend();
  }
}

// --- scenarios that reveal a defect ---

void all_crash_after_the_decision(transfer_trial& bank) {
  bank.begin();
  commit_up_to(bank, {{"plain-in0"}, {"plain-out0"}}, "tx.decided");
  bank.crash_all();
}

void the_reply_is_lost_with_the_leader(transfer_trial& bank) {
  bank.begin();
  commit_up_to(bank, {{}, {"out0"}}, "tx.decided");
  bank.all.isolate(0);
  bank.all.crash(0);
  bank.all.heal();
}

void a_participant_restarts_in_doubt(transfer_trial& bank) {
  bank.begin();
  commit_up_to(bank, {{"plain-in0", "plain-in0", "plain-in1"}, {"plain-out0"}}, "tx.decided");
  bank.crash_all();
  for (const std::size_t place : {1U, 2U}) bank.all.after(0ms, [&bank, place] { bank.all.start(place); });
  bank.run.await(as_planned, 20s, [&] { return bank.client(1) != nullptr; });
  commit_through(bank, 1, {{"plain-in1"}, {"plain-out1"}});
}

// The network delays the request to decide, and an operator aborts the transaction meanwhile.
void abort_before_the_decision(transfer_trial& bank) {
  bank.begin();
  commit_up_to(bank, {.sources = {"in0", "in0", "in1"}, .targets = {"out0"}, .disconnects = true},
               "tx.prepared");
  bank.all.cut(2, 0);
  bank.all.after(20ms, [&bank] {
    auto& manager = *bank.all.at(1).node->context().transaction_manager;
    manager.resolve(std::get<part_record>(manager.unfinished().at(0)).id, [](transaction_outcome) {});
  });
}

void the_request_to_decide_is_late(transfer_trial& bank) {
  abort_before_the_decision(bank);
  bank.all.run_for(100ms);
}

void expect_caught(const std::string& defect, const std::string& rule, const scenario& play) {
  CAPTURE(defect);
  CHECK(history_of(play)(1).failure == std::string{});
  const auto failure = history_of(play, defect)(1).failure;
  CAPTURE(failure);
  CHECK(failure.starts_with(rule));
}

}  // namespace

TEST_CASE("a transfer commits through any node, unless a queue refuses it", "[transfers]") {
  const auto play = [](transfer_trial& bank) {
    bank.begin(30);
    for (const auto& one : shapes()) {
      auto refused = one.plan;
      refused.targets.emplace_back("full");
      for (std::size_t client = 0; client < every_node; ++client) {
        CAPTURE(one.name, client);
        CHECK(commit_through(bank, client, refused) == transaction_outcome::aborted);
        CHECK(commit_through(bank, client, one.plan) == transaction_outcome::committed);
      }
    }
  };
  seeded::check_seeds(1, history_of(play));
}

TEST_CASE("a transfer is whole after a crash at each step of its commit", "[transfers][transfer_crashes]") {
  const auto cases = crash_cases();
  // The stride spreads a short run over the shapes.
  constexpr std::size_t stride = 25;
  REQUIRE(std::gcd(stride, cases.size()) == 1);
  seeded::check_seeds(cases.size(), [&](std::uint64_t seed) {
    const auto& one = cases.at(seed * stride % cases.size());
    UNSCOPED_INFO(one.of.name << ", " << one.point << ", victim " << one.victim);
    return history_of([&](transfer_trial& bank) {
      bank.begin(8);
      commit_up_to(bank, one.of.plan, one.point);
      crash_and_repeat(bank, one.victim, one.of.plan);
    })(seed);
  });
}

TEST_CASE("a transfer is whole after a crash between any two scheduler steps",
          "[transfers][transfer_steps]") {
  seeded::check_seeds(10, history_of(crash_at_random_steps));
}

TEST_CASE("an aborted transfer stays aborted after a crash", "[transfers]") {
  for (std::size_t victim = 0; victim <= every_node; ++victim) {
    const auto play = [victim](transfer_trial& bank) {
      abort_before_the_decision(bank);
      reach(bank, "tx.fenced");
      crash_and_repeat(bank, victim, {{"in0", "in1"}, {"out0"}});
    };
    CAPTURE(victim);
    seeded::check_seeds(1, history_of(play));
  }
}

TEST_CASE("a journal erases the slots of a forgotten node, and keeps those of members", "[transfers]") {
  transfer_trial bank{1};
  const auto play = [&bank](trial& run) {
    bank.begin();
    const auto& node = bank.all.at(0);
    const auto slot_count = [&] {
      return read_transaction_records(node.node->context().store, {}).value().size();
    };
    for (const std::size_t client : {1U, 2U}) commit_through(bank, client, {{}, {"plain-out0"}});
    const auto gone = bank.all.at(2).node->context().number;
    bank.all.crash(2);
    bank.all.run_for(25s);
    CHECK(slot_count() == 2);
    node.part->network().post([&] { node.part->group().remove(gone, [](const result<void>&) {}); });
    run.await("a slot is erased", 30s, [&] { return slot_count() == 1; });
  };
  CHECK(bank.run.outcome_of(play) == std::string{});
}

TEST_CASE("transfers keep the sum through random faults", "[transfers][transfer_storm]") {
  std::map<std::optional<transaction_outcome>, std::size_t> totals;
  const auto play = [&](transfer_trial& bank) {
    transfer_storm(bank);
    for (const auto& one : bank.book.records) ++totals[one.reported];
  };
  const auto count = seeded::check_seeds(20, history_of(play));
  if (count < 20) return;
  CHECK(totals[transaction_outcome::committed] > 10 * count);
  CHECK(totals[transaction_outcome::aborted] != 0);
  CHECK(totals[transaction_outcome::unknown] != 0);
}

TEST_CASE("a seed repeats its history of transfers", "[transfers][repeatable]") {
  seeded::check_repeatable(history_of(transfer_storm));
}

TEST_CASE("the ledger of transfers catches each planted defect", "[transfers][defects]") {
  expect_caught("tx_split_batch", "the sum is kept", all_crash_after_the_decision);
  expect_caught("tx_no_fence", "the sum is kept", the_request_to_decide_is_late);
  expect_caught("tx_forgets_holds", "the sum is kept", a_participant_restarts_in_doubt);
  expect_caught("tx_no_slot_record", "each target has a transfer once", the_reply_is_lost_with_the_leader);
}

}  // namespace posthorn::cluster::simulated::transfers
