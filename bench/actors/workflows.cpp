// Measures workflows: against the same turns written by hand, by the number of steps, and while they sleep.
//
// Each measurement runs in a child process with a new store, and the two sides of a comparison alternate.
#include "counter.capnp.h"
#include "posthorn/node.hpp"
#include "posthorn/workflow_kind.hpp"

#include <CLI/CLI.hpp>

#include <malloc.h>
#include <sys/wait.h>
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <ctime>
#include <deque>
#include <filesystem>
#include <fstream>
#include <thread>

namespace {

using namespace std::chrono_literals;
using counter::Answer, counter::Ask, counter::ByHand, counter::Counter, counter::Job, counter::Late;

struct load {
  bool is_by_hand = false;
  std::uint32_t runs = 0, steps = 0;  // without steps, each run sleeps for a year
  bool calls_activity = false;
};

struct cost {
  double seconds = 0, cpu_seconds = 0, heap_bytes = 0, written_bytes = 0;
};

std::string counter_of(std::string_view id) {
  return "counter/" + std::to_string(std::stoul(std::string{id}) % 1000);
}

posthorn::flow<Answer> job(posthorn::workflow& w, Job::Reader wish) {
  if (wish.getSteps() == 0) co_await w.sleep(365 * 24h);
  for (std::uint32_t n = 0; n < wish.getSteps(); ++n) {
    if (!co_await w.ask<Ask, Answer>(counter_of(w.id()), 1h)) co_return w.fail("no answer");
  }
  co_return [](Answer::Builder) {};
}

posthorn::flow<Answer> calling_job(posthorn::workflow& w, Job::Reader wish) {
  for (std::uint32_t n = 0; n < wish.getSteps(); ++n) {
    if (!co_await w.call<Ask, Answer>("step", [](auto) {})) co_return w.fail("no result");
  }
  co_return [](Answer::Builder) {};
}

// Returns the bytes that this process has passed to write calls.
double bytes_written() {
  std::ifstream counters{"/proc/self/io"};
  std::string name;
  for (double count = 0; counters >> name >> count;) {
    if (name == "wchar:") return count;
  }
  return 0;
}

// The same as a state machine: it asks with a deadline, replies at its end, and is forgotten after a week.
auto job_by_hand(bool sleeps) {
  using turn = posthorn::turn<ByHand>;
  const auto go_on = [](turn& t) {
    if (t.state().getLeft() == 0) return t.reply<Answer>(t.state().getCaller(), [](auto) {});
    t.state().setLeft(t.state().getLeft() - 1);
    t.ask<Ask, Late>(counter_of(t.id()), 1h);
  };
  return posthorn::durable<ByHand>("job")
      .on<Job>([go_on](turn& t, Job::Reader wish) {
        t.state().setCaller(t.defer());
        t.state().setLeft(wish.getSteps());
        wish.getSteps() == 0 ? t.remind<Late>("sleep", 365 * 24h) : go_on(t);
      })
      .on<Answer>([go_on](turn& t, Answer::Reader) { go_on(t); })
      .on<Late>([](turn& t, Late::Reader) { t.reply_error(t.state().getCaller().cStr(), "no answer"); })
      .forget_after(sleeps ? 0h : 7 * 24h)
      .idle_after(1s);
}

template <class Start>
void with_window(std::uint32_t count, const Start& start) {
  constexpr std::size_t window = 1000;
  std::deque<decltype(start(std::string{}))> open;
  for (std::uint32_t n = 0; n < count || !open.empty();) {
    if (n < count && open.size() < window) {
      open.push_back(start("job/" + std::to_string(n++)));
    } else {
      open.front().get().value();
      open.pop_front();
    }
  }
}

cost measure(const std::string& directory, const load& what) {
  const auto node =
      posthorn::node::start({.data_directory = directory, .log = [](auto, const auto&) {}}).value();
  const auto counters =
      posthorn::durable<Counter>("counter").on<Ask>([](posthorn::turn<Counter>& t, Ask::Reader) {
        t.state().setCount(t.state().getCount() + 1);
        t.reply<Answer>();
      });
  const auto workflow =
      posthorn::workflow_kind<Job, Answer>("job", what.calls_activity ? calling_job : job).idle_after(1s);
  if (what.calls_activity)
    node->add(posthorn::activity<Ask, Answer>("step",
                                              [](posthorn::activity_call&, Ask::Reader, Answer::Builder) {}))
        .value();
  (what.is_by_hand ? node->add(counters, job_by_hand(what.steps == 0)) : node->add(counters, workflow))
      .value();
  const auto fill = [&](Job::Builder wish) { wish.setSteps(what.steps); };
  const auto heap = [] { return static_cast<double>(mallinfo2().uordblks + mallinfo2().hblkhd); };
  const auto heap_before = heap();
  const auto written_before = bytes_written();
  const auto cpu_before = std::clock();
  const auto begun = std::chrono::steady_clock::now();
  if (what.steps == 0) {
    with_window(what.runs, [&](const std::string& name) { return node->send<Job>(name, fill); });
    std::this_thread::sleep_for(10s);
  } else {
    with_window(what.runs, [&](const std::string& name) { return node->ask_later<Job>(name, 1h, fill); });
  }
  return {std::chrono::duration<double>(std::chrono::steady_clock::now() - begun).count(),
          static_cast<double>(std::clock() - cpu_before) / CLOCKS_PER_SEC, heap() - heap_before,
          bytes_written() - written_before};
}

cost measure_in_child(const std::string& directory, const load& what) {
  std::filesystem::remove_all(directory);
  int ends[2];
  if (::pipe(ends) != 0) throw std::runtime_error{"cannot create a pipe"};
  cost out;
  const auto child = ::fork();
  if (child == 0) {
    out = measure(directory, what);
    ::_exit(::write(ends[1], &out, sizeof out) == sizeof out ? 0 : 1);
  }
  ::close(ends[1]);
  const bool has_result = ::read(ends[0], &out, sizeof out) == sizeof out;
  ::close(ends[0]);
  ::waitpid(child, nullptr, 0);
  std::filesystem::remove_all(directory);
  if (!has_result) throw std::runtime_error{"a measurement has failed"};
  return out;
}

// Returns the medians of both loads.
std::array<cost, 2> compare(const std::string& directory, unsigned rounds, const std::array<load, 2>& loads) {
  std::array<std::vector<cost>, 2> all;
  for (unsigned n = 0; n < 2 * rounds; ++n) all[n % 2].push_back(measure_in_child(directory, loads[n % 2]));
  std::array<cost, 2> out;
  for (std::size_t side = 0; side < 2; ++side) {
    for (const auto figure : {&cost::seconds, &cost::cpu_seconds, &cost::heap_bytes, &cost::written_bytes}) {
      std::ranges::sort(all[side], {}, figure);
      out[side].*figure = all[side][rounds / 2].*figure;
    }
  }
  return out;
}

void print_times(const char* what, const std::array<cost, 2>& both) {
  std::printf("%s: %.2f s against %.2f s (%.2f times); CPU %.2f s against %.2f s (%.2f times)\n", what,
              both[0].seconds, both[1].seconds, both[0].seconds / both[1].seconds, both[0].cpu_seconds,
              both[1].cpu_seconds, both[0].cpu_seconds / both[1].cpu_seconds);
  std::fflush(stdout);
}

void print_step_costs(const std::string& directory, unsigned rounds) {
  const std::array<load, 2> loads{{{false, 1, 500, true}, {false, 1, 5000, true}}};
  const auto both = compare(directory, rounds, loads);
  for (std::size_t side = 0; side < 2; ++side) {
    const auto steps = loads[side].steps;
    std::printf("each of %u calls of one run: %.0f us, CPU %.0f us, %.0f bytes written\n", steps,
                1e6 * both[side].seconds / steps, 1e6 * both[side].cpu_seconds / steps,
                both[side].written_bytes / steps);
  }
  std::fflush(stdout);
}

}  // namespace

int main(int argc, char** argv) try {
  CLI::App app{"Measures workflows."};
  std::string directory;
  std::vector<std::string> cases{"hand", "steps", "history", "sleepers"};
  unsigned rounds = 5;
  std::uint32_t runs = 20'000, sleepers = 1'000'000;
  app.add_option("--data-dir", directory, "The stores are created below it")->required();
  app.add_option("--case", cases, "hand, steps, history, sleepers")
      ->delimiter(',')
      ->check(CLI::IsMember(cases));
  app.add_option("--rounds", rounds, "Measurements of each side, except for sleepers")
      ->check(CLI::PositiveNumber);
  app.add_option("--runs", runs, "Runs of three steps");
  app.add_option("--sleepers", sleepers, "Sleeping runs");
  CLI11_PARSE(app, argc, argv);
  directory += "/bench-workflows";
  for (const auto& name : cases) {
    if (name == "hand")
      print_times("three steps, as a workflow against by hand",
                  compare(directory, rounds, {{{false, runs, 3}, {true, runs, 3}}}));
    if (name == "steps")
      print_times("one run of 10,000 steps against 1,000",
                  compare(directory, rounds, {{{false, 1, 10'000}, {false, 1, 1000}}}));
    if (name == "history") print_step_costs(directory, rounds);
    if (name != "sleepers") continue;
    const auto both = compare(directory, 1, {{{false, sleepers, 0}, {true, sleepers, 0}}});
    std::printf("heap for %u sleeping runs: %.1f MiB, against %.1f MiB for as many sleeping actors\n",
                sleepers, both[0].heap_bytes / (1 << 20), both[1].heap_bytes / (1 << 20));
  }
} catch (const std::exception& e) {
  std::fprintf(stderr, "bench_workflows: %s\n", e.what());
  return 1;
}
