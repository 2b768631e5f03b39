// Measures searches for runs while the store grows by factors of ten, and the cost of writing the index.
//
// The first 10,000 runs are real. The others are copies of a completed one, with their own attributes and times,
// which are written straight to the journal. Each run has one of two regions, and a customer who has ten runs
// within 10,000 starts. The first customer's runs fail. Every search finds the same number of runs at each size.
#include "broker/broker.hpp"
#include "broker/node_context.hpp"
#include "broker/queues/writing/outgoing.hpp"
#include "counter.capnp.h"
#include "durable/encoding/flat_records.hpp"
#include "durable/turns/run_indexing.hpp"
#include "durable/workflow.capnp.h"
#include "posthorn/node.hpp"
#include "posthorn/run_search.hpp"
#include "posthorn/workflow_kind.hpp"

#include <CLI/CLI.hpp>

#include <algorithm>
#include <ctime>
#include <filesystem>

namespace {

using namespace std::chrono_literals;
using counter::Answer, counter::Job;
using std::chrono::steady_clock, std::chrono::system_clock;

constexpr std::uint32_t first_size = 10'000, batch_size = 1000;

std::string customer_of(std::uint64_t run) { return std::to_string(run / first_size * 1000 + run % 1000); }
const char* region_of(std::uint64_t run) { return run % 2 == 0 ? "eu" : "us"; }

posthorn::flow<Answer> order(posthorn::workflow& w, Job::Reader) {
  const auto number = std::stoul(std::string{w.id()});
  w.set_attribute("customer", customer_of(number));
  w.set_attribute("region", region_of(number));
  if (customer_of(number) == "0") co_return w.fail("declined");
  co_return [](Answer::Builder) {};
}

double seconds_since(steady_clock::time_point begun) {
  return std::chrono::duration<double>(steady_clock::now() - begun).count();
}

// Returns microseconds of CPU time per run.
double cpu_time_since(std::clock_t begun, std::uint32_t run_count) {
  return 1e6 * static_cast<double>(std::clock() - begun) / CLOCKS_PER_SEC / run_count;
}

auto start_node(const std::string& directory, std::uint32_t run_count) {
  std::filesystem::remove_all(directory);
  auto node = posthorn::node::start({.data_directory = directory, .log = [](auto, const auto&) {}}).value();
  node->add(posthorn::workflow_kind<Job, Answer>("order", order).idle_after(1h)).value();
  std::vector<decltype(node->ask_later<Job>("", 1h))> open;
  for (std::uint32_t n = 0; n < run_count; ++n) {
    open.push_back(node->ask_later<Job>("order/" + std::to_string(n), 1h));
    if (open.size() < batch_size) continue;
    for (auto& one : std::exchange(open, {})) one.get().value();
  }
  return node;
}

posthorn::actor_state copy_of(posthorn::actor_state run, std::uint32_t number,
                              posthorn::node_context& context) {
  using posthorn::stored_workflow::Run;
  capnp::MallocMessageBuilder message;
  message.setRoot(posthorn::workflows::record_reader(run.state).getRoot<Run>());
  auto record = message.getRoot<Run>();
  record.setStartedAt(context.clock.date());
  record.setEndedAt(record.getStartedAt() + 1);
  record.getAttributes()[0].setValue(customer_of(number));
  record.getAttributes()[1].setValue(region_of(number));
  run.state = posthorn::workflows::byte_vector(capnp::messageToFlatArray(message).asBytes());
  run.path = "/actors/order/" + std::to_string(number);
  run.mailbox = posthorn::node_context::next_id<posthorn::mailbox_id>(context.last_mailbox);
  return run;
}

void add_copies(posthorn::node& node, std::uint32_t from, std::uint32_t to, bool are_indexed = true) {
  auto& context = node.broker().context();
  const auto original = context.store.read_state("/actors/order/1").value().value();
  for (auto first = from; first < to; first += batch_size) {
    const auto batch = std::make_shared<posthorn::outgoing>();
    for (auto n = first; n < first + batch_size; ++n) {
      auto run = copy_of(original, n, context);
      posthorn::actor_entries entries{context, run.path};
      if (are_indexed) posthorn::update_run_index(posthorn::facts_of_run(run.state), entries);
      entries.commit_turn(batch->writes);
      batch->writes.states.push_back({std::move(run)});
    }
    const auto written = std::make_shared<std::promise<void>>();
    const auto is_written = written->get_future();
    context.journal->write({nullptr, {}, {}, batch, [written] { written->set_value(); }});
    is_written.wait();
  }
}

void measure_writes(const std::string& directory) {
  constexpr std::uint32_t count = 50'000;
  for (const bool are_indexed : {false, true, false, true}) {
    const auto node = start_node(directory, batch_size);
    const auto begun = std::clock();
    add_copies(*node, first_size, first_size + count, are_indexed);
    std::printf("a copy %s the index: %.1f us of CPU time\n", are_indexed ? "with" : "without",
                cpu_time_since(begun, count));
  }
}

void measure(posthorn::node& node, const char* name, const posthorn::run_filter& filter,
             std::size_t expected) {
  posthorn::run_page page;
  std::vector<double> times(101);
  for (auto& time : times) {
    const auto begun = steady_clock::now();
    page = posthorn::run_search{node}.page(filter).value();
    time = seconds_since(begun);
  }
  std::ranges::sort(times);
  std::printf("  %-34s %3zu found, %3zu rows examined, %.2f ms\n", name, page.runs.size(),
              static_cast<std::size_t>(page.examined), 1000 * times[times.size() / 2]);
  std::fflush(stdout);
  if (page.runs.size() != expected) throw std::runtime_error{"a search has found the wrong number of runs"};
}

void measure_searches(const std::string& directory, std::uint32_t size_max) {
  const auto begun = std::clock();
  const auto node = start_node(directory, first_size);
  std::printf("a real run: %.0f us of CPU time\n", cpu_time_since(begun, first_size));
  const auto early = system_clock::now();
  for (auto filled = first_size, size = first_size; size <= size_max; filled = size, size *= 10) {
    add_copies(*node, filled, size);
    std::printf("%u runs:\n", size);
    measure(*node, "the last customer", {"order", {{"customer", customer_of(size - 1)}}}, 10);
    measure(*node, "a customer", {"order", {{"customer", "42"}}}, 10);
    measure(*node, "a customer in a region", {"order", {{"customer", "42"}, {"region", "eu"}}}, 10);
    measure(*node, "failed in a region", {"order", {{"region", "eu"}}, {"failed"}}, 10);
    measure(*node, "the newest", {"order"}, 100);
    measure(*node, "started early in a region",
            {.workflow = "order", .attributes = {{"region", "us"}}, .started_before = early}, 100);
    measure(*node, "ended early in a region",
            {.workflow = "order", .attributes = {{"region", "us"}}, .ended_before = early}, 100);
  }
}

}  // namespace

int main(int argc, char** argv) try {
  CLI::App app{"Measures searches for runs."};
  std::string directory;
  std::uint32_t runs = 1'000'000;
  app.add_option("--data-dir", directory, "The store is created below it")->required();
  app.add_option("--runs", runs, "The largest size, a power of ten")
      ->check(CLI::Range(first_size, 100'000'000U));
  CLI11_PARSE(app, argc, argv);
  directory += "/bench-search";
  measure_writes(directory);
  measure_searches(directory, runs);
  std::filesystem::remove_all(directory);
} catch (const std::exception& e) {
  std::fprintf(stderr, "bench_search: %s\n", e.what());
  return 1;
}
