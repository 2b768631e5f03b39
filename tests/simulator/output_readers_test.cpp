// Readers follow outputs through failed attempts, crashes, failovers, splits and restores.
//
// Each value says which part of a story it belongs to, which execution of the code wrote it, and its place among that
// execution's values. So a reader can check each event at once. A run's result names the executions that succeeded, and an
// actor's state repeats its values. These give the values with which each reader must end.
//
// Local steps take virtual time, so a fault can end them between two values. An activity takes none here, so the node drops
// the values of its failed attempts before it stores them. tests/client/live_client_test.cpp has their retraction.
#include "bank.capnp.h"
#include "cluster/succession/successions.hpp"
#include "posthorn/test_cluster.hpp"
#include "posthorn/workflow_kind.hpp"
#include "tests/persist/scratch.hpp"
#include "tests/simulated_worker/simulated_worker.hpp"
#include "tests/simulator/seeded_runs.hpp"

#include <catch2/catch_test_macros.hpp>

#include <sstream>

namespace output_readers_test {

using namespace posthorn;
using namespace std::chrono_literals;
using cluster::simulated::dice;
using cluster::simulated::timeline;

namespace {

constexpr output_handle<std::string> text{"text"};
constexpr activity_handle<bank::Balance(bank::Deposit)> narrate{"narrate"};
constexpr std::int64_t part_count = 6, value_count = 3, attempts_max = 3;
constexpr retry_policy retries{.attempts_max = attempts_max, .first_delay = 60ms, .delay_max = 200ms};

constexpr const char* no_gap = "a reader sees no gap and no duplicate";
constexpr const char* retracts_first = "an attempt is retracted before the next one writes";
constexpr const char* no_needless_reset = "only a restore resets a reader";
constexpr const char* ends_right = "a reader ends with the values of the successful attempts";

// It is global because a local step cannot capture. No restore takes it back.
std::int64_t last_execution = 0;

// --- the program ----------------------------------------------------------------------------------------------------

struct mark {
  std::int64_t part = 0, execution = 0, index = 0;

  [[nodiscard]] std::string text() const {
    return std::to_string(part) + ' ' + std::to_string(execution) + ' ' + std::to_string(index) + ';';
  }
  static mark in(const std::string& text) {
    mark out;
    std::istringstream{text} >> out.part >> out.execution >> out.index;
    return out;
  }
};

// `plan` is the part times 10, plus the number of attempts that fail. Returns the execution.
std::int64_t tell(activity_call& call, std::int64_t plan, bool takes_time) {
  const auto execution = ++last_execution;
  const bool fails = call.attempts() < plan % 10;
  for (std::int64_t index = 0; index < (fails ? 1 + execution % value_count : value_count); ++index) {
    if (!call.write(text, mark{plan / 10, execution, index}.text()) ||
        (takes_time && !simulated_worker::sleep(80ms)))
      throw std::runtime_error{"this attempt is stopped"};
  }
  if (fails) throw std::runtime_error{"this attempt fails"};
  return execution;
}

// The result has all values that must stay.
flow<bank::Line> tell_story(workflow& w, bank::Deposit::Reader input) {
  dice chance{static_cast<std::uint64_t>(input.getAmount())};
  std::string kept;
  for (std::int64_t part = 0; part < part_count; ++part) {
    w.write(text, mark{part}.text());
    kept += mark{part}.text();
    const auto plan = part * 10 + static_cast<std::int64_t>(chance.below(attempts_max + 1));
    std::int64_t execution = 0;
    if (chance.one_in(3)) {
      const auto fill = [plan](bank::Deposit::Builder out) { out.setAmount(plan); };
      const auto told = co_await w.call(narrate, fill).retry(retries);
      if (told) execution = told->getAmount();
    } else {
      try {
        const auto step = [](activity_call& call, std::int64_t given) {
          return tell(call, given, /*takes_time=*/true);
        };
        execution = co_await w.step("tell", step, plan).retry(retries);
      } catch (const workflow_failure&) {
        execution = 0;
      }
    }
    for (std::int64_t index = 0; execution != 0 && index < value_count; ++index)
      kept += mark{part, execution, index}.text();
    co_await w.sleep(chance.up_to(400));
  }
  co_return [kept](bank::Line::Builder out) { out.setText(kept); };
}

service tales() {
  const auto note = [](turn<bank::Notes>& t, bank::Fail::Reader plan) {
    const std::string before = t.state().getText().cStr();
    const auto value = mark{std::ranges::count(before, ';'), ++last_execution}.text();
    t.write(text, value);
    t.state().setText(before + value);
    if (t.attempts() < plan.getTimes()) throw std::runtime_error{"this turn fails"};
  };
  const auto tell_part = [](activity_call& call, bank::Deposit::Reader plan, bank::Balance::Builder out) {
    out.setAmount(tell(call, plan.getAmount(), /*takes_time=*/false));
  };
  return service("tales").shards(1).with(
      workflow_kind<bank::Deposit, bank::Line>("story", tell_story).output(text).idle_after(300ms),
      activity<bank::Deposit, bank::Balance>(std::string{narrate.name()}, tell_part),
      durable<bank::Notes>("diary").output(text).on<bank::Fail>(note).idle_after(300ms));
}

// --- the readers ----------------------------------------------------------------------------------------------------

struct reader {
  std::string name;
  std::size_t rarity;  // It polls in one of this many rounds.
  std::string cursor{};
  std::vector<std::pair<std::uint64_t, mark>> values{};  // with their attempts
  bool has_ended = false, may_be_reset = false;

  void require(bool holds, const char* promise, const std::string& detail = {}) const {
    if (!holds) throw std::runtime_error{promise + (": " + name + " has '" + shown() + "' " + detail)};
  }
  [[nodiscard]] std::string shown() const {
    std::string out;
    for (const auto& one : values) out += one.second.text();
    return out;
  }

  void append(std::uint64_t attempt, const mark& next) {
    const auto is_heading = [](const auto& one) { return one.first == 0; };
    const auto headings = std::ranges::count_if(values, is_heading);
    const auto since_heading = std::find_if(values.rbegin(), values.rend(), is_heading) - values.rbegin();
    const auto detail = "and gets '" + next.text() + "'";
    if (attempt == 0) {
      require(next.part == headings && next.index == 0, no_gap, detail);
    } else {
      require(next.part + 1 == headings, no_gap, detail);
      require(since_heading == 0 || values.back().second.execution == next.execution, retracts_first, detail);
      require(next.index == since_heading, no_gap, detail);
    }
    values.emplace_back(attempt, next);
  }

  // Returns false if there was nothing new, or no answer.
  bool poll(const stored_outputs& outputs, timeline& counts) {
    const auto events = outputs.read(name, text, cursor);
    if (!events) require(events.error().code != errc::corrupted, no_gap, events.error().text);
    if (!events || events->empty()) return false;
    for (const auto& event : *events) {
      cursor = event.cursor;
      has_ended = event.type == output_event_type::end;
      if (has_ended) require(event.state == "completed", ends_right, "and the end " + event.state);
      if (event.type == output_event_type::value) append(event.attempt, mark::in(*event.value));
      if (event.type == output_event_type::retract) {
        counts.totals["retracted"] +=
            std::erase_if(values, [&event](const auto& one) { return one.first == event.attempt; });
      }
      if (event.type == output_event_type::reset) {
        require(std::exchange(may_be_reset, false), no_needless_reset);
        values.clear();
        ++counts.totals["resets"];
      }
    }
    return !has_ended;
  }
};

// The same readers and writers work with a `test_node` and a `test_cluster`.
class audience {
public:
  explicit audience(std::uint64_t seed) : outcome{{seed}} {
    last_execution = 0;
    for (const auto* const name : {"story/1", "story/2", "story/3", "diary/1", "diary/2"}) {
      if (std::string_view{name}.starts_with("story/"))
        plans_[name] = static_cast<std::int64_t>(outcome.chance.below(1'000'000));
      for (const std::size_t rarity : {2U, 12U}) readers_.push_back({name, rarity});
    }
  }

  // A start is repeated now and then, because it may be lost.
  template <class Site>
  void play_round(Site& site) {
    auto& chance = outcome.chance;
    for (const auto& [name, plan] : plans_) {
      if (chance.one_in(6)) (void)site.template send<bank::Deposit>(name, input_of(plan));
    }
    const auto failures = [times = chance.one_in(4) ? 1U : 0U](auto out) { out.setTimes(times); };
    (void)site.template send<bank::Fail>(chance.one_in(2) ? "diary/1" : "diary/2", failures);
    for (auto& one : readers_) {
      if (!one.has_ended && chance.one_in(one.rarity)) (void)one.poll(stored_outputs{site}, outcome);
    }
  }

  // A reader that has ended reads again, as after the reload of a page.
  void on_restore() {
    for (auto& one : readers_) {
      one.may_be_reset = true;
      one.has_ended = false;
    }
  }

  template <class Site>
  void finish(Site& site) {
    std::map<std::string, std::string> expected;
    for (const auto& [name, plan] : plans_)
      expected[name] = site.template ask<bank::Deposit, bank::Line>(name, input_of(plan), 60s)->getText();
    site.advance(2s);
    for (const auto* const name : {"diary/1", "diary/2"})
      expected[name] = site.template state<bank::Notes>(name)->getText();
    for (const auto& [name, values] : expected) readers_.push_back({name, 1});
    for (auto& one : readers_) {
      while (!one.has_ended && one.poll(stored_outputs{site}, outcome)) continue;
      one.require(one.shown() == expected.at(one.name), ends_right,
                  "and not '" + expected.at(one.name) + "'");
      one.require(one.has_ended == plans_.contains(one.name), ends_right, "and the wrong end");
    }
  }

  timeline outcome;

private:
  static auto input_of(std::int64_t plan) -> std::function<void(bank::Deposit::Builder)> {
    return [plan](bank::Deposit::Builder out) { out.setAmount(plan); };
  }

  std::map<std::string, std::int64_t> plans_;
  std::vector<reader> readers_;
};

template <class Play>
timeline history_of(std::uint64_t seed, const Play& play) {
  const simulated_worker::timed_steps timed;
  audience all{seed};
  try {
    play(all);
  } catch (const std::exception& why) {
    all.outcome.failure = why.what();
  }
  return all.outcome;
}

// --- a cluster: failovers and splits --------------------------------------------------------------------------------

class splitting_cluster : public test_cluster {
public:
  splitting_cluster(std::uint64_t seed, const std::string& defect)
      : test_cluster{{.seed = seed, .trace = std::getenv("SIMULATOR_TRACE") != nullptr}} {
    auto& all = machines();
    for (const auto& one : all.machines) one.running->node->context().faults.in_workflows = defect;
    all.on_ready = [defect, before = all.on_ready](auto& ready) {
      ready.node->context().faults.in_workflows = defect;
      before(ready);
    };
    add(tales());
  }

  // The request may be lost with its node.
  void ask_for_shards(std::uint32_t count) {
    auto& all = machines();
    auto* const node = all.machines[all.time.chance.below(all.machines.size())].running;
    if (node == nullptr || !node->is_ready) return;
    node->wires->post([node, count] { node->part->successors().split("tales", count, [](const auto&) {}); });
  }
  // Returns the number of shards that some running node knows.
  [[nodiscard]] std::size_t shard_count() {
    std::size_t out = 0;
    for (const auto& one : machines().machines) {
      if (one.running == nullptr || !one.running->is_ready) continue;
      if (const auto placement = one.running->node->access()->placement_of("story"))
        out = std::max(out, placement->groups.size());
    }
    return out;
  }
};

timeline history_in_cluster(std::uint64_t seed, const std::string& defect = {}) {
  return history_of(seed, [&](audience& all) {
    splitting_cluster site{seed, defect};
    auto& totals = all.outcome.totals;
    const auto play_round = [&] {
      all.play_round(site);
      if (site.shard_count() < 3 && all.outcome.chance.one_in(8))
        site.ask_for_shards(static_cast<std::uint32_t>(site.shard_count()) + 1);
    };
    // A storm ends with a repair, so several short ones let the runs advance between faults.
    for (int count = 0; count < 2; ++count) {
      const auto faults = site.storm(4s, play_round, 100ms);
      totals["faults"] += faults.crashes + faults.partitions + faults.pauses;
    }
    totals["splits"] += site.shard_count() - 1;
    all.finish(site);
  });
}

// --- a standalone node: crashes and restores ------------------------------------------------------------------------

timeline history_with_restores(std::uint64_t seed, const std::string& defect = {}) {
  namespace fs = std::filesystem;
  return history_of(seed, [&](audience& all) {
    auto& chance = all.outcome.chance;
    const scratch_directory store, backup;
    std::optional<test_node> site;
    test_settings settings{.directory = store.path(), .defects = {.in_workflows = defect}};
    // Ends the node like a crash, and replaces the files in one directory by those in another.
    const auto restart_after_copy = [&](const fs::path& from, const fs::path& to) {
      if (site) settings.start_at = site->now();
      site.reset();
      fs::remove_all(to);
      fs::copy(from, to, fs::copy_options::recursive);
      settings.seed = chance.below(1'000'000'000);
      site.emplace(settings).add(tales());
    };
    const auto play = [&](std::size_t rounds) {
      for (; rounds > 0; --rounds) {
        all.play_round(*site);
        if (chance.one_in(8)) site->fail_at(fault_points[chance.below(std::size(fault_points))]);
        site->advance(chance.up_to(200));
        site->fail_at(fault_points[0], 0);
        if (!site->has_crashed()) continue;
        site->crash_and_restart(100ms);
        ++all.outcome.totals["faults"];
      }
    };
    restart_after_copy(store.path(), backup.path());
    for (int count = 0; count < 2; ++count) {
      play(3 + chance.below(8));
      restart_after_copy(store.path(), backup.path());
      play(5 + chance.below(10));
      restart_after_copy(backup.path(), store.path());
      all.on_restore();
    }
    play(10);
    all.finish(*site);
  });
}

// Returns the sums of what the histories have counted.
auto check_histories(std::uint64_t usual_count, timeline (*play)(std::uint64_t, const std::string&)) {
  decltype(timeline::totals) totals;
  cluster::simulated::seeded::check_seeds(usual_count, [&](std::uint64_t seed) {
    auto history = play(seed, {});
    for (const auto& [name, count] : history.totals) totals[name] += count;
    return history;
  });
  return totals;
}

}  // namespace

TEST_CASE("readers of outputs stay exact through retries, failovers and splits", "[output-readers]") {
  auto totals = check_histories(8, history_in_cluster);
  if (std::getenv("SIMULATOR_SEED") != nullptr) return;
  for (const auto* const what : {"retracted", "faults", "splits"}) {
    INFO(what);
    CHECK(totals[what] > 0);
  }
}

TEST_CASE("readers of outputs stay exact through retries, crashes and restores", "[output-readers]") {
  auto totals = check_histories(30, history_with_restores);
  if (std::getenv("SIMULATOR_SEED") != nullptr) return;
  for (const auto* const what : {"retracted", "resets"}) {
    INFO(what);
    CHECK(totals[what] > 0);
  }
}

TEST_CASE("readers of outputs show each planted defect", "[output-readers][defects]") {
  const auto first_failure = [](const auto& play, const char* defect) {
    std::string found;
    for (std::uint64_t seed = 1; seed <= 5 && found.empty(); ++seed) found = play(seed, defect).failure;
    UNSCOPED_INFO(defect << ": " << found);
    return found;
  };
  const auto breaks_promise = [](const std::string& failure) {
    return std::ranges::any_of(std::array{no_gap, retracts_first, ends_right}, [&](const char* promise) {
      return failure.find(promise) != std::string::npos;
    });
  };
  CHECK(breaks_promise(first_failure(history_in_cluster, "no_retraction")));
  CHECK(breaks_promise(first_failure(history_with_restores, "no_retraction")));
  CHECK(breaks_promise(first_failure(history_with_restores, "cursor_ignores_tag")));
}

}  // namespace output_readers_test
