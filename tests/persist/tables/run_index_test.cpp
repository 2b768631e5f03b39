#include "persist/tables/run_index.hpp"

#include "tests/persist/scratch.hpp"

#include <algorithm>
#include <map>
#include <random>

namespace run_index_test {

using namespace posthorn;

struct indexed_store {
  indexed_store() { recover(*stored); }

  void put(const std::string& id, const indexed_run& run) {
    runs[id] = run;
    changes.entries.push_back({"k/" + id, {std::string{run_index_key}, run.entry_value()}});
  }
  void forget(const std::string& id) {
    runs.erase(id);
    changes.entries.push_back({"k/" + id, {"i"}, entry_write::action::erase_prefix});
  }
  void commit() { REQUIRE(write(*stored, std::exchange(changes, {}))); }

  // Reads all pages.
  std::vector<std::string> found(run_scan scan, std::size_t page_size) {
    std::vector<std::string> ids;
    examined = 0;
    scan.prefix = "k/";
    for (std::optional<std::string> next = ""; next;) {
      scan.from = *next;
      scan.take = [&ids, full = ids.size() + page_size](std::string_view, std::string_view id) {
        if (ids.size() == full) return false;
        ids.emplace_back(id);
        return true;
      };
      const auto end = stored->scan_runs(scan).value();
      examined += end.examined;
      next = end.next;
    }
    return ids;
  }

  [[nodiscard]] std::vector<std::string> expected(const run_scan& scan) const {
    const bool by_end = scan.order == run_order::by_end;
    std::vector<std::string> ids;
    for (const auto& [id, run] : runs) {
      if (std::ranges::count(scan.states, run.state) != 0 && scan.started.contains(run.started_at) &&
          (!by_end || (run.ended_at != 0 && scan.ended.contains(run.ended_at))) &&
          std::ranges::includes(run.terms, scan.term_sets.front()))
        ids.push_back(id);
    }
    std::ranges::stable_sort(ids, std::greater{}, [&](const std::string& id) {
      return std::pair{by_end ? runs.at(id).ended_at : 0, runs.at(id).started_at};
    });
    return ids;
  }

  scratch_directory directory;
  std::unique_ptr<store> stored = store::open({directory.path(), small_map, false}).value();
  std::map<std::string, indexed_run> runs;
  atomic_writes changes;
  std::size_t examined = 0;
};

TEST_CASE_METHOD(indexed_store, "the pages of a scan have each matching run once, newest first", "[search]") {
  std::mt19937 random{1};
  const auto below = [&random](unsigned limit) { return static_cast<std::uint8_t>(random() % limit); };
  const auto some_terms = [&below] {
    std::vector<std::uint64_t> terms{1, 2, 3};
    std::erase_if(terms, [&below](auto) { return below(2) == 0; });
    return terms;
  };
  std::size_t match_count = 0;
  for (int round = 0; round < 200; ++round) {
    for (int n = 0; n < 10; ++n)
      put(std::to_string(below(200)), {below(3), below(20), below(20), some_terms()});
    forget(std::to_string(below(200)));
    commit();
    const run_scan scan{.order = below(2) == 0 ? run_order::by_start : run_order::by_end,
                        .states = {below(2), 2},
                        .term_sets = {some_terms()},
                        .started = {below(10), below(40)},
                        .ended = {below(10), below(40)},
                        .examined_max = 1U + below(50)};
    const auto ids = found(scan, 1U + below(10));
    REQUIRE(ids == expected(scan));
    match_count += ids.size();
  }
  CHECK(match_count > 1000);
}

TEST_CASE_METHOD(indexed_store, "the rows that a scan examines do not grow with the stored runs",
                 "[search]") {
  constexpr std::uint64_t common = 1, rare = 2;
  constexpr std::uint8_t completed = 3, failed = 4;
  const std::vector<std::vector<std::uint64_t>> any(1), one(1, std::vector{common}), both(1, {common, rare});
  for (const std::int64_t count : {100, 5000}) {
    for (std::int64_t n = 0; n < count; ++n) {
      const auto phase = n % (count / 10);
      put(std::to_string(n),
          {phase == 0 ? failed : completed, n, 10'000 - n, {common, phase == 5 ? rare : 3}});
    }
    commit();
    for (const auto& scan : {run_scan{.states = {failed}, .term_sets = one},
                             run_scan{.states = {completed, failed}, .term_sets = both},
                             run_scan{.states = {completed, failed}, .term_sets = any, .started = {50, 60}},
                             run_scan{.order = run_order::by_end,
                             .states = {completed, failed},
                             .term_sets = one,
                             .ended = {9950, 9960}}}) {
      CHECK(found(scan, 100).size() == 10);
      CHECK(examined <= (scan.term_sets == both ? 34 : 12));
    }
  }
  CHECK(found({.states = {completed, failed}, .term_sets = any}, 5000).size() == 5000);
  CHECK(examined == 5002);
}

}  // namespace run_index_test
