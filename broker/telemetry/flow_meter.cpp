#include "broker/telemetry/flow_meter.hpp"

#include "broker/interfaces/internal_actors.hpp"

#include <chrono>
#include <cmath>
#include <functional>
#include <iterator>

namespace posthorn {

flow_end flow_end::of_mailbox(std::string_view mailbox, bool is_actor) {
  if (!is_actor) return {flow_role::queue, std::string{mailbox}};
  // The router of an activity has the activity's name.
  constexpr std::string_view routers = "routers/";
  if (mailbox.starts_with(routers)) mailbox.remove_prefix(routers.size());
  return {flow_role::actor, std::string{mailbox.substr(0, mailbox.find('/'))}};
}

void flow_batch::add(flow_meter& meter, flow_edge edge, std::uint64_t count) {
  meter_ = &meter;
  counts_.emplace_back(std::move(edge), count);
}

void flow_batch::append(flow_batch&& later) {
  if (later.meter_ == nullptr) return;
  meter_ = std::exchange(later.meter_, nullptr);
  counts_.insert(counts_.end(), std::make_move_iterator(later.counts_.begin()),
                 std::make_move_iterator(later.counts_.end()));
  later.counts_.clear();
}

void flow_batch::commit_counts() { std::exchange(meter_, nullptr)->count(std::exchange(counts_, {})); }

std::size_t flow_meter::edge_hash::operator()(const flow_edge& edge) const noexcept {
  const std::hash<std::string> hash;
  return (hash(edge.vhost) * 31 + hash(edge.from.name)) * 31 + hash(edge.to.name);
}

std::int64_t flow_meter::steady_now() {
  const auto now = std::chrono::steady_clock::now().time_since_epoch();
  return std::chrono::duration_cast<std::chrono::milliseconds>(now).count();
}

void flow_meter::count(std::vector<std::pair<flow_edge, std::uint64_t>> counts, std::int64_t now) {
  decltype(edges_) expired;  // is freed after the lock is released
  const std::lock_guard guard{mutex_};
  if (!is_on()) return;
  if (now - read_at_ > lease) {
    is_on_ = false;
    expired.swap(edges_);
    return;
  }
  for (auto& [edge, more] : counts) {
    if (edges_.size() < edges_max || edges_.contains(edge)) {
      edges_[std::move(edge)].recent += more;
    } else {
      has_overflowed_ = true;
    }
  }
}

// The edges are taken out of the meter while their rates are computed, so that no sender waits for that.
flow_meter::reading flow_meter::read(std::int64_t now) {
  constexpr double averaged_seconds = 4, rate_min = 0.005;
  reading out;
  decltype(edges_) taken;
  std::unique_lock lock{mutex_};
  taken.swap(edges_);
  const auto passed = now - std::exchange(read_at_, now);
  out.is_incomplete = std::exchange(has_overflowed_, false);
  const bool was_on = is_on_.exchange(true) && passed <= lease;
  const auto seconds = static_cast<double>(passed) / 1000;
  const auto weight = std::exp(-seconds / averaged_seconds);
  const auto all_seconds = weighted_seconds_ = was_on ? weighted_seconds_ * weight + seconds : 0;
  lock.unlock();
  if (all_seconds <= 0) return {.rates = {}, .is_starting = true};

  out.rates.reserve(taken.size());
  for (auto at = taken.begin(); at != taken.end();) {
    auto& counted = at->second;
    counted.weighted = counted.weighted * weight + static_cast<double>(std::exchange(counted.recent, 0));
    const auto rate = counted.weighted / all_seconds;
    if (rate < rate_min) {
      at = taken.erase(at);
    } else {
      out.rates.emplace_back(at->first, rate);
      ++at;
    }
  }

  lock.lock();
  taken.swap(edges_);
  for (const auto& [edge, meanwhile] : taken) {
    if (edges_.size() < edges_max || edges_.contains(edge)) edges_[edge].recent += meanwhile.recent;
  }
  return out;
}

}  // namespace posthorn
