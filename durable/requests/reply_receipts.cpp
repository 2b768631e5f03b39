#include "durable/requests/reply_receipts.hpp"

#include "broker/interfaces/requests.hpp"

namespace posthorn {
namespace {

// Receipts leave at multiples of the period, so that they share their commits.
constexpr std::int64_t receipt_delay = 2000, receipt_period = 200;
constexpr std::size_t receipt_size_max = 32 * requests::digest_size;

}  // namespace

void reply_receipts::add(std::string actor, std::string key, std::int64_t now) {
  auto& own = by_actor_[actor];
  if (!own.keys.empty()) {
    own.keys += key;
    return;
  }
  own = {std::move(key), now - now % receipt_period + receipt_delay};
  by_time_.emplace_back(own.due, std::move(actor));
}

std::string reply_receipts::take(const std::string& actor) {
  const auto found = by_actor_.find(actor);
  if (found == by_actor_.end()) return {};
  auto& keys = found->second.keys;
  if (keys.size() <= receipt_size_max) return std::move(by_actor_.extract(found).mapped().keys);
  auto out = keys.substr(keys.size() - receipt_size_max);
  keys.resize(keys.size() - receipt_size_max);
  return out;
}

std::vector<reply_receipts::receipt> reply_receipts::take_due(std::int64_t now) {
  std::vector<receipt> out;
  for (; !by_time_.empty() && by_time_.front().first <= now; by_time_.pop_front()) {
    const auto& actor = by_time_.front().second;
    if (const auto found = by_actor_.find(actor); found == by_actor_.end() || found->second.due > now)
      continue;
    while (by_actor_.contains(actor)) out.push_back({actor, take(actor)});
  }
  return out;
}

std::optional<std::int64_t> reply_receipts::next_due() const {
  return by_time_.empty() ? std::nullopt : std::optional{by_time_.front().first};
}

}  // namespace posthorn
