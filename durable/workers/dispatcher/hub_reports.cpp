#include "durable/workers/dispatcher/hub_reports.hpp"

#include <algorithm>

#include "base/readable_text.hpp"
#include "broker/telemetry/metrics_text.hpp"
#include "broker/telemetry/problems.hpp"

namespace posthorn::workers {

namespace {

using release_counts = std::map<std::pair<std::string, std::string>, std::size_t>;

release_counts waiting_by_release(const hub_state& state) {
  release_counts out;
  for (const auto& one : state.tasks.waiting()) out[{one.service, one.release}] += one.tasks;
  return out;
}

release_counts oldest_task_seconds(const hub_state& state, std::int64_t now) {
  release_counts out;
  for (const auto& one : state.tasks.waiting()) {
    auto& seconds = out[{one.service, one.release}];
    seconds = std::max(seconds, static_cast<std::size_t>((now - std::min(one.oldest_at, now)) / 1000));
  }
  return out;
}

void add_release_gauges(const hub_state& state, const service_map& services, std::int64_t now,
                        metrics_text& out) {
  const auto gauge = [&](std::string_view family, std::string_view help, release_counts counts) {
    // An autoscaler needs the zero.
    for (const auto& [name, service] : services) counts.try_emplace({name, service.current});
    out.begin(family, "gauge", help);
    for (const auto& [key, count] : counts) out.add(count, {{"service", key.first}, {"release", key.second}});
  };
  release_counts connected, open;
  for (const auto& one : state.pool.reports()) {
    const std::pair key{one.info.manifest->service, one.info.manifest->release};
    ++connected[key];
    for (const auto count : one.open) open[key] += count;
  }
  gauge("posthorn_worker_backlog", "Tasks of this node's actors that wait for a worker or for credit.",
        waiting_by_release(state));
  gauge("posthorn_worker_oldest_task_seconds", "Age of the oldest task in the backlog.",
        oldest_task_seconds(state, now));
  gauge("posthorn_workers", "Workers that are connected to this node.", std::move(connected));
  gauge("posthorn_worker_tasks_open", "Tasks that run in this node's workers.", std::move(open));
}

problem missing_worker_problem(const waiting_report& of, const service_map& services) {
  problem out{problem_kind::no_worker, "/workers/" + of.service, "", of.since, 0};
  const auto release = "release " + in_quotes(of.release) + " of the service " + in_quotes(of.service);
  const auto stored = services.find(of.service);
  const auto lacks_kind = [&of](const stored_service::release& one) {
    return one.manifest->release == of.release && one.manifest->find_kind(of.kind) == nullptr;
  };
  if (of.waits_for == waiting_report::cause::old_version) {
    out.reason = "messages wait: states of " + in_quotes(of.kind) + " have schema version " +
                 std::to_string(of.version_min) + ", and " + release + " has a lower one";
    out.remedy = "deploy a release with that schema version, or choose one with `posthorn services use`";
  } else if (stored != services.end() &&
             std::any_of(stored->second.releases.begin(), stored->second.releases.end(), lacks_kind)) {
    out.reason = "messages wait: " + release + " lacks the kind " + in_quotes(of.kind);
    out.remedy = "deploy a release with that kind, or choose one with `posthorn services use`";
  } else {
    out.reason = "messages wait: " + release + " has no worker";
    out.remedy = "start a worker of this release, or choose another release with `posthorn services use`";
  }
  return out;
}

void find_missing_workers(const hub_state& state, const service_map& services, std::vector<problem>& out) {
  std::map<std::string, problem> by_reason;
  for (const auto& one : state.tasks.waiting()) {
    if (one.waits_for == waiting_report::cause::credit) continue;
    const auto found = missing_worker_problem(one, services);
    auto& listed = by_reason.try_emplace(found.reason, found).first->second;
    listed.count += one.tasks;
    listed.since = std::min(listed.since, one.since);
  }
  for (auto& [reason, one] : by_reason) out.push_back(std::move(one));
}

// The count is that of the workers with the same warning.
void find_warnings(const hub_state& state, std::vector<problem>& out) {
  std::map<std::string, problem> by_reason;
  for (const auto& one : state.pool.warnings()) {
    const auto reason =
        "a run of " + in_quotes(one.kind) +
        (one.what == problem_kind::stalled_run ? " has stalled: " : " has not read a message: ") + one.text;
    const problem found{one.what, "/code/" + one.kind, reason, one.since, 0};
    auto& listed = by_reason.try_emplace(one.service + '/' + reason, found).first->second;
    ++listed.count;
    listed.since = std::min(listed.since, one.since);
  }
  for (auto& [reason, one] : by_reason) out.push_back(std::move(one));
}

void find_standstills(const hub_state& state, std::int64_t now, std::vector<problem>& out) {
  for (const auto& one : state.pool.standstills(now)) {
    problem found{problem_kind::worker_stuck,
                  "/workers/" + one.service + '/' + std::to_string(one.worker) + '/' + one.kind,
                  "steps of " + in_quotes(one.kind) +
                      " cannot start: other attempts use all credit in a worker of the service " +
                      in_quotes(one.service) + ", and none has ended or sent a heartbeat for two minutes",
                  one.since, one.attempts};
    found.remedy =
        "give those steps a timeout or heartbeats, or add workers; restart the worker if they hang";
    out.push_back(std::move(found));
  }
}

}  // namespace

std::vector<backlog_report> backlog_of(const hub_state& state) {
  std::vector<backlog_report> out;
  for (const auto& [key, count] : waiting_by_release(state)) out.push_back({key.first, key.second, count});
  return out;
}

void add_worker_metrics(const hub_state& state, const service_map& services, std::int64_t now,
                        metrics_text& out) {
  if (services.empty()) return;
  add_release_gauges(state, services, now, out);
  // Prometheus misses the first increase of a counter that it has not seen at zero.
  auto counters = state.out.counters;
  for (const auto& [name, service] : services) counters.try_emplace(name);
  const auto counter = [&](std::string_view family, std::string_view help,
                           std::uint64_t service_counters::*which) {
    out.begin(family, "counter", help);
    for (const auto& [service, counts] : counters) out.add(counts.*which, {{"service", service}});
  };
  counter("posthorn_worker_tasks_total", "Tasks that this node's workers have started.",
          &service_counters::tasks);
  counter("posthorn_worker_losses_total", "Workers that died, fell silent or violated the protocol.",
          &service_counters::losses);
  counter("posthorn_worker_timeouts_total", "Tasks that reached their timeout in this node's workers.",
          &service_counters::timeouts);
  counter("posthorn_worker_poison_messages_total", "Messages that were given up after four lost workers.",
          &service_counters::poison);
}

void find_worker_problems(const hub_state& state, const service_map& services, std::int64_t now,
                          std::vector<problem>& out) {
  find_missing_workers(state, services, out);
  find_warnings(state, out);
  find_standstills(state, now, out);
  for (const auto& one : state.pool.stuck()) {
    out.push_back({problem_kind::worker_stuck, "/workers/" + one.service + '/' + std::to_string(one.worker),
                   "a worker of the service " + in_quotes(one.service) +
                       " still runs tasks that were aborted over a minute ago",
                   one.since, one.tasks});
  }
  for (const auto& [name, service] : services) {
    if (service.fell_back_from.empty()) continue;
    out.push_back({problem_kind::release_fallback, "/workers/" + name,
                   "the service " + in_quotes(name) + " uses release " + in_quotes(service.current) +
                       ", because release " + in_quotes(service.fell_back_from) +
                       " had no worker for a minute"});
  }
}

}  // namespace posthorn::workers
