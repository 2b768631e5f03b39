#include "broker/kafka/record_cursor.hpp"

#include <algorithm>

namespace posthorn::kafka {
namespace {

constexpr std::size_t cursor_read_size = std::size_t{256} << 10U;
constexpr std::size_t decoded_count_max = 1000, decoded_size_max = std::size_t{1} << 20U;
// A larger batch is decompressed again for each step, so that a slow consumer does not keep it in memory.
constexpr std::size_t kept_decompressed_max = std::size_t{8} << 20U;

}  // namespace

record_cursor::record_cursor(partition_context& of, log_reads& reads, const stream_start& start,
                             std::optional<feed_marks> feed)
    : of_{of},
      reads_{reads},
      next_{of.log.start()},
      decoder_{std::make_shared<decoder>(decoder{of.topic, std::move(feed)})} {
  const auto value = static_cast<std::int64_t>(std::min<std::uint64_t>(start.value, INT64_MAX / 2));
  switch (start.where) {
    case stream_start::from::first: break;
    case stream_start::from::last:
      skip_to(of.log.stable() - 1);
      seeks_last_ = true;
      break;
    case stream_start::from::next: skip_to(of.log.stable()); break;
    case stream_start::from::offset: skip_to(value); break;
    case stream_start::from::time: arrived_from_ = value + of.time_ahead(); break;
  }
}

void record_cursor::skip_to(std::int64_t offset) {
  while (!ready_.empty() && ready_.front().offset < offset) ready_.pop_front();
  if (offset > next_) seeks_last_ = false;
  next_ = std::max(next_, offset);
}

void record_cursor::rewind_to_end() { next_ = std::min(next_, of_.log.end()); }

stream_figures::reader record_cursor::figures(consumer_id id) const noexcept {
  const auto at = std::clamp(position(), of_.log.start(), of_.log.end());
  return {static_cast<std::uint64_t>(std::max(of_.log.stable(), at) - at), static_cast<std::uint64_t>(at),
          id};
}

void record_cursor::fill() {
  skip_to(of_.log.start());
  if (is_busy_ || failed_ || !ready_.empty()) return;
  if (!decoder_->batches.empty()) return decode();
  read();
  while (seeks_last_ && !is_busy_ && !failed_) read();
}

void record_cursor::read() {
  is_busy_ = true;
  reads_.read_stable({.offset = next_,
                      .arrived_at = arrived_from_.value_or(INT64_MIN),
                      .size_max = seeks_last_ ? 0 : cursor_read_size},
                     [weak = weak_from_this()](log_reads::outcome found) {
                       if (const auto self = weak.lock()) self->on_read(std::move(found));
                     });
}

void record_cursor::on_read(log_reads::outcome found) {
  is_busy_ = false;
  if (!found) {
    failed_ = found.error();
    return;
  }
  decoder_->aborted = of_.log.aborted(*found);
  seeks_last_ = seeks_last_ && !found->empty() && steps_back_over(found->front());
  if (seeks_last_) {
    next_ = found->front().offset - 1;
    return;
  }
  if (std::exchange(arrived_from_, std::nullopt))
    skip_to(found->empty() ? of_.log.stable() : found->front().offset);
  decoder_->batches.assign(found->begin(), found->end());
  if (!found->empty()) decode();
}

// The search ends at a hole that compaction has left, because the log cannot be read backwards.
bool record_cursor::steps_back_over(const log_batch& batch) const {
  return batch.offset <= next_ && batch.offset > of_.log.start() && is_hidden_batch(batch, decoder_->aborted);
}

void record_cursor::decode() {
  is_busy_ = true;
  decoder_->next = next_;
  of_.in_background([work = decoder_] { return work->decode(); },
                    [weak = weak_from_this()](result<std::deque<entry>> decoded) {
                      const auto self = weak.lock();
                      if (!self) return;
                      self->is_busy_ = false;
                      if (decoded) {
                        self->ready_ = std::move(*decoded);
                        self->skip_to(std::exchange(self->next_, self->decoder_->next));
                      } else {
                        self->failed_ = decoded.error();
                      }
                    });
}

result<std::deque<record_cursor::entry>> record_cursor::decoder::decode() {
  std::deque<entry> out;
  bool is_large = false;
  for (std::size_t size = 0; !batches.empty() && out.size() < decoded_count_max && size < decoded_size_max;) {
    const auto& batch = batches.front();
    if (!records && !is_hidden_batch(batch, aborted)) {
      auto opened = record_reader::open(batch.bytes);
      if (!opened) {
        batches.clear();
        return opened.error();
      }
      records = std::move(*opened);
      is_large = records->remaining_size() > kept_decompressed_max;
    }
    const auto record = records ? records->next() : std::nullopt;
    if (!record) {
      next = std::max(next, batch.next_offset);
      records.reset();
      batches.pop_front();
    } else if (const auto offset = batch.offset + record->offset_delta; offset >= next) {
      out.push_back({offset, message_of_record(topic, batch, *record, feed)});
      size += out.back().message->footprint();
      next = offset + 1;
    }
  }
  if (is_large) records.reset();
  return out;
}

}  // namespace posthorn::kafka
