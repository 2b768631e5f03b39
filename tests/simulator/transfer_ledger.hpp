// The record of transfers between queues, and the rules that the queues' final content must satisfy.
//
// A source starts with numbered coins. A transfer spends coins, and publishes two numbered entries to each target.
#pragma once

#include "mailbox/queue/transaction_records.hpp"

#include <algorithm>
#include <deque>
#include <map>
#include <optional>
#include <string>
#include <vector>

namespace posthorn::cluster::simulated::transfers {

struct transfer_plan {
  std::vector<std::string> sources, targets;  // A source is listed once for each coin.
  bool rejects_last = false;                  // The last coin becomes a dead letter.
  // The client closes its channel without repeating its answers, which could hide a lost one.
  bool disconnects = false;
};

struct transfer_record {
  std::uint64_t number = 0;
  transfer_plan plan;
  std::vector<std::uint64_t> coins{};
  std::optional<transaction_outcome> reported{};  // Nullopt while the client waits.

  [[nodiscard]] std::vector<std::uint64_t> entries() const { return {2 * number, 2 * number + 1}; }
};

class transfer_ledger {
public:
  struct violation {
    std::string rule, detail;
  };

  std::vector<std::string> sources_of_coins;
  std::deque<transfer_record> records;
  std::map<std::string, std::vector<std::uint64_t>> content;

  [[nodiscard]] std::optional<violation> check() const {
    std::vector<std::size_t> spent(sources_of_coins.size());
    auto rejected = spent;
    for (const auto& one : records) {
      if (const auto* rule = rule_broken_by(one))
        return violation{rule, "transfer " + std::to_string(one.number)};
      if (!has_happened(one)) continue;
      for (const auto coin : one.coins) ++spent.at(coin);
      if (one.plan.rejects_last) ++rejected.at(one.coins.back());
    }
    for (std::uint64_t coin = 0; coin < spent.size(); ++coin) {
      const auto detail =
          "coin " + std::to_string(coin) + " was spent " + std::to_string(spent[coin]) + " times";
      if (spent[coin] + found_in(sources_of_coins[coin], {coin}).size() != 1)
        return violation{"the sum is kept", detail};
      if (found_in("dead", {coin}).size() != rejected[coin])
        return violation{"a reject makes one dead letter", detail};
    }
    return std::nullopt;
  }

private:
  [[nodiscard]] std::vector<std::uint64_t> found_in(const std::string& queue,
                                                    const std::vector<std::uint64_t>& wanted) const {
    const auto all = content.find(queue);
    auto out = all == content.end() ? std::vector<std::uint64_t>{} : all->second;
    std::erase_if(out,
                  [&](auto one) { return std::find(wanted.begin(), wanted.end(), one) == wanted.end(); });
    return out;
  }

  [[nodiscard]] bool has_happened(const transfer_record& one) const {
    return std::any_of(one.plan.targets.begin(), one.plan.targets.end(),
                       [&](const auto& queue) { return !found_in(queue, one.entries()).empty(); });
  }

  [[nodiscard]] const char* rule_broken_by(const transfer_record& one) const {
    if (!has_happened(one))
      return one.reported == transaction_outcome::committed ? "a confirmed commit stays" : nullptr;
    if (one.reported == transaction_outcome::aborted) return "a refused commit leaves nothing";
    for (const auto& queue : one.plan.targets) {
      if (found_in(queue, one.entries()) != one.entries())
        return "each target has a transfer once and in order";
    }
    return nullptr;
  }
};

}  // namespace posthorn::cluster::simulated::transfers
