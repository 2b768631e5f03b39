#include "mailbox/kafka/coordinator_state.hpp"

#include "mailbox/queue/stream_gap.hpp"

#include <algorithm>

namespace posthorn::kafka {

result<void> coordinator_state::restore(const group_records& stored, sequence used, bool is_replacement,
                                        const group_environment& at) {
  const auto record = stored.find(std::string{coordinator_gap_key});
  has_gap_record_ = record != stored.end();
  const auto last = has_gap_record_ ? read_coordinator_gap(record->second) : coordinator_gap{};
  if (!last) return corrupted("the record of a coordinator's last restore is damaged");
  const bool is_new = used.value - std::min(last->used, used.value) >= stream_gap_min / 2 ||
                      (is_replacement && !has_gap_record_);
  const coordinator_gap gap{used.value, is_new ? at.date : last->date};
  if (is_new || gap.used < last->used) unstored_gap_ = gap;
  if (auto restored = groups.restore(stored, at); !restored) return restored;
  groups.note_gap(gap.date, is_new);
  return transactions.restore(stored, is_new, at);
}

bool coordinator_state::has_changes() const noexcept {
  return groups.has_changes() || transactions.has_changes() || (unstored_gap_ && has_gap_record_);
}

group_records coordinator_state::take_changes() {
  auto out = groups.take_changes();
  out.merge(transactions.take_changes());
  const auto is_of_transaction = [](const auto& one) { return is_transaction_key(one.first); };
  if (unstored_gap_ && (has_gap_record_ || std::ranges::any_of(out, is_of_transaction)))
    out.emplace(coordinator_gap_key, coordinator_gap_value(*std::exchange(unstored_gap_, std::nullopt)));
  return out;
}

std::optional<std::int64_t> coordinator_state::next_deadline() const {
  const auto due = std::min(groups.next_deadline().value_or(INT64_MAX), transactions.next_deadline());
  return due != INT64_MAX ? std::optional{due} : std::nullopt;
}

}  // namespace posthorn::kafka
