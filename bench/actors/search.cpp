// Measures searches for runs while the store grows by factors of ten.
//
// The runs are real, but have no steps. Each has a region out of two, and a customer who has ten runs within
// 10,000 starts. The first customer's runs fail. Every search finds the same number of runs at each size.
#include "counter.capnp.h"
#include "posthorn/slim/node.hpp"
#include "posthorn/slim/run_search.hpp"
#include "posthorn/slim/workflow_kind.hpp"

#include <CLI/CLI.hpp>

#include <algorithm>
#include <ctime>
#include <deque>
#include <filesystem>

namespace {

using namespace std::chrono_literals;
using counter::Answer, counter::Job;
using std::chrono::steady_clock, std::chrono::system_clock;

constexpr std::uint32_t first_size = 10'000;

posthorn::flow<Answer> order(posthorn::workflow& w, Job::Reader) {
  const auto number = std::stoul(std::string{w.id()});
  const auto customer = number / first_size * 1000 + number % 1000;
  w.set_attribute("customer", std::to_string(customer));
  w.set_attribute("region", number % 2 == 0 ? "eu" : "us");
  if (customer == 0) co_return w.fail("declined");
  co_return [](Answer::Builder) {};
}

double seconds_since(steady_clock::time_point begun) {
  return std::chrono::duration<double>(steady_clock::now() - begun).count();
}

void fill(posthorn::node& node, std::uint32_t from, std::uint32_t to) {
  constexpr std::size_t window = 2000;
  const auto begun = steady_clock::now();
  const auto cpu_before = std::clock();
  std::deque<decltype(node.ask_later<Job>("", 1h))> open;
  for (auto n = from; n < to || !open.empty();) {
    if (n < to && open.size() < window) {
      open.push_back(node.ask_later<Job>("order/" + std::to_string(n++), 1h));
    } else {
      open.front().get().value();
      open.pop_front();
    }
  }
  std::printf("%u runs: filled in %.1f s, with %.0f us of CPU time per run\n", to, seconds_since(begun),
              1e6 * static_cast<double>(std::clock() - cpu_before) / CLOCKS_PER_SEC / (to - from));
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

void study(const std::string& directory, std::uint32_t size_max) {
  const auto node =
      posthorn::node::start({.data_directory = directory, .log = [](auto, const auto&) {}}).value();
  node->add(posthorn::workflow_kind<Job, Answer>("order", order).idle_after(200ms)).value();
  std::optional<system_clock::time_point> early;
  for (std::uint32_t filled = 0, size = first_size; size <= size_max; filled = size, size *= 10) {
    fill(*node, filled, size);
    if (!early) early = system_clock::now();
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
  std::filesystem::remove_all(directory);
  study(directory, runs);
  std::filesystem::remove_all(directory);
} catch (const std::exception& e) {
  std::fprintf(stderr, "bench_search: %s\n", e.what());
  return 1;
}
