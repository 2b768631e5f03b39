#include "mailbox/kafka/log_change.hpp"

#include "mailbox/kafka/leader_epoch.hpp"
#include "mailbox/kafka/topic_encryption.hpp"
#include "mailbox/queue/stream_gap.hpp"

#include <algorithm>
#include <iterator>

namespace posthorn::kafka {
namespace {

// These keep one commit short. The next change does the rest.
constexpr std::size_t dropped_at_once_max = 64, forgotten_at_once_max = 4096;
constexpr std::size_t tombstone_marks_max = 64;

}  // namespace

log_change::log_change(const partition_log& log, const topic_settings& settings, std::int64_t now,
                       std::int64_t closed_below, data_key_ptr key)
    : log_{log}, settings_{settings}, now_{now}, arrival_{now}, end_{log.end()}, state_{log.state()} {
  if (key) cipher_.emplace(std::move(key));
  if (log.segments().empty()) return;
  const auto& last = log.segments().rbegin()->second;
  arrival_ = std::max(now, last.last_arrival);
  if (last.next_offset > closed_below && !is_closed_segment(last, settings, now)) open_segment_ = last;
}

void log_change::follow_gap(sequence used, std::int64_t date) {
  state_.used = std::min(state_.used, used.value);
  if (used.value - state_.used < stream_gap_min / 2) return;
  state_.used = used.value;
  begin_epoch(date);
}

void log_change::begin_epoch(std::int64_t date) {
  if (begins_epoch()) return;
  state_.epochs.push_back(
      {end_, std::min<std::int64_t>(
                 std::max<std::int64_t>(std::int64_t{state_.epoch()} + 1, epoch_of_date(date)), INT32_MAX)});
  state_.has_forgotten_producer = true;
  for (const auto producer : log_.transactions().open()) {
    auto entry = *find_transaction(producer);
    if (entry.open) entry.open->is_suspect = true;
    transactions_[producer] = entry;
  }
}

const producer_state* log_change::find_producer(std::int64_t id) const {
  if (const auto changed = producers_.find(id); changed != producers_.end())
    return changed->second ? &*changed->second : nullptr;
  const auto known = log_.producers_.find(id);
  return known == log_.producers_.end() ? nullptr : &known->second;
}

bool log_change::is_new_producer(std::int64_t id) const {
  return id >= 0 && !state_.has_forgotten_producer && find_producer(id) == nullptr;
}

const participant_entry* log_change::find_transaction(std::int64_t producer) const {
  if (const auto changed = transactions_.find(producer); changed != transactions_.end())
    return changed->second ? &*changed->second : nullptr;
  return log_.transactions().find(producer);
}

append_outcome log_change::append(envelope_ptr batch, bool is_from_node, std::int64_t owner) {
  if (const auto header = header_of(batch->body()); header.producer >= 0) {
    if (const auto decided = check_producer(header, owner)) return *decided;
    note_producer(header);
  }
  return {.offset = place(std::move(batch), is_from_node)};
}

std::optional<append_outcome> log_change::check_producer(const batch_header& header,
                                                         std::int64_t owner) const {
  const auto* const entry = find_transaction(header.producer);
  const auto admitted =
      entry != nullptr ? entry->admit(header.producer_epoch, owner) : error_code::invalid_txn_state;
  if (admitted == error_code::invalid_producer_epoch) return append_outcome{admitted};
  const auto* const known = find_producer(header.producer);
  const auto decided = known != nullptr ? known->check(header) : std::nullopt;
  if (decided && decided->error != error_code::out_of_order_sequence) return decided;
  if (header.is_transactional() && admitted != error_code::none) return append_outcome{admitted};
  // A plain batch could take the sequences of a transactional producer, whose own would then count as duplicates.
  if (!header.is_transactional() && entry != nullptr) return append_outcome{error_code::invalid_txn_state};
  return decided;
}

void log_change::note_producer(const batch_header& header) {
  const auto* const known = find_producer(header.producer);
  auto next = known != nullptr ? *known : producer_state{};
  next.add(header, end_, now_);
  producers_[header.producer] = std::move(next);
  if (!header.is_transactional()) return;
  auto entry = *find_transaction(header.producer);
  if (entry.open->count++ == 0) entry.open->first_offset = end_;
  transactions_[header.producer] = entry;
}

step_reply log_change::take(const step_request& request, std::int64_t date) {
  const auto* const known = find_transaction(request.producer.id);
  auto entry = known != nullptr ? *known : participant_entry{};
  if (entry.opens(request)) {
    // Each open transaction reserves a range, so that an abort is never rejected.
    if (open_count_ >= open_transactions_max ||
        log_.aborted_.size() + aborted_.size() + open_count_ >= aborted_ranges_max)
      return {step_result::full};
    ++open_count_;
  }
  // The leader epoch is the second of the last gap. A gap in the transaction's first second counts as later.
  const bool has_later_gap = state_.epoch() != 0 && state_.epoch() >= epoch_of_date(request.began_at);
  const auto taken = entry.on(request, now_, has_later_gap ? INT64_MAX : 0);
  if (taken.has_changed) transactions_[request.producer.id] = entry;
  if (!taken.closed) return taken.reply;
  --open_count_;
  ++marker_count_;
  const auto marker = place(make_marker(entry.producer.id, entry.producer.epoch, entry.was_committed, date),
                            /*is_from_node=*/false);
  if (!entry.was_committed && taken.closed->first_offset >= 0)
    aborted_.push_back({entry.producer.id, taken.closed->first_offset, marker});
  return taken.reply;
}

std::int64_t log_change::place(envelope_ptr batch, bool is_from_node) {
  const auto header = header_of(batch->body());
  log_batch entry{end_,           end_ + header.count, arrival_,        header.timestamp_max,
                  state_.epoch(), is_from_node,        std::move(batch)};
  appended_.push_back(entry);
  if (cipher_) entry.bytes = encrypt_record_batch(*entry.bytes, *cipher_);
  const auto size = stored_size(entry);
  if (!open_segment_ || std::cmp_greater(open_segment_->size + size, settings_.segment_bytes))
    open_segment_ = segment_summary{.name = {end_}};
  write_.appends.push_back({open_segment_->name, open_segment_->size, std::move(entry)});
  open_segment_->add(write_.appends.back().batch);
  appended_size_ += size;
  return std::exchange(end_, open_segment_->next_offset);
}

void log_change::delete_before(std::int64_t offset) {
  expects(offset <= log_.end(), "only committed records are deleted");
  state_.start = std::max(state_.start, offset);
}

void log_change::retain(std::int64_t needed_from, const downtime& stops) {
  expects(write_.appends.empty(), "retention comes before appends");
  needed_from = std::min(needed_from, log_.stable());
  auto size = log_.size() - (log_.unfinished_ ? log_.unfinished_->size : 0);
  for (const auto& [base, segment] : log_.segments()) {
    size -= segment.size;
    const bool is_old =
        settings_.retention_ms >= 0 && now_ > stops.end_of(segment.last_arrival, settings_.retention_ms);
    const bool is_surplus =
        settings_.retention_bytes >= 0 && std::cmp_greater_equal(size, settings_.retention_bytes);
    const bool expires = settings_.deletes && (is_old || is_surplus) && segment.next_offset <= needed_from;
    if ((segment.next_offset > state_.start && !expires) || write_.dropped.size() >= dropped_at_once_max)
      return;
    write_.dropped.push_back(segment.name);
    state_.start = std::max(state_.start, segment.next_offset);
    if (open_segment_ && open_segment_->name == segment.name) open_segment_.reset();
  }
}

void log_change::forget_producers() {
  auto count = log_.producers_.size();
  for (const auto& [seen_at, id] : log_.producers_by_age_) {
    if (count <= producers_max && now_ - seen_at < producer_lifetime) return;
    if (log_.producers_.size() - count >= forgotten_at_once_max) return;
    if (log_.transactions().open().contains(id) || !producers_.try_emplace(id).second) continue;
    state_.has_forgotten_producer = true;
    --count;
  }
}

void log_change::forget_transactions() {
  for (const auto producer : log_.transactions().forgettable(now_)) transactions_.try_emplace(producer);
  forgotten_markers_ = log_.aborted_.markers_below(log_.intact_from(), forgotten_at_once_max);
}

void log_change::add(compaction_output output) {
  std::move(output.appends.begin(), output.appends.end(), std::back_inserter(write_.appends));
  write_.dropped.insert(write_.dropped.end(), output.replaced.begin(), output.replaced.end());
  if (!output.replaced.empty()) ++state_.generation;
  if (!output.finished) return;
  const auto& done = *output.finished;
  state_.compacted_below = done.compacted_below;
  auto& marks = state_.tombstones;
  std::erase_if(marks, [&](const auto& one) { return one.offset <= done.tombstones_expired_below; });
  if (!done.has_new_tombstones) return;
  if (marks.size() >= tombstone_marks_max) marks.pop_back();
  marks.push_back({done.compacted_below, now_});
}

void log_change::drop_unfinished_segment() {
  if (!log_.unfinished_) return;
  write_.dropped.push_back(log_.unfinished_->name);
  state_.generation = log_.unfinished_->name.generation;
}

bool log_change::empty() const {
  return write_.appends.empty() && write_.dropped.empty() && producers_.empty() && transactions_.empty() &&
         forgotten_markers_.empty() && state_ == log_.state();
}

partition_records log_change::records() const {
  partition_records out;
  if (state_ != log_.state()) out.emplace(log_state_key, state_.stored());
  for (const auto& [id, state] : producers_)
    out.emplace(std::string{producer_key_prefix} + std::to_string(id),
                state ? state->stored() : std::string{});
  for (const auto& [id, entry] : transactions_)
    out.emplace(participant_key(id), entry ? entry->stored() : std::string{});
  for (const auto marker : forgotten_markers_) out.emplace(aborted_key(marker), std::string{});
  for (const auto& range : aborted_) out.emplace(aborted_key(range.marker), stored_aborted_range(range));
  return out;
}

}  // namespace posthorn::kafka
