#include "mailbox/kafka/group_participant.hpp"

#include "mailbox/kafka/transaction_limits.hpp"

#include <algorithm>

namespace posthorn::kafka {

bool group_participant::restore(std::string_view value) {
  const auto entry = participant_entry::read(value);
  if (entry) table_.set(entry->producer.id, entry);
  return entry.has_value();
}

void group_participant::note_gap(std::int64_t date, bool is_new, group_records& changes) {
  gap_at_ = date;
  if (!is_new) return;
  for (const auto producer : std::set<std::int64_t>{table_.open()}) {
    auto entry = *table_.find(producer);
    entry.open->is_suspect = true;
    put(entry, changes);
  }
}

participant_entry::outcome group_participant::on(const step_request& request, std::int64_t date,
                                                 group_records& changes) {
  const auto* const known = table_.find(request.producer.id);
  auto entry = known != nullptr ? *known : participant_entry{};
  if (entry.opens(request)) {
    if (table_.open().size() >= transaction_limits::open_count_max) return {{step_result::full}};
    auto& from = senders_[request.producer.id];
    from.is_first_in_epoch = std::min(from.epoch, entry.producer.epoch) < request.producer.epoch;
    from.epoch = request.producer.epoch;
  }
  auto outcome = entry.on(request, date, gap_at_);
  if (outcome.has_changed) {
    put(entry, changes);
    forget_closed(date, changes);
  }
  return outcome;
}

error_code group_participant::admit(const transaction_sender& from, group_records& changes) {
  const auto* const known = table_.find(from.producer.id);
  auto entry = known != nullptr ? *known : participant_entry{};
  if (const auto wrong = entry.admit(from.producer.epoch, from.owner); wrong != error_code::none)
    return wrong;
  auto& last = senders_[from.producer.id];
  const bool has_moved = std::exchange(last.connection, from.connection) != from.connection;
  // This is the only error after which KafkaJS repeats the request.
  if (has_moved && entry.ended != 0 && !last.is_first_in_epoch) return error_code::unknown_topic_or_partition;
  ++entry.open->count;
  put(entry, changes);
  return error_code::none;
}

void group_participant::forget_closed(std::int64_t date, group_records& changes) {
  for (const auto producer : table_.forgettable(date)) {
    table_.set(producer, std::nullopt);
    senders_.erase(producer);
    changes[participant_key(producer)].clear();
  }
}

void group_participant::put(const participant_entry& entry, group_records& changes) {
  table_.set(entry.producer.id, entry);
  changes[participant_key(entry.producer.id)] = entry.stored();
}

}  // namespace posthorn::kafka
