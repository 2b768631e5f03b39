// Everything that waits to be appended to a partition: the batches of Kafka's producers, messages that were published,
// and those that other actors have stored in the partition's mailbox. The write that appends the latter erases them.
//
// Memory    The publish budget limits the first two. The third stay in the store.
// Threads   the actor's.
#pragma once

#include "broker/kafka/partition_call.hpp"
#include "broker/kafka/partition_context.hpp"
#include "broker/queues/writing/batch_writer.hpp"
#include "mailbox/kafka/log_change.hpp"
#include "mailbox/kafka/unknown_producers.hpp"

#include <deque>

namespace posthorn::kafka {

class partition_intake {
public:
  partition_intake(partition_context& of, sequence_set stored) : of_{of}, stored_{std::move(stored)} {}

  void add(partition_call_ptr append) { calls_.push_back(std::move(append)); }
  void add(std::vector<arrival>& published);
  void add(const std::vector<loaded_message>& stored);
  [[nodiscard]] bool empty() const noexcept { return calls_.empty() && published_.empty(); }

  // Appends as much as fits one write. Publishes that the topic does not take are rejected in `out`.
  void add_to(log_change& change, journal_batch& batch, const batch_writer& writer, effects& out);
  // The publishes that the write will settle.
  [[nodiscard]] std::vector<settlement> in_write() const;
  void on_written(effects& out);
  // The disk is full. Producers are told to retry, and messages wait.
  void on_unwritten();
  // The partition was deleted.
  void settle_all(effects& out);

private:
  void append_messages(log_change& change, const std::vector<envelope_ptr>& messages) const;
  void take_published(std::vector<envelope_ptr>& to, effects& out);
  void take_stored(std::vector<envelope_ptr>& to, const batch_writer& writer);

  partition_context& of_;
  std::deque<partition_call_ptr> calls_;
  unknown_producers unknown_;
  std::deque<arrival> published_;
  sequence_set stored_;  // It may include sequences without a message.

  // These are in the write that the journal has.
  std::vector<std::pair<partition_call_ptr, append_outcome>> calls_in_write_;
  std::vector<arrival> published_in_write_;
  sequence_set stored_in_write_;
};

}  // namespace posthorn::kafka
