#include "durable/controls/search/run_gauges.hpp"

#include "broker/interfaces/actor_directory.hpp"
#include "broker/kafka/reader_threads.hpp"
#include "broker/node_context.hpp"
#include "broker/telemetry/metrics_text.hpp"
#include "durable/kinds/kind_metrics.hpp"
#include "durable/kinds/kind_sweeps.hpp"
#include "durable/kinds/kind_table.hpp"
#include "durable/kinds/led_shards.hpp"
#include "durable/kinds/node_parts.hpp"
#include "durable/turns/run_indexing.hpp"
#include "persist/tables/run_index.hpp"

#include <algorithm>
#include <array>

namespace posthorn {

namespace {

// The other states grow with the retention, and have counters instead.
constexpr std::array<std::uint8_t, 3> gauged_run_states{1, 2, 7};
static_assert(indexed_run_states[1] == "running" && indexed_run_states[2] == "compensating" &&
              indexed_run_states[7] == "compensation_failed");

constexpr std::size_t background_rows_max = 100'000;
// The pause after a count is this many times its duration, so that a list takes 1 % of a CPU core.
constexpr int recount_pause_factor = 100;
// Only scrapes start a count, so the first one after a long break must not report the last result.
constexpr std::chrono::minutes recount_delay_max{6};

}  // namespace

void run_gauges::add_metrics(metrics_text& out) {
  std::map<std::string, std::uint64_t, std::less<>> stopped;
  kinds_of(node_).each_kind([&stopped](const actor_kind& kind, const kind_stats&) {
    if (kind.is_workflow) stopped.try_emplace(kind.name);
  });
  if (stopped.empty()) return;
  out.begin("posthorn_workflow_runs_in_state", "gauge",
            "Runs that are running, compensating, or have a failed compensation.");
  for (const auto& workflow : stopped) {
    const auto& kind = workflow.first;
    const auto shards = led_groups_of(node_, kind);
    for (const auto state : gauged_run_states) {
      if (const auto runs = count({kind, state, shards}))
        out.add(*runs, {{"kind", kind}, {"state", indexed_run_states.at(state)}});
    }
  }
  for (const auto& one : node_.problems.of(problem_kind::workflow_stopped))
    ++stopped[std::string{kind_in_name(actor_directory::name_of(one.path))}];
  out.begin("posthorn_workflow_runs_stopped", "gauge",
            "Runs whose code has thrown, or does not match their history.");
  for (const auto& [kind, runs] : stopped) out.add(runs, {{"kind", kind}});
}

std::optional<std::uint64_t> run_gauges::count(tally runs) {
  if (runs.shards.empty()) return 0;
  if (!count_page(runs, scraped_rows_max)) return std::nullopt;
  std::unique_lock held{mutex_};
  auto& list = lists_[{runs.kind, runs.state}];
  const auto now = clock::now();
  if (!runs.next) {
    // The series then has no gap when the list becomes long.
    list.recount_at = now;
    return list.last.emplace(std::move(runs)).count;
  }
  if (list.last && (list.last->shards != runs.shards || now > list.recount_at + recount_delay_max))
    list.last.reset();
  const auto known = list.last ? std::optional{std::max(list.last->count, runs.count)} : std::nullopt;
  if ((known && now < list.recount_at) || std::exchange(list.is_being_counted, true)) return known;
  held.unlock();
  count_in_background(std::move(runs));
  return known;
}

bool run_gauges::count_page(tally& runs, std::size_t rows_max) const {
  const auto kind = kinds_of(node_).find_kind(runs.kind);
  const auto is_indexed = [&](group_id shard) {
    return static_cast<bool>(sweeps_of(node_).check_complete(*kind, shard, std::string{run_index_name}));
  };
  if (!kind || !std::ranges::all_of(runs.shards, is_indexed)) return false;
  run_scan scan{.prefix = actor_directory::path_of(runs.kind) + '/',
                .states = {runs.state},
                .from = runs.next.value(),
                .examined_max = rows_max};
  scan.term_sets.emplace_back();
  scan.take = [&, is_led = shards_of(node_).is_in(runs.shards)](std::string_view, std::string_view id) {
    if (!is_led || is_led(scan.prefix + std::string{id})) ++runs.count;
    return true;
  };
  auto end = node_.store.scan_runs(scan);
  if (!end) return false;
  runs.next = std::move(end->next);
  return true;
}

// Each page is a job of its own, so that neither other readers nor a stopping node wait for long.
void run_gauges::count_in_background(tally runs) {
  node_.readers->post([this, rest = std::move(runs)]() mutable {
    const bool is_counted = count_page(rest, background_rows_max);
    if (is_counted && rest.next) return count_in_background(std::move(rest));
    const auto now = clock::now();
    const std::lock_guard guard{mutex_};
    auto& list = lists_[{rest.kind, rest.state}];
    list = {.recount_at = now + recount_pause_factor * (now - rest.begun)};
    if (is_counted) list.last = std::move(rest);
  });
}

}  // namespace posthorn
