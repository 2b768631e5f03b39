// Tests the messages between many shards at once, and counts the Raft commits of workflow steps within one.
#include "bank.capnp.h"
#include "cluster/simulator/program_cluster.hpp"
#include "posthorn/test_cluster.hpp"
#include "posthorn/workflow_kind.hpp"

#include <catch2/catch_test_macros.hpp>

#include <cstdlib>

namespace shard_traffic {

using namespace std::chrono_literals;

constexpr int source_count = 8, sinks_per_source = 6;

std::string sink_of(std::string_view source, int number) {
  return "sink/" + std::string{source} + '-' + std::to_string(number);
}

// A source sends its next `amount` numbers to each of its sinks.
void send_numbers(posthorn::turn<bank::Account>& turn, bank::Deposit::Reader request) {
  for (auto left = request.getAmount(); left != 0; --left) {
    const auto number = turn.state().getBalance() + 1;
    turn.state().setBalance(number);
    for (int sink = 0; sink < sinks_per_source; ++sink)
      turn.send<bank::Deposit>(sink_of(turn.id(), sink), [number](auto out) { out.setAmount(number); });
  }
}

// A sink counts in `transfers` each number that is not the next one.
void check_number(posthorn::turn<bank::Account>& turn, bank::Deposit::Reader number) {
  auto state = turn.state();
  if (number.getAmount() != state.getBalance() + 1) state.setTransfers(state.getTransfers() + 1);
  state.setBalance(number.getAmount());
}

// SIMULATOR_COUNT=100 runs more seeds.
TEST_CASE("messages between all pairs of shards arrive once and in order in a storm", "[shard_traffic]") {
  const char* const count = std::getenv("SIMULATOR_COUNT");
  for (std::uint64_t seed = 1; seed <= (count != nullptr ? std::stoull(count) : 1); ++seed) {
    INFO("seed " << seed);
    posthorn::test_cluster c{{.nodes = 3, .seed = seed}};
    c.add(posthorn::service("mesh").shards(6).with(
        posthorn::durable<bank::Account>("source").on<bank::Deposit>(send_numbers),
        posthorn::durable<bank::Account>("sink").on<bank::Deposit>(check_number)));
    const auto send_to_all = [&c] {
      for (int source = 0; source < source_count; ++source)
        c.send<bank::Deposit>("source/" + std::to_string(source), [](auto out) { out.setAmount(2); });
    };
    // The crashes come at different points of the parcels' way.
    for (int round = 0; round < 6; ++round) {
      for (int burst = 0; burst < 3 + round; ++burst) {
        send_to_all();
        c.advance(4ms);
      }
      c.crash(1 + round % 3);
      send_to_all();
      c.repair();
    }
    c.storm(10s, send_to_all);

    for (int source = 0; source < source_count; ++source) {
      const auto id = std::to_string(source);
      const auto sent = c.state<bank::Account>("source/" + id)->getBalance();
      CHECK(sent > 20);
      for (int sink = 0; sink < sinks_per_source; ++sink) {
        INFO(sink_of(id, sink));
        auto state = c.state<bank::Account>(sink_of(id, sink));
        CHECK(state->getBalance() == sent);
        CHECK(state->getTransfers() == 0);
      }
    }
  }
}

constexpr std::size_t step_count = 20;

posthorn::flow<bank::Balance> take_steps(posthorn::workflow& w) {
  const auto one = [](auto out) { out.setAmount(1); };
  for (std::size_t step = 0; step < step_count; ++step) {
    const auto done = co_await w.call<bank::Deposit, bank::Balance>("step", one);
    if (done->getAmount() != 1) co_return w.fail("a step has a wrong result");
  }
  co_return one;
}

TEST_CASE("a workflow step with an activity in the same shard takes one Raft commit", "[shard_traffic]") {
  std::vector<std::int64_t> commits;  // Each call of the activity adds the total of all nodes.
  posthorn::cluster::simulated::program_cluster c{{.nodes = 3}};
  const auto step = [&](posthorn::activity_call&, bank::Deposit::Reader, bank::Balance::Builder out) {
    auto& total = commits.emplace_back();
    for (const auto& one : c.all.machines) total += one.running->node->context().counters.commits->value();
    out.setAmount(1);
  };
  const auto body = [](posthorn::workflow& w, bank::Deposit::Reader) { return take_steps(w); };
  const auto parts = posthorn::detail::collect(posthorn::service("steps").shards(2).with(
      posthorn::workflow_kind<bank::Deposit, bank::Balance>("run", body),
      posthorn::activity<bank::Deposit, bank::Balance>("step", step)));
  c.add([kinds = parts.kinds](int) { return posthorn::program_parts{kinds}; });
  c.run_for(2s);

  c.all.at(0).set_clock();
  const posthorn::detail::no_fields empty{};
  const auto sent = posthorn::detail::with_message<bank::Deposit>(
      empty,
      [&](const posthorn::typed_message& start) { return c.client_at(0)->publish_raw("", "run/1", start); });
  REQUIRE(c.run_until(10s, [&] { return commits.size() == step_count; }));

  std::size_t single_count = 0;
  CAPTURE(commits);
  for (std::size_t next = 1; next < step_count; ++next) {
    CHECK(commits[next] > commits[next - 1]);
    if (commits[next] == commits[next - 1] + 1) ++single_count;
  }
  // The total includes a few commits for which no step waits.
  CHECK(single_count >= step_count - 5);
}

}  // namespace shard_traffic
