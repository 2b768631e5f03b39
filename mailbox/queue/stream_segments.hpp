// The steps of a stream, in which its oldest messages go: by the stream's size, and by their age.
//
// The steps are not stored: a start rebuilds them with `add`, from the messages or from their summaries
// (persist/tables/stream_spans.hpp). A step ends when it has reached the size that the queue's argument
// x-stream-max-segment-size-bytes asks for. A stream that is cut in the same way may begin with another step after a
// restart, which nobody minds.
//
// Sizes     are bytes of envelopes, as the store holds them; times are milliseconds since 1970.
// Memory    56 bytes for each step, and never more than `count_max` of them: beyond that, neighbours become one, and steps
//           are longer from then on.
// Threads   a plain value of its owner.
#pragma once

#include "base/downtime.hpp"
#include "base/ring.hpp"
#include "mailbox/message/ids.hpp"
#include "mailbox/queue/stream_rules.hpp"

#include <chrono>
#include <cstddef>
#include <cstdint>
#include <optional>
#include <vector>

namespace posthorn {

struct stream_segment {
  sequence first{}, last{};
  std::uint64_t count = 0, size = 0;
  std::int64_t first_time = 0, last_time = 0;  // when its first and its last message came
};

class stream_segments {
public:
  static constexpr std::size_t count_max = 4096;

  explicit stream_segments(std::uint64_t segment_size_max = stream_rules::segment_size_default)
      : asked_{segment_size_max}, step_{segment_size_max} {}

  // Adds the next message in order. A time before that of the message before counts as the same. True: it begins a step.
  bool add(sequence at, std::uint64_t size, std::int64_t came_at);
  // The same for consecutive messages, which stay in one step.
  bool add(const stream_segment& messages);

  // Sets the size of the steps to come.
  void set_segment_size(std::uint64_t size_max) noexcept;
  // The same messages in larger steps: neighbours become one until it has this size.
  [[nodiscard]] stream_segments joined(std::uint64_t segment_size_max) const;

  // Drops the oldest steps as long as the rest is larger than it may be, or the youngest message in them is too old; the
  // last step stays. Gives the last sequence that went.
  std::optional<sequence> retain(const stream_rules& rules, std::int64_t now, const downtime& stops = {});
  // The time at which `retain` has something to do, if nothing comes: in milliseconds since 1970.
  [[nodiscard]] std::optional<std::int64_t> next_retention(const stream_rules& rules,
                                                           const downtime& stops) const noexcept;

  // The first step with a message that came at this time or later. Null: there is none. Valid until the next change.
  [[nodiscard]] const stream_segment* find(std::int64_t came_at) const noexcept;

  // Returns how many sequences from this one on lie in gaps (stream_gap.hpp) before the last message.
  [[nodiscard]] std::uint64_t skipped_from(sequence at) const noexcept;

  [[nodiscard]] std::size_t segment_count() const noexcept { return segments_.size(); }
  [[nodiscard]] const stream_segment& operator[](std::size_t index) const noexcept {
    return segments_[index];
  }
  // The number of messages.
  [[nodiscard]] std::uint64_t count() const noexcept { return count_; }
  [[nodiscard]] std::uint64_t size() const noexcept { return size_; }
  [[nodiscard]] bool empty() const noexcept { return segments_.empty(); }
  // To be asked only of a stream that is not empty.
  [[nodiscard]] sequence first() const noexcept { return segments_.front().first; }
  [[nodiscard]] sequence last() const noexcept { return segments_.back().last; }
  // The time at which the last message came; 0: there was none.
  [[nodiscard]] std::int64_t last_time() const noexcept { return last_time_; }

private:
  void merge_neighbours();

  std::uint64_t asked_, step_;  // bytes; a step may be longer than asked for when there are many
  ring<stream_segment> segments_;
  std::vector<sequence_range> gaps_;  // one for each recovery, promotion and restore
  std::uint64_t count_ = 0, size_ = 0;
  std::int64_t last_time_ = 0;
};

}  // namespace posthorn
