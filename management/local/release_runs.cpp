#include "management/local/release_runs.hpp"

#include "broker/interfaces/requests.hpp"
#include "durable/actor_registry.hpp"
#include "durable/kinds/kind_metrics.hpp"
#include "durable/workflows/run_history.hpp"

#include <array>
#include <string_view>
#include <utility>

namespace posthorn {
namespace {

// A run moves through these from left to right, so a scan in this order does not miss it.
// The retry of a failed compensation needs the run's code, too.
constexpr std::array<std::string_view, 3> states_with_code{"running", "compensating",
                                                           requests::compensation_failed};

}  // namespace

result<void> release_runs::advance(const node_context& node, const std::string& kind,
                                   const std::vector<group_id>& led, clock::time_point deadline, scan& one) {
  constexpr std::size_t page_size = 200;
  while (one.state_index < states_with_code.size() && clock::now() < deadline) {
    const auto state = states_with_code.at(one.state_index);
    const bool is_problem = state == requests::compensation_failed;
    const std::string index{is_problem ? requests::run_problem_index : requests::run_state_index};
    const auto names = node.actors->names({kind + '/', one.after, page_size, index, std::string{state}}, led);
    if (!names) return names.error();
    for (const auto& name : *names) {
      const auto stored = node.actors->state_of(name);
      if (!stored) return stored.error();
      one.after = name;
      if (!*stored) continue;
      const auto run = workflows::record_in((*stored)->state);
      if (run.has_ended() == is_problem) ++one.by_release[run.release];
    }
    if (names->size() == page_size) continue;
    ++one.state_index;
    one.after.clear();
  }
  return {};
}

std::optional<http::open_runs_count> release_runs::count(const node_context& node, const std::string& kind,
                                                         clock::time_point deadline) {
  // A page that stays open costs up to a twentieth of a CPU core. After twice the time of its reuse, a count
  // is discarded, also an unfinished one.
  constexpr int reuse_factor = 20;
  const std::lock_guard guard{mutex_};
  const auto led = led_groups_of(node, kind);
  if (led.empty()) return http::open_runs_count{};
  auto& known = by_kind_[kind];
  if (known.led != led) known = {led};
  const auto now = clock::now();
  for (auto* const one : {&known.running, &known.complete}) {
    if (*one && now > (*one)->begun + 2 * reuse_factor * (*one)->work) one->reset();
  }
  if (!known.running &&
      (!known.complete || now >= known.complete->begun + reuse_factor * known.complete->work))
    known.running = scan{};
  if (known.running) {
    // After a change of leader, the index is not ready for a moment. A split hides the runs of its shard.
    if (!advance(node, kind, led, deadline, *known.running) || led_groups_of(node, kind) != led) {
      by_kind_.erase(kind);
      return std::nullopt;
    }
    known.running->work += clock::now() - now;
    if (known.running->state_index == states_with_code.size())
      known.complete = std::exchange(known.running, std::nullopt);
  }
  if (!known.complete) return std::nullopt;
  const auto age = std::chrono::ceil<std::chrono::milliseconds>(clock::now() - known.complete->begun);
  http::open_runs_count out{{}, known.complete->by_release, age.count()};
  for (const auto group : led) out.groups.push_back(group.value);
  return out;
}

}  // namespace posthorn
