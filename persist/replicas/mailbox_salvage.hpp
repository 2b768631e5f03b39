// Reads all that one replica has of a mailbox whose group may never commit again: what its store has, and what only the end of
// its log has. A message there may have been confirmed, so it counts. So does an erasure, unless its batch also moves messages
// elsewhere: that move may never be made.
//
// Threads   one at a time; `next` waits for the disk.
// Errors    `corrupted`: a record or a change is damaged.
#pragma once

#include "mailbox/queue/sequence_set.hpp"
#include "persist/replicas/replicas.hpp"

#include <map>
#include <memory>
#include <set>
#include <span>
#include <string>
#include <vector>

namespace posthorn {

// The changes behind the store's index make this of one mailbox.
struct log_remains {
  std::map<sequence, loaded_message> messages{};
  sequence_set erased{};
  sequence used{};
};
[[nodiscard]] result<std::map<mailbox_id, log_remains>> read_log_remains(
    std::span<const std::shared_ptr<const std::string>> changes, const std::set<mailbox_id>& wanted,
    std::int64_t clock_ahead);

// Gives the sequences of the messages that the store shows of a replicated mailbox, mostly without reading these.
[[nodiscard]] result<sequence_set> stored_sequences(const replicas& store, mailbox_id id);

class mailbox_salvage {
public:
  // It leaves out the committed messages of the sequences in `taken`, and those in the bin.
  [[nodiscard]] static result<mailbox_salvage> open(const replicas& store, mailbox_id id, log_remains of_log,
                                                    sequence_set taken);

  // Gives the next messages in order, about a megabyte at most. There may be none although it is not done.
  [[nodiscard]] result<std::vector<loaded_message>> next(const replicas& store);
  [[nodiscard]] bool is_done() const noexcept { return from_ == sequence_end && log_.messages.empty(); }

  [[nodiscard]] sequence used() const noexcept { return log_.used; }
  // The store had these among the messages that were given. Only they are the same messages on every replica.
  [[nodiscard]] const sequence_set& committed() const noexcept { return committed_; }

private:
  mailbox_id id_{};
  log_remains log_;
  sequence_set taken_, committed_;
  sequence from_{1};
};

}  // namespace posthorn
