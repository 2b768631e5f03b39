#include "broker/queues/dead_letters/waiting_letters.hpp"

#include <algorithm>
#include <utility>

namespace posthorn {

namespace {

bool lies_in(const std::vector<sequence_range>& ranges, sequence at) noexcept {
  return std::any_of(ranges.begin(), ranges.end(),
                     [at](const auto& range) { return range.first <= at && at <= range.last; });
}

// Without these, which are sorted.
std::vector<sequence_range> without(const std::vector<sequence_range>& ranges,
                                    const std::set<sequence>& spared) {
  std::vector<sequence_range> out;
  for (auto rest : ranges) {
    auto at = spared.lower_bound(rest.first);
    for (; at != spared.end() && *at <= rest.last; ++at) {
      if (rest.first < *at) out.push_back({rest.first, {at->value - 1}});
      rest.first = {at->value + 1};
    }
    if (rest.first <= rest.last) out.push_back(rest);
  }
  return out;
}

}  // namespace

outgoing waiting_letters::take_all(outgoing& all, std::vector<sequence_range>& erasures) {
  for (const auto at : std::exchange(erased_later_, {})) erasures.push_back({at, at});
  under_way_ = std::exchange(sources_, {});
  publishers_wait_ = false;
  return std::exchange(all, {});
}

outgoing waiting_letters::take_some(outgoing& all, std::vector<sequence_range>& erasures) {
  auto& transfers = all.writes.transfers;
  const auto gives = [&](sequence source) {
    return erased_later_.contains(source) || lies_in(erasures, source);
  };
  const bool some_give = std::any_of(sources_.begin(), sources_.end(), gives);
  std::vector<bool> goes(transfers.size());
  std::size_t size = 0;
  for (std::size_t i = 0; i < goes.size(); ++i) {
    // All copies of one message go together.
    const bool same = i != 0 && sources_[i] == sources_[i - 1];
    goes[i] = same ? goes[i - 1] : size < size_max_ && (some_give ? gives(sources_[i]) : erasures.empty());
    if (goes[i]) size += transfers[i].message->bytes().size();
  }

  outgoing taken, left;
  std::vector<sequence> sources_left;
  std::set<sequence> spared;
  for (std::size_t i = 0; i < goes.size(); ++i) {
    const auto source = sources_[i];
    if (goes[i]) {
      taken.writes.transfers.push_back(std::move(transfers[i]));
      under_way_.push_back(source);
      if (erased_later_.erase(source) != 0) erasures.push_back({source, source});
    } else {
      left.writes.transfers.push_back(std::move(transfers[i]));
      sources_left.push_back(source);
      if (lies_in(erasures, source)) spared.insert(source);
    }
  }
  erasures = without(erasures, spared);
  erased_later_.merge(spared);
  sources_ = std::move(sources_left);
  publishers_wait_ = std::any_of(sources_.begin(), sources_.end(),
                                 [this](sequence source) { return !erased_later_.contains(source); });

  // Who gets them hears of each when it is there.
  std::size_t next = 0;
  for (auto& p : all.parcels) {
    outgoing::parcel now{p.to, {}}, later{p.to, {}};
    now.messages.is_offered = later.messages.is_offered = p.messages.is_offered;
    now.messages.unstored = std::move(p.messages.unstored);
    for (auto& m : p.messages.stored) {
      auto& to = goes[next++] ? now : later;
      to.messages.stored.push_back(std::move(m));
    }
    if (!now.messages.stored.empty() || !now.messages.unstored.empty())
      taken.parcels.push_back(std::move(now));
    if (!later.messages.stored.empty()) left.parcels.push_back(std::move(later));
  }
  taken.writes.unbinned = std::move(all.writes.unbinned);
  taken.writes.records = std::move(all.writes.records);
  taken.passed = std::move(all.passed);
  taken.histories = std::move(all.histories);
  all = std::move(left);
  return taken;
}

void waiting_letters::on_written() {
  under_way_.clear();
  size_max_ = std::min(size_most, 2 * size_max_);
}

void waiting_letters::on_unwritten() {
  if (!under_way_.empty()) size_max_ = std::max<std::size_t>(1, size_max_ / 4);
  sources_.insert(sources_.begin(), under_way_.begin(), under_way_.end());
  under_way_.clear();
}

}  // namespace posthorn
