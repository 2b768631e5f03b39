#include "broker/monitoring/load_history.hpp"

#include "broker/broker.hpp"
#include "broker/interfaces/actor_directory.hpp"
#include "broker/monitoring/health_history.hpp"
#include "broker/queues/queue_port.hpp"
#include "broker/queues/working_port.hpp"
#include "broker/telemetry/failure_streak.hpp"
#include "broker/telemetry/load_meters.hpp"
#include "broker/telemetry/metrics_text.hpp"

#include <pthread.h>

#include <algorithm>
#include <chrono>
#include <ctime>
#include <set>
#include <utility>

namespace posthorn {
namespace {

std::uint64_t process_cpu_ms() {
  timespec used{};
  ::clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &used);
  return static_cast<std::uint64_t>(used.tv_sec) * 1000 +
         static_cast<std::uint64_t>(used.tv_nsec) / 1'000'000;
}

std::size_t history_size_within(std::uint64_t watermark) {
  return watermark == 0 ? load_history::size_max
                        : std::min<std::uint64_t>(load_history::size_max, watermark / 20);
}

// `count_of` returns the counter of an event.
template <class Count>
load_sample messages_in_and_out(Count count_of) {
  const auto out = count_of(queue_event::delivered) + count_of(queue_event::delivered_no_ack) +
                   count_of(queue_event::fetched) + count_of(queue_event::fetched_no_ack);
  return {static_cast<std::uint64_t>(count_of(queue_event::published)), static_cast<std::uint64_t>(out)};
}

latency_buckets take_latencies(latency_meter& from) {
  latency_buckets out{};
  for (std::size_t at = 0; at < out.size(); ++at) out[at] = from.take(at);
  return out;
}

// Returns null unless the queue runs on this node and has had a message or a consumer.
queue_meter* meter_of(const queue_port& port) {
  const auto* const stats = port.is_proxy() ? nullptr : port.known_figures();
  return stats == nullptr ? nullptr : stats->meter();
}

template <class Visit>
void each_sampled_queue(const broker& node, Visit visit) {
  for (const auto& vhost : node.vhosts()) {
    vhost->snapshot()->for_each_queue([&](const queue_ptr& queue) {
      if (queue->port && !queue->of_actor) visit(*queue);
    });
  }
}

void record_kind_load(load_series& series, std::int64_t tick, const load_sample& change) {
  if (change.in != 0 || change.out != 0 || change.depth != series.depth()) {
    series.add(tick, change);
  } else {
    series.expire(tick);
  }
}

}  // namespace

load_history::load_history(const broker& node, health_history& health)
    : node_{node},
      health_{health},
      file_{node},
      first_tick_{node.context().clock.date() / load_tick_ms},
      last_tick_{first_tick_ - 1},
      queues_{history_size_within(node.memory_high_watermark())},
      total_{first_tick_, 0},
      cpu_{first_tick_, 0},
      cpu_ms_{process_cpu_ms()} {}

void load_history::start() {
  restore();
  health_.watch(node_);
  thread_ = std::thread{[this] { run(); }};
}

void load_history::stop() {
  {
    const std::lock_guard guard{stop_mutex_};
    is_stopped_ = true;
  }
  stop_signal_.notify_all();
  if (thread_.joinable()) thread_.join();
}

void load_history::run() {
  ::pthread_setname_np(::pthread_self(), "history");
  const auto& context = node_.context();
  for (bool is_last = false; !is_last;) {
    const auto before = context.clock.date();
    const std::chrono::milliseconds rest{load_tick_ms - before % load_tick_ms};
    {
      std::unique_lock lock{stop_mutex_};
      is_last = stop_signal_.wait_for(lock, rest, [this] { return is_stopped_; });
    }
    const auto tick = context.clock.date() / load_tick_ms;
    if (tick == before / load_tick_ms && !is_last) continue;
    try {
      if (!is_last) health_.watch(node_);
      sample(is_last ? tick : tick - 1);
      if (is_last || file_.is_due()) save();
    } catch (...) {
      context.log(log_severity::error,
                  "sampling the history failed and will be retried: " + cause_of_failure());
    }
  }
}

void load_history::restore() {
  auto saved = file_.read();
  if (!saved) return;
  auto& node = saved->node;
  health_.restore(node.health, node_.context().clock.date());
  const std::lock_guard guard{mutex_};
  gaps_ = std::move(node.gaps);
  gaps_.push_back({node.sampled.last + 1, last_tick_});
  for (auto& gap : gaps_) gap.last = std::min(gap.last, last_tick_);  // The clock may have been set back.
  std::erase_if(gaps_, [oldest = resolution_of(load_range::day).first_tick(last_tick_ - 1)](tick_span gap) {
    return gap.last < std::max(gap.first, oldest);
  });
  first_tick_ = std::min(first_tick_, node.sampled.first);
  total_ = std::move(node.total);
  cpu_ = std::move(node.cpu);
  kinds_ = std::move(node.kinds);
  if (saved->queues.empty()) return;
  each_sampled_queue(node_, [&](const queue_definition& queue) {
    if (auto found = saved->queues.extract(saved_queue_key::of(queue.id, queue.name)))
      queues_.restore(queue.id, std::move(found.mapped()));
  });
}

// Only this thread changes the series, so it reads them without the mutex and delays no request.
void load_history::save() {
  history_encoder out{{{first_tick_, last_tick_},
                       gaps_,
                       total_,
                       cpu_,
                       kinds_,
                       health_.to_save(node_.context().clock.date())}};
  each_sampled_queue(node_, [&](const queue_definition& queue) {
    if (queue.owner) return;
    const auto key = saved_queue_key::of(queue.id, queue.name);
    if (const auto* const series = queues_.find(queue.id)) return out.add(key, *series);
    const working_port port{queue};
    if (const auto* const meter = meter_of(*port); meter != nullptr && meter->sampled.depth != 0)
      out.add(key, {meter->sampled.idle_since, meter->sampled.depth});
  });
  file_.write(std::move(out).finish());
}

void load_history::sample(std::int64_t tick) {
  const std::lock_guard guard{mutex_};
  load_sample total;
  each_sampled_queue(node_, [&](const queue_definition& queue) { sample_queue(queue, tick, total); });
  queues_.end_round(tick);
  sample_kinds(tick, total);
  // The node's own counters also cover the queues that were deleted since the last sample.
  const auto now =
      messages_in_and_out([this](queue_event what) { return node_.context().figures.count(what); });
  total.in = now.in - std::exchange(in_, now.in);
  total.out = now.out - std::exchange(out_, now.out);
  total_.add(tick, total);
  const auto cpu_ms = process_cpu_ms();
  cpu_.add(tick, {.in = cpu_ms - std::exchange(cpu_ms_, cpu_ms)});
  first_tick_ = std::min(first_tick_, tick);
  last_tick_ = tick;
}

void load_history::sample_queue(const queue_definition& queue, std::int64_t tick, load_sample& total) {
  const working_port port{queue};
  auto* const meter = meter_of(*port);
  if (meter == nullptr) return queues_.keep(queue.id, tick, 0);
  const auto numbers = port->known_figures()->numbers();
  const auto now =
      messages_in_and_out([&](queue_event what) { return numbers[static_cast<std::size_t>(what)]; });
  // The unacked messages of a stream are among those that it retains, and none of them is a backlog.
  const auto depth = static_cast<std::uint64_t>(numbers[queue_event_count] +
                                                (port->stream ? 0 : numbers[queue_event_count + 1]));
  if (!port->stream) total.depth += depth;
  auto& before = meter->sampled;
  const bool has_traffic = now.in != before.in || now.out != before.out;
  if (before.idle_since == 0) {
    const auto* const saved = queues_.find(queue.id);
    before.idle_since = saved != nullptr && saved->empty() && saved->depth() == depth ? saved->since() : tick;
    if (!has_traffic) before.depth = depth;
  }
  if (!has_traffic && depth == before.depth) return queues_.keep(queue.id, tick, depth);
  const load_sample change{now.in - before.in, now.out - before.out, depth, take_latencies(meter->latency)};
  queues_.add(queue.id, tick, change, {before.idle_since, before.depth});
  before = {now.in, now.out, depth, tick + 1, before.first_change == 0 ? tick : before.first_change};
  total += {.latency = change.latency};
}

void load_history::sample_kinds(std::int64_t tick, load_sample& total) {
  std::set<std::string> present;
  node_.context().durable->each_meter([&](const std::string& kind, kind_meter& meter) {
    const load_sample change{
        meter.in.exchange(0), meter.out.exchange(0),
        static_cast<std::uint64_t>(std::max<std::int64_t>(0, meter.depth + meter.depth_asleep)),
        take_latencies(meter.latency)};
    record_kind_load(kinds_.try_emplace(kind, tick, 0).first->second, tick, change);
    present.insert(kind);
    total += change;
  });
  // A kind that the node no longer has keeps its series for a day.
  for (auto& [kind, series] : kinds_) {
    if (!present.contains(kind)) record_kind_load(series, tick, {});
  }
  std::erase_if(kinds_, [&](const auto& one) { return one.second.empty() && !present.contains(one.first); });
}

std::optional<load_recording> load_history::of_queue(const queue_definition& queue) const {
  if (!queue.port || queue.of_actor) return std::nullopt;
  const working_port port{queue};
  const auto* const meter = meter_of(*port);
  const std::lock_guard guard{mutex_};
  const auto* const series = queues_.find(queue.id);
  if (series == nullptr && port->is_proxy()) return std::nullopt;
  // A queue without a series has been idle, or its series was dropped.
  const auto idle = meter == nullptr ? queue_meter::baseline{.idle_since = first_tick_} : meter->sampled;
  load_recording out{series != nullptr
                         ? *series
                         : load_series{idle.idle_since == 0 ? last_tick_ + 1 : idle.idle_since, idle.depth},
                     first_tick_, last_tick_, port->stream != nullptr};
  out.gaps = gaps_;
  out.is_limited = idle.first_change != 0 && idle.first_change < out.series.since() &&
                   out.series.since() > resolution_of(load_range::day).first_tick(last_tick_);
  return out;
}

std::optional<load_recording> load_history::of_kind(std::string_view kind) const {
  const std::lock_guard guard{mutex_};
  const auto found = kinds_.find(kind);
  if (found == kinds_.end()) return std::nullopt;
  return load_recording{
      .series = found->second, .first_tick = first_tick_, .last_tick = last_tick_, .gaps = gaps_};
}

load_recording load_history::of_node() const {
  const std::lock_guard guard{mutex_};
  return {.series = total_, .first_tick = first_tick_, .last_tick = last_tick_, .cpu = cpu_, .gaps = gaps_};
}

void load_history::add_metrics(metrics_text& out) const {
  const std::lock_guard guard{mutex_};
  auto size = queues_.size() + total_.size() + cpu_.size();
  for (const auto& [name, series] : kinds_) size += series.size();
  out.gauge("posthorn_history_bytes", "Memory used by the history of queues, kinds and the node.", size);
  out.gauge("posthorn_history_max_bytes", "Memory limit for the history of queues.", queues_.size_max());
  out.gauge("posthorn_history_queues", "Queues that have a recorded history.", queues_.count());
  out.begin("posthorn_history_dropped_total", "counter", "Histories of queues dropped at the memory limit.");
  out.add(queues_.dropped_count());
  file_.add_metrics(out);
}

}  // namespace posthorn
