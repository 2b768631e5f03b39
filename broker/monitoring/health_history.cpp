#include "broker/monitoring/health_history.hpp"

#include "base/memory.hpp"
#include "broker/broker.hpp"
#include "broker/interfaces/turn_totals.hpp"
#include "broker/telemetry/node_totals.hpp"

#include <algorithm>
#include <iterator>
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

}  // namespace

void health_history::watch(const broker& node) {
  constexpr std::size_t syncs = 4, sync_time = 5;
  const auto now = node.context().now();
  noted_at_ = std::min(noted_at_, now);  // The cluster may have set the node's time back.
  if (now - noted_at_ < interval_ms) return;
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
  if (notes_.size() == notes_max) notes_.pop_front();
  notes_.push_back(made);
}

std::vector<health_history::note> health_history::since(std::int64_t from) const {
  std::vector<note> out;
  const std::lock_guard guard{mutex_};
  std::copy_if(notes_.begin(), notes_.end(), std::back_inserter(out),
               [&](const note& n) { return n.at >= from; });
  return out;
}

}  // namespace posthorn
