#include "management/api/durable/release_verdict.hpp"

#include "base/answer_field.hpp"

#include <algorithm>
#include <set>

namespace posthorn::http {
namespace {

// A run records its release when the result of a task commits, and the nodes report at different times.
// So a count is final only if the release's workers were idle for this many milliseconds before it began.
constexpr std::uint64_t idle_before_count = 5000;

struct runs_of_release {
  std::uint64_t count = 0, age = 0;
  bool is_complete = true;
};

runs_of_release sum_open_runs(const access_registry& access, const stored_service& service,
                              const std::string& release, const service_parts& all) {
  runs_of_release out;
  for (const auto& kind : workflows_of(service)) {
    std::set<std::string> counted;
    for (const auto& one : all.open_runs) {
      if (text_at(one, "kind") != kind) continue;
      out.count += number_at(part(one, "by_release"), release);
      out.age = std::max(out.age, number_at(one, "age_ms"));
      for (const auto& group : items_at(one, "groups")) counted.insert(text_at(group, "id"));
    }
    const auto* const placed = access.placement_of(kind);
    const auto is_counted = [&](const auto& one) {
      return counted.contains(std::to_string(one.second.value));
    };
    if (counted.empty() || (placed != nullptr && !std::ranges::all_of(placed->groups, is_counted)))
      out.is_complete = false;
  }
  return out;
}

template <class Condition>
bool has_row_of(const boost::json::array& rows, const stored_service& service, const std::string& release,
                const Condition& holds) {
  return std::any_of(rows.begin(), rows.end(), [&](const boost::json::value& one) {
    return text_at(one, "service") == service.name && text_at(one, "release") == release && holds(one);
  });
}

release_verdict verdict_with(const runs_of_release& runs, const stored_service& service,
                             const std::string& release, const service_parts& all) {
  if (release == service.current) return {false, "it is the current release"};
  if (runs.count != 0) {
    return {false, (runs.is_complete ? "" : "at least ") + std::to_string(runs.count) +
                       (runs.count == 1 ? " open run uses it" : " open runs use it")};
  }
  if (!all.gap.empty()) return {std::nullopt, all.gap};
  if (all.current_releases != std::set{service.current})
    return {std::nullopt, "the current release is changing"};
  const auto serves = [](const auto& worker) { return text_at(worker, "state") == "serving"; };
  if (!has_row_of(all.workers, service, service.current, serves))
    return {false, "the current release has no worker"};
  if (has_row_of(all.backlog, service, release, [](const auto& one) { return number_at(one, "tasks") != 0; }))
    return {false, "tasks wait for it"};
  const auto was_active_within = [&](std::uint64_t time) {
    return has_row_of(all.workers, service, release,
                      [time](const auto& worker) { return number_at(worker, "idle_ms") < time; });
  };
  if (was_active_within(idle_before_count)) return {false, "its workers were active in the last 5 seconds"};
  if (!runs.is_complete || was_active_within(idle_before_count + runs.age))
    return {std::nullopt, "its runs are still being counted"};
  return {true, "no run or task needs it"};
}

}  // namespace

release_verdict judge_release(const access_registry& access, const stored_service& service,
                              const std::string& release, const service_parts& all) {
  const auto runs = sum_open_runs(access, service, release, all);
  auto out = verdict_with(runs, service, release, all);
  if (runs.is_complete) out.open_runs = runs.count;
  return out;
}

}  // namespace posthorn::http
