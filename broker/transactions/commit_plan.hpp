// Divides a transaction among its journals, and chooses its coordinator.
//
// Threads   any.
#pragma once

#include "broker/interfaces/transactions.hpp"
#include "broker/transactions/journal_calls.hpp"

#include <cstddef>
#include <functional>
#include <map>
#include <variant>

namespace posthorn::two_phase_commit {

// A message counts once for each of its targets.
inline constexpr std::size_t commit_size_max = std::size_t{256} << 20U;
inline constexpr std::size_t answer_range_count_max = 65'536;

// The requests have no id yet.
struct commit_plan {
  journal_key coordinator{};
  request_ptr decide{};
  std::map<journal_key, request_ptr> prepares{};
  std::function<bool()> is_abandoned{};  // It may be null.

  [[nodiscard]] bool publishes() const noexcept { return !decide->targets.empty(); }
  [[nodiscard]] bool has_client() const { return !is_abandoned || !is_abandoned(); }
};

[[nodiscard]] std::variant<commit_plan, refusal> plan_commit(node_context& node, transaction_work work);

}  // namespace posthorn::two_phase_commit
