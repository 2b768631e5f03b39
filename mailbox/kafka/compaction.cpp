#include "mailbox/kafka/compaction.hpp"

#include "mailbox/kafka/topic_encryption.hpp"

#define XXH_INLINE_ALL
#include <xxhash.h>

#include <algorithm>
#include <iterator>
#include <utility>

namespace posthorn::kafka {
namespace {

// Bytes of one step: read from the file, and decompressed.
constexpr std::size_t step_read_max = std::size_t{1} << 20U, step_work_max = std::size_t{8} << 20U;
constexpr std::size_t joined_max = 256;  // One commit drops these segments.

bool exceeds_compaction_lag(const segment_summary& segment, const topic_settings& settings,
                            std::int64_t now) noexcept {
  return settings.compacts && now - segment.first_arrival >= settings.max_compaction_lag_ms;
}

}  // namespace

bool is_closed_segment(const segment_summary& last, const topic_settings& settings,
                       std::int64_t now) noexcept {
  return last.name.generation != 0 || std::cmp_greater_equal(last.size, settings.segment_bytes) ||
         now - last.first_arrival >= settings.segment_ms || exceeds_compaction_lag(last, settings, now);
}

std::optional<compaction> compaction::plan(const partition_log& log, const topic_settings& settings,
                                           std::int64_t now, std::int64_t needed_from, std::size_t key_limit,
                                           const downtime& stops) {
  if (!settings.compacts || log.has_unfinished_segment()) return std::nullopt;
  needed_from = std::min(needed_from, log.stable());
  const auto& state = log.state();
  compaction out;
  double closed_size = 0, new_size = 0;
  bool is_overdue = false;
  for (const auto& [base, segment] : log.segments()) {
    if (segment.next_offset > needed_from ||
        now < stops.end_of(segment.last_arrival, settings.min_compaction_lag_ms) ||
        (segment.next_offset == log.end() && !is_closed_segment(segment, settings, now)))
      break;
    out.inputs_.push_back(segment);
    out.closed_below_ = segment.next_offset;
    closed_size += static_cast<double>(segment.size);
    if (segment.next_offset > state.compacted_below) {
      new_size += static_cast<double>(segment.size);
      is_overdue |= exceeds_compaction_lag(segment, settings, now);
    } else {
      ++out.input_;
    }
  }
  if (out.inputs_.empty() || out.closed_below_ < state.compacted_below) return std::nullopt;
  for (const auto& mark : state.tombstones) {
    if (now >= stops.end_of(mark.value, settings.delete_retention_ms))
      out.summary_.tombstones_expired_below = mark.offset;
  }
  const bool is_dirty = new_size > 0 && new_size >= closed_size * settings.min_cleanable_dirty_ratio;
  if (!is_dirty && !is_overdue && out.summary_.tombstones_expired_below == 0) return std::nullopt;
  out.aborted_ = log.aborted(0, out.closed_below_);
  out.segment_size_max_ = settings.segment_bytes;
  out.next_ = state.compacted_below;
  out.free_keys_ = std::min(key_limit, static_cast<std::size_t>(out.closed_below_ - out.next_));
  out.output_.name = {out.inputs_.front().name.base, state.generation + 1};
  return out;
}

result<compaction_output> compaction::step(const reader& read, const key_source& current_key) {
  if (slots_.empty()) slots_.resize(free_keys_ * 4 / 3 + 1);
  if (is_mapping_ && (input_ == inputs_.size() || free_keys_ == 0)) end_mapping();
  const auto input = inputs_.at(input_);
  auto batches = read({.segment = input.name, .offset = next_, .end = input.size, .size_max = step_read_max});
  if (!batches) return batches.error();
  if (batches->empty()) return corrupted("no batch was found at offset " + std::to_string(next_));
  std::optional<encryptor> cipher;
  // The read may have shown this node that encryption has begun.
  if (auto key = current_key()) cipher.emplace(std::move(key));
  compaction_output out;
  std::size_t work = 0;
  const auto aborted = aborted_in(*batches);
  for (auto& batch : *batches) {
    if (is_hidden_batch(batch, aborted)) {
      skip_hidden(std::move(batch), cipher, out);
      continue;
    }
    auto records = record_reader::open(batch.bytes);
    if (!records) return corrupted(records.error().text);
    work += records->remaining_size();
    if (is_mapping_) {
      map_keys(batch, *records);
      if (free_keys_ == 0) break;
    } else {
      rewrite(std::move(batch), *records, cipher, out);
    }
    if (records->remaining_size() != 0)
      return corrupted("a record before offset " + std::to_string(next_) + " is malformed");
    if (work >= step_work_max) break;
  }
  if (next_ >= input.next_offset) end_input(out);
  return out;
}

std::vector<aborted_range> compaction::aborted_in(const std::vector<log_batch>& batches) const {
  std::vector<aborted_range> out;
  std::copy_if(aborted_.begin(), aborted_.end(), std::back_inserter(out), [&](const aborted_range& one) {
    return one.marker >= batches.front().offset && one.first < batches.back().next_offset;
  });
  return out;
}

// The last batch stays, so that consumers reach the end of the log. Clients expect a record in a marker.
void compaction::skip_hidden(log_batch batch, std::optional<encryptor>& cipher, compaction_output& out) {
  next_ = batch.next_offset;
  if (is_mapping_ || next_ != inputs_.back().next_offset) return;
  if (auto header = header_of(batch.bytes->body()); !header.is_control()) {
    header.attributes = batch_header::transactional;
    header.count = 0;
    header.timestamp_max = batch.timestamp_max = -1;
    batch.bytes = make_batch(header, {});
  }
  write(std::move(batch), cipher, out);
}

// Returns the slot of the key, or the free one that it would take.
compaction::key_slot& compaction::slot_of(std::string_view key) {
  const auto hash =
      XXH3_128bits_withSeed(key.data(), key.size(), static_cast<std::uint64_t>(inputs_.front().last_arrival));
  for (auto at = hash.low64 % slots_.size();; at = (at + 1) % slots_.size()) {
    auto& slot = slots_[at];
    if (slot.offset < 0) slot = {hash.low64, hash.high64};
    if (slot.low == hash.low64 && slot.high == hash.high64) return slot;
  }
}

void compaction::map_keys(const log_batch& batch, record_reader& records) {
  while (const auto record = records.next()) {
    const auto offset = batch.offset + record->offset_delta;
    if (offset < next_ || !record->key) continue;
    if (std::exchange(slot_of(*record->key).offset, offset) < 0) --free_keys_;
    if (!record->value) summary_.has_new_tombstones = true;
    next_ = offset + 1;
    if (free_keys_ == 0) return;
  }
  next_ = batch.next_offset;
}

void compaction::end_mapping() {
  summary_.compacted_below = std::exchange(next_, 0);
  while (inputs_.size() > 1 && inputs_.back().name.base >= summary_.compacted_below) inputs_.pop_back();
  is_mapping_ = false;
  input_ = 0;
}

bool compaction::keeps(std::int64_t offset, const record_view& record) {
  if (!record.key) return true;
  return slot_of(*record.key).offset <= offset &&
         (record.value || offset >= summary_.tombstones_expired_below);
}

void compaction::rewrite(log_batch batch, record_reader& records, std::optional<encryptor>& cipher,
                         compaction_output& out) {
  auto header = records.header();
  header.count = 0;
  header.timestamp_max = -1;
  std::string kept;
  while (const auto record = records.next()) {
    if (!keeps(batch.offset + record->offset_delta, *record)) continue;
    kept += record->encoded;
    ++header.count;
    header.timestamp_max = std::max(header.timestamp_max, record->timestamp);
  }
  next_ = batch.next_offset;
  if (header.count == 0) {
    // The last batch stays even if it is empty, so that consumers reach the end of the log.
    if (next_ != inputs_.back().next_offset) return;
    header.attributes &= static_cast<std::uint16_t>(~batch_header::codec_mask);
  }
  if (header.count != records.header().count) {
    batch.bytes = make_batch(header, kept);
    batch.timestamp_max = header.timestamp_max;
  }
  write(std::move(batch), cipher, out);
}

void compaction::write(log_batch batch, std::optional<encryptor>& cipher, compaction_output& out) {
  if (cipher) batch.bytes = encrypt_record_batch(*batch.bytes, *cipher);
  out.appends.push_back({output_.name, output_.size, std::move(batch)});
  output_.add(out.appends.back().batch);
}

void compaction::end_input(compaction_output& out) {
  const auto name = inputs_[input_++].name;
  if (is_mapping_) return;
  replaced_.push_back(name);
  const bool is_last = input_ == inputs_.size();
  if (!is_last && std::cmp_less(output_.size * 2, segment_size_max_) && replaced_.size() < joined_max) return;
  out.replaced = std::exchange(replaced_, {});
  if (is_last) {
    out.finished = summary_;
  } else {
    output_ = {.name = {inputs_[input_].name.base, output_.name.generation + 1}};
  }
}

}  // namespace posthorn::kafka
