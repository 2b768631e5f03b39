#include "mailbox/kafka/partition_log.hpp"

#include "mailbox/kafka/log_change.hpp"

#include <algorithm>

namespace posthorn::kafka {

std::string log_state::stored() const {
  std::vector<std::int64_t> numbers{start,
                                    compacted_below,
                                    static_cast<std::int64_t>(generation),
                                    static_cast<std::int64_t>(used),
                                    has_forgotten_producer ? 1 : 0,
                                    std::ssize(epochs)};
  for (const auto* marks : {&epochs, &tombstones}) {
    for (const auto& one : *marks) numbers.insert(numbers.end(), {one.offset, one.value});
  }
  return stored_numbers(numbers);
}

std::optional<log_state> log_state::read(std::string_view stored) {
  const auto numbers = numbers_in(stored);
  if (numbers.size() < 6 || numbers.size() % 2 != 0) return std::nullopt;
  log_state out{numbers[0], numbers[1], static_cast<std::uint64_t>(numbers[2]),
                static_cast<std::uint64_t>(numbers[3]), numbers[4] != 0};
  const auto epoch_count = numbers[5];
  for (std::size_t at = 6; at < numbers.size(); at += 2)
    (std::ssize(out.epochs) < epoch_count ? out.epochs : out.tombstones)
        .push_back({numbers[at], numbers[at + 1]});
  if (std::ssize(out.epochs) != epoch_count) return std::nullopt;
  return out;
}

result<partition_log> partition_log::read(const partition_records& records,
                                          std::span<const segment_summary> segments) {
  partition_log out;
  for (const auto& [key, value] : records) {
    if (auto r = out.read_record(key, value); !r) return r.error();
  }
  std::int64_t reached = 0;
  for (const auto& segment : segments) {
    out.size_ += segment.size;
    if (segment.name.generation > out.state_.generation && !out.unfinished_) {
      out.unfinished_ = segment;
      continue;
    }
    if (segment.name.base < std::exchange(reached, segment.next_offset))
      return corrupted("its segments overlap at offset " + std::to_string(segment.name.base));
    out.segments_.emplace(segment.name.base, segment);
  }
  out.find_uncompacted();
  return out;
}

result<void> partition_log::read_record(std::string_view key, std::string_view value) {
  if (key == log_state_key) {
    auto state = log_state::read(value);
    if (!state) return corrupted("the state of its log is malformed");
    state_ = std::move(*state);
  } else if (key.starts_with(producer_key_prefix)) {
    const auto state = producer_state::read(value);
    if (!state) return corrupted("the state of a producer is malformed");
    set_producer(state->id, state);
  } else if (key.starts_with(participant_key_prefix)) {
    const auto entry = participant_entry::read(value);
    if (!entry) return corrupted("the state of a transaction is malformed");
    transactions_.set(entry->producer.id, entry);
  } else if (key.starts_with(aborted_key_prefix)) {
    const auto range = read_aborted_range(value);
    if (!range) return corrupted("the range of an aborted transaction is malformed");
    aborted_.add(*range);
  }
  return {};
}

// Compaction replaces the oldest segments first, so its output precedes all other segments.
void partition_log::find_uncompacted() {
  const auto first = std::find_if(segments_.begin(), segments_.end(),
                                  [](const auto& one) { return one.second.name.generation == 0; });
  uncompacted_from_ = first == segments_.end() ? end() : first->first;
}

void partition_log::apply(const log_change& change) {
  state_ = change.state_;
  for (const auto& append : change.write().appends) {
    const bool is_compacted = append.segment.generation != 0;
    if (is_compacted && !unfinished_) unfinished_.emplace();
    auto& segment = is_compacted ? *unfinished_ : segments_[append.segment.base];
    expects(segment.size == append.position, "a batch is appended at the end of its segment");
    segment.name = append.segment;
    segment.add(append.batch);
    size_ += stored_size(append.batch);
  }
  for (const auto& name : change.write().dropped) {
    if (unfinished_ && unfinished_->name == name) {
      size_ -= std::exchange(unfinished_, std::nullopt)->size;
    } else {
      expects(has(name), "a dropped segment exists");
      size_ -= segments_.extract(name.base).mapped().size;
    }
  }
  if (unfinished_ && unfinished_->name.generation <= state_.generation) {
    segments_.emplace(unfinished_->name.base, *unfinished_);
    unfinished_.reset();
  }
  for (const auto& [id, state] : change.producers_) set_producer(id, state);
  for (const auto& [id, entry] : change.transactions_) transactions_.set(id, entry);
  for (const auto marker : change.forgotten_markers_) aborted_.remove(marker);
  for (const auto& range : change.aborted_) aborted_.add(range);
  if (!change.write().dropped.empty()) find_uncompacted();
  expects(end() == change.end(), "only an append moves the end of the log");
}

void partition_log::set_producer(std::int64_t id, const std::optional<producer_state>& state) {
  if (const auto known = producers_.extract(id)) producers_by_age_.erase({known.mapped().seen_at, id});
  if (!state) return;
  producers_.emplace(id, *state);
  producers_by_age_.emplace(state->seen_at, id);
}

std::int64_t partition_log::end() const noexcept {
  return segments_.empty() ? state_.start : segments_.rbegin()->second.next_offset;
}

std::int64_t partition_log::intact_from() const noexcept { return std::max(start(), uncompacted_from_); }

std::int64_t partition_log::stable() const noexcept {
  return std::max(start(), std::min(end(), transactions_.first_open_offset()));
}

std::vector<aborted_range> partition_log::aborted(std::int64_t from, std::int64_t below) const {
  return aborted_.overlapping(std::max(from, intact_from()), below);
}

std::vector<aborted_range> partition_log::aborted(std::span<const log_batch> batches) const {
  if (batches.empty()) return {};
  return aborted(batches.front().offset, batches.back().next_offset);
}

std::vector<producer_description> partition_log::describe_producers() const {
  std::vector<producer_description> out;
  for (const auto& [id, known] : producers_) {
    const auto& last = known.batches.back();
    out.push_back({.producer = {id, static_cast<std::int16_t>(known.epoch)},
                   .last_sequence = static_cast<std::int32_t>((last.sequence + last.count - 1) & INT32_MAX),
                   .seen_at = known.seen_at});
  }
  for (const auto id : transactions_.open()) {
    if (!producers_.contains(id)) out.push_back({.producer = {id}});
  }
  for (auto& one : out) {
    const auto* const entry = transactions_.find(one.producer.id);
    if (entry == nullptr) continue;
    if (entry->producer.epoch > one.producer.epoch) one = {entry->producer};
    one.seen_at = std::max(one.seen_at, entry->seen_at);
    if (!entry->open) continue;
    one.coordinator = entry->open->opened.coordinator;
    one.first_offset = entry->open->first_offset;
  }
  return out;
}

bool partition_log::has(const segment_name& name) const noexcept {
  const auto found = segments_.find(name.base);
  return found != segments_.end() && found->second.name == name;
}

std::vector<segment_read> partition_log::plan(const segment_read& wanted) const {
  constexpr std::size_t reads_max = 64;
  auto at = segments_.upper_bound(wanted.offset);
  if (at != segments_.begin()) --at;
  at = std::find_if(at, segments_.end(), [&](const auto& one) {
    return one.second.next_offset > wanted.offset && one.second.timestamp_max >= wanted.timestamp &&
           one.second.last_arrival >= wanted.arrived_at;
  });
  if (at == segments_.end()) return {};
  std::vector<segment_read> out{wanted};
  out.front().segment = at->second.name;
  out.front().end = at->second.size;
  for (std::uint64_t size = 0; ++at != segments_.end() && size < wanted.size_max && out.size() < reads_max;
       size += at->second.size)
    out.push_back({.segment = at->second.name, .end = at->second.size});
  return out;
}

std::int32_t partition_log::epoch_at(std::int64_t offset) const noexcept {
  std::int32_t out = 0;
  for (const auto& one : state_.epochs) {
    if (one.offset <= offset) out = static_cast<std::int32_t>(one.value);
  }
  return out;
}

std::pair<std::int32_t, std::int64_t> partition_log::end_of_epoch(std::int32_t epoch) const noexcept {
  if (epoch < 0 || epoch > state_.epoch()) return {-1, -1};
  std::int32_t found = 0;
  for (const auto& one : state_.epochs) {
    if (one.value > epoch) return {found, one.offset};
    found = static_cast<std::int32_t>(one.value);
  }
  return {found, end()};
}

error_code partition_log::check_epoch(std::int32_t assumed) const noexcept {
  if (assumed < 0 || assumed == state_.epoch()) return error_code::none;
  return assumed < state_.epoch() ? error_code::fenced_leader_epoch : error_code::unknown_leader_epoch;
}

}  // namespace posthorn::kafka
