// Reads the records that one replica has of a recovered partition, as messages, from its segments and from the tail of
// the Raft log. Their offsets belong to other records by now, so they can only go to a queue.
//
// It does not know how transactions have ended, so it includes the records of aborted ones.
//
// Threads   one at a time; `open` and `next` wait for the disk.
// Errors    `overloaded`: the call can be repeated. `corrupted`: a table or a change is damaged. What cannot be read
//           of a segment is skipped.
#pragma once

#include "base/cipher.hpp"
#include "mailbox/kafka/log_write.hpp"
#include "mailbox/queue/sequence_set.hpp"
#include "persist/store.hpp"

#include <deque>
#include <memory>
#include <span>
#include <string>
#include <vector>

namespace posthorn {

// A recovery notes what was taken of a mailbox as sequences. Those of a partition's offsets lie above all messages.
[[nodiscard]] result<sequence_set> stored_offsets_as_sequences(const store& from, mailbox_id partition);

class record_salvage {
public:
  struct source {
    mailbox_id id{};
    std::string name{};
    data_key_ptr key{};  // The messages are encrypted with it, unless it is null.
  };
  // Skips the offsets in `taken`.
  [[nodiscard]] static result<record_salvage> open(const store& from, source partition,
                                                   std::span<const std::shared_ptr<const std::string>> tail,
                                                   const sequence_set& taken);

  // Returns the messages of about a megabyte of batches. The result may be empty before `is_done` is true.
  [[nodiscard]] result<std::vector<envelope_ptr>> next(const store& from);
  [[nodiscard]] bool is_done() const noexcept { return segments_.empty() && tail_.empty(); }

private:
  [[nodiscard]] result<std::vector<kafka::log_batch>> next_batches(const store& from);

  source partition_;
  std::int64_t offset_ = 0;  // of the next record
  std::deque<kafka::segment_summary> segments_;
  std::deque<kafka::log_batch> tail_;  // may be encrypted
};

}  // namespace posthorn
