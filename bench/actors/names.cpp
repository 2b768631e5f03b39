// Measures the disk and memory that ended runs need after their retention, and what their names add to a start.
//
// A sample of real runs passes its retention in virtual time, and must leave nothing but names. Real runs would take hours
// for the rest, so the function that such a run calls writes the other names straight to the journal. It writes them in a
// hundred ranges of shard positions, and in random order within each. That fills the pages as real runs do, and each commit
// changes few of them.
#include "broker/broker.hpp"
#include "broker/node_context.hpp"
#include "broker/queues/writing/outgoing.hpp"
#include "counter.capnp.h"
#include "durable/kinds/kept_names.hpp"
#include "durable/kinds/kind_table.hpp"
#include "posthorn/node.hpp"
#include "posthorn/testing.hpp"
#include "posthorn/workflow_kind.hpp"

#include <CLI/CLI.hpp>

#include <sys/wait.h>
#include <unistd.h>

#include <cstdio>
#include <ctime>
#include <filesystem>
#include <fstream>
#include <future>
#include <thread>

namespace {

using namespace std::chrono_literals;
using counter::Answer, counter::Job;

constexpr std::uint32_t sample_size = 2000, range_count = 100, names_per_commit = 10'000;

posthorn::flow<Answer> invoice(posthorn::workflow&, Job::Reader) {
  co_return [](Answer::Builder) {};
}

auto invoices() { return posthorn::workflow_kind<Job, Answer>("invoice", invoice); }
std::string id_of(std::uint32_t run) { return "customer-" + std::to_string(run) + "-2030-01"; }
std::string name_of_run(std::uint32_t run) { return "invoice/" + id_of(run); }

posthorn::kept_names names_in(const posthorn::node_context& context) {
  return {context, *posthorn::kinds_of(context).find_kind("invoice"), posthorn::group_id{}};
}

auto start_node(const std::string& directory) {
  auto node = posthorn::node::start({.data_directory = directory, .log = [](auto, const auto&) {}}).value();
  node->add(invoices()).value();
  return node;
}

void check_real_runs() {
  posthorn::test_node node;
  node.add(invoices());
  for (std::uint32_t n = 0; n < sample_size; ++n) node.send<Job>(name_of_run(n));
  node.advance(8 * 24h);
  const auto& context = node.broker().context();
  const auto name_count = names_in(context).page("", sample_size + 1).size();
  const auto actor_count = context.store.actor_paths("/actors/invoice/", "", sample_size).value().size();
  std::printf("%u real runs have left %zu names and %zu actors\n", sample_size, name_count, actor_count);
  if (name_count != sample_size || actor_count != 0) throw std::runtime_error{"they must leave only names"};
}

void fill_store(const std::string& directory, std::uint32_t count) {
  std::vector<std::vector<std::uint32_t>> ranges(range_count);
  for (std::uint32_t n = 0; n < count; ++n)
    ranges.at(std::uint64_t{posthorn::shard_position({}, id_of(n))} * range_count >> 32U).push_back(n);
  const auto node = start_node(directory);
  auto& context = node->broker().context();
  const auto names = names_in(context);
  const auto until = context.clock.date() + std::chrono::milliseconds{393 * 24h}.count();
  for (const auto& range : ranges) {
    for (std::size_t next = 0; next < range.size();) {
      const auto batch = std::make_shared<posthorn::outgoing>();
      for (; next < range.size() && batch->writes.entries.size() < names_per_commit; ++next)
        names.add(name_of_run(range[next]), until, batch->writes);
      const auto written = std::make_shared<std::promise<void>>();
      const auto is_written = written->get_future();
      context.journal->write({nullptr, {}, {}, batch, [written] { written->set_value(); }});
      is_written.wait();
    }
  }
}

double mebibytes_in_status(const std::string& field) {
  std::ifstream status{"/proc/self/status"};
  for (std::string line; std::getline(status, line);) {
    if (line.starts_with(field)) return std::stod(line.substr(field.size())) / 1024;
  }
  return 0;
}

void measure_store(const std::string& directory, std::uint32_t count) {
  constexpr std::uint32_t run_count = 20'000, window = 1000;
  const auto size = static_cast<double>(std::filesystem::file_size(directory + "/data.mdb"));
  std::printf("%u names: data.mdb has %.1f MiB", count, size / 1024 / 1024);
  if (count != 0) std::printf(", %.1f bytes for each", size / count);
  const auto node = start_node(directory);
  // The node is looking for old names meanwhile.
  std::this_thread::sleep_for(5s);
  std::printf("; %.1f MiB of own memory, %.1f MiB of mapped files", mebibytes_in_status("RssAnon:"),
              mebibytes_in_status("RssFile:"));
  for (std::uint32_t n = 0; n < count; n += count / 100 + 1) {
    if (node->ask_later<Job>(name_of_run(n), 1min).get()) throw std::runtime_error{"a name was not refused"};
  }
  const auto begun = std::clock();
  std::vector<decltype(node->ask_later<Job>("", 1h))> open;
  for (std::uint32_t n = 0; n < run_count; ++n) {
    open.push_back(node->ask_later<Job>(name_of_run(count + n), 1h));
    if (open.size() < window) continue;
    for (auto& one : std::exchange(open, {})) one.get().value();
  }
  std::printf("; a new run takes %.0f us of CPU time\n",
              1e6 * static_cast<double>(std::clock() - begun) / CLOCKS_PER_SEC / run_count);
}

// Each part has a process of its own, so that none counts the memory of another.
void in_child(const std::function<void()>& work) {
  const auto child = ::fork();
  if (child == 0) {
    try {
      work();
    } catch (const std::exception& e) {
      std::fprintf(stderr, "bench_names: %s\n", e.what());
      ::_exit(1);
    }
    std::fflush(stdout);
    ::_exit(0);
  }
  int status = 1;
  if (child < 0 || ::waitpid(child, &status, 0) != child || status != 0)
    throw std::runtime_error{"a measurement has failed"};
}

}  // namespace

int main(int argc, char** argv) try {
  CLI::App app{"Measures the names of ended runs."};
  std::string directory;
  std::uint32_t runs = 10'000'000;
  app.add_option("--data-dir", directory, "The store is created below it")->required();
  app.add_option("--runs", runs, "The number of ended runs")->check(CLI::Range(1U, 1'000'000'000U));
  CLI11_PARSE(app, argc, argv);
  directory += "/bench-names";
  in_child(check_real_runs);
  for (const auto count : {0U, runs}) {
    std::filesystem::remove_all(directory);
    in_child([&] { fill_store(directory, count); });
    in_child([&] { measure_store(directory, count); });
  }
  std::filesystem::remove_all(directory);
} catch (const std::exception& e) {
  std::fprintf(stderr, "bench_names: %s\n", e.what());
  return 1;
}
