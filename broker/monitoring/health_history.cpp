#include "broker/monitoring/health_history.hpp"

#include "base/memory.hpp"
#include "broker/broker.hpp"
#include "broker/interfaces/turn_totals.hpp"
#include "broker/monitoring/history_format.hpp"
#include "broker/telemetry/node_totals.hpp"

#include <algorithm>
#include <iterator>
#include <span>
#include <utility>

namespace posthorn {
namespace {

// The order is that of `health_history::names`; counters stand where their rates will.
std::array<double, health_history::names.size()> health_totals(const broker& node) {
  const auto numbers = node.numbers().now();
  const auto at = [&](node_total which) {
    return static_cast<double>(numbers[static_cast<std::size_t>(which)]);
  };
  const auto& commits = *node.context().counters.commit_seconds;
  double syncs = 0;
  for (const auto& bucket : commits.buckets()) syncs += static_cast<double>(bucket.count.value());
  const auto retained =
      node.context().figures.queues[static_cast<std::size_t>(queue_type::stream)].ready.load();
  const auto durable = turn_totals_of(node.context());
  return {at(node_total::publish),
          at(node_total::confirm),
          at(node_total::deliver) + at(node_total::deliver_no_ack) + at(node_total::get) +
              at(node_total::get_no_ack),
          at(node_total::ack),
          syncs,
          commits.sum() * 1e6,
          at(node_total::ready),
          at(node_total::held),
          at(node_total::connection_created) - at(node_total::connection_closed),
          at(node_total::channel_created) - at(node_total::channel_closed),
          static_cast<double>(own_memory()),
          static_cast<double>(node.space().disk_free),
          std::max(0.0, at(node_total::ready) - static_cast<double>(retained)),
          static_cast<double>(durable.turns),
          static_cast<double>(durable.failed_turns),
          static_cast<double>(durable.runs_started),
          static_cast<double>(durable.runs_completed),
          static_cast<double>(durable.runs_failed)};
}

constexpr auto health_span_ms =
    health_history::interval_ms * static_cast<std::int64_t>(health_history::notes_max);

std::size_t health_column(std::string_view name) {
  const auto& names = health_history::names;
  return static_cast<std::size_t>(std::find(names.begin(), names.end(), name) - names.begin());
}

// A row ends with an interval of the shortest range that shows it, or where the node was down.
bool is_same_health_row(std::int64_t before, std::int64_t at, std::int64_t now) {
  const auto is_in = [&](load_range range) {
    return at / load_tick_ms >= resolution_of(range).first_tick(now / load_tick_ms);
  };
  if (is_in(load_range::quarter_hour) || at < before || at - before > 2 * health_history::interval_ms)
    return false;
  const auto length =
      resolution_of(is_in(load_range::hour) ? load_range::hour : load_range::day).ticks * load_tick_ms;
  return before / length == at / length;
}

saved_health::row health_row_of(std::span<const health_history::note> notes) {
  const auto syncs = health_column("syncs_per_s"), sync_time = health_column("sync_us");
  saved_health::row out{notes.front().at, notes.back().at, static_cast<std::uint16_t>(notes.size())};
  for (std::size_t column = 0; column < health_history::names.size(); ++column) {
    double sum = 0, weights = 0;
    for (const auto& one : notes) {
      const auto weight = column == sync_time ? static_cast<double>(one.figures[syncs]) : 1;
      sum += static_cast<double>(one.figures[column]) * weight;
      weights += weight;
    }
    out.means.push_back(weights > 0 ? static_cast<float>(sum / weights) : 0);
  }
  return out;
}

}  // namespace

void health_history::watch(const broker& node) {
  constexpr std::size_t syncs = 4, sync_time = 5;
  const auto now = node.context().now();
  noted_at_ = std::min(noted_at_, now);            // The cluster may have set the node's time back.
  if (now - noted_at_ < interval_ms / 10) return;  // The first tick may follow the start at once.
  const auto seconds = static_cast<double>(now - std::exchange(noted_at_, now)) / 1000;
  auto figures = health_totals(node);
  const auto before = std::exchange(totals_, figures);
  figures[sync_time] =
      (figures[sync_time] - before[sync_time]) / std::max(1.0, figures[syncs] - before[syncs]);
  for (std::size_t i = 0; i < names.size(); ++i) {
    if (names[i].ends_with("_per_s")) figures[i] = std::max(0.0, figures[i] - before[i]) / seconds;
  }
  note made{node.context().clock.date()};
  std::transform(figures.begin(), figures.end(), made.figures.begin(),
                 [](double x) { return static_cast<float>(x); });
  const std::lock_guard guard{mutex_};
  while (notes_.size() >= notes_max || (!notes_.empty() && notes_.front().at < made.at - health_span_ms))
    notes_.pop_front();
  notes_.push_back(made);
}

std::vector<health_history::note> health_history::since(std::int64_t from) const {
  std::vector<note> out;
  const std::lock_guard guard{mutex_};
  std::copy_if(notes_.begin(), notes_.end(), std::back_inserter(out),
               [&](const note& n) { return n.at >= from; });
  return out;
}

saved_health health_history::to_save(std::int64_t now) const {
  const auto notes = since(0);
  saved_health out{{names.begin(), names.end()}};
  for (std::size_t begin = 0, end = 1; begin < notes.size(); begin = end++) {
    while (end < notes.size() && is_same_health_row(notes[end - 1].at, notes[end].at, now)) ++end;
    out.rows.push_back(health_row_of(std::span{notes}.subspan(begin, end - begin)));
  }
  return out;
}

void health_history::restore(const saved_health& saved, std::int64_t now) {
  const std::lock_guard guard{mutex_};
  for (auto left = saved.rows.size(); left > 0; --left) {
    const auto& row = saved.rows[left - 1];
    note made;
    for (std::size_t index = 0; index < saved.names.size(); ++index) {
      if (const auto column = health_column(saved.names[index]); column < names.size())
        made.figures[column] = row.means[index];
    }
    for (int index = row.count - 1; index >= 0 && notes_.size() < notes_max; --index) {
      made.at = row.first_at + (row.last_at - row.first_at) * index / std::max(1, row.count - 1);
      if (made.at >= now - health_span_ms && made.at < (notes_.empty() ? now : notes_.front().at))
        notes_.push_front(made);
    }
  }
}

}  // namespace posthorn
