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
    case stream_start::from::last: skip_to(of.log.end() - 1); break;
    case stream_start::from::next: skip_to(of.log.end()); break;
    case stream_start::from::offset: skip_to(value); break;
    case stream_start::from::time: arrived_from_ = value + of.time_ahead(); break;
  }
}

void record_cursor::skip_to(std::int64_t offset) {
  while (!ready_.empty() && ready_.front().offset < offset) ready_.pop_front();
  next_ = std::max(next_, offset);
}

void record_cursor::rewind_to_end() { next_ = std::min(next_, of_.log.end()); }

stream_figures::reader record_cursor::figures(consumer_id id) const noexcept {
  const auto at = std::clamp(position(), of_.log.start(), of_.log.end());
  return {static_cast<std::uint64_t>(of_.log.end() - at), static_cast<std::uint64_t>(at), id};
}

void record_cursor::fill() {
  skip_to(of_.log.start());
  if (is_busy_ || failed_ || !ready_.empty()) return;
  is_busy_ = true;
  if (!decoder_->batches.empty()) return decode();
  reads_.read(
      {.offset = next_, .arrived_at = arrived_from_.value_or(INT64_MIN), .size_max = cursor_read_size},
      [weak = weak_from_this()](log_reads::outcome found) {
        if (const auto self = weak.lock()) self->on_read(std::move(found));
      });
}

void record_cursor::on_read(log_reads::outcome found) {
  is_busy_ = found && !found->empty();
  if (!found) {
    failed_ = found.error();
    return;
  }
  if (std::exchange(arrived_from_, std::nullopt))
    skip_to(found->empty() ? of_.log.end() : found->front().offset);
  decoder_->batches.assign(found->begin(), found->end());
  if (is_busy_) decode();
}

void record_cursor::decode() {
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
    if (!records) {
      auto opened = record_reader::open(batch.bytes);
      if (!opened) {
        batches.clear();
        return opened.error();
      }
      records = std::move(*opened);
      is_large = records->remaining_size() > kept_decompressed_max;
    }
    const auto record = records->next();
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
