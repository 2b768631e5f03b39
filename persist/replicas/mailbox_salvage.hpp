// Reads everything that one replica has of a mailbox whose group may never commit again, from the store and
// from the tail of the Raft log. A message in that tail may have been confirmed, so it is included. An
// erasure there is applied too, unless its batch also moves messages to another mailbox: that move may never
// happen.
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

// The effect on one mailbox of the log entries after the store's index.
struct log_remains {
  std::map<sequence, loaded_message> messages{};
  sequence_set erased{};
  sequence used{};
};
[[nodiscard]] result<std::map<mailbox_id, log_remains>> read_log_remains(
    std::span<const std::shared_ptr<const std::string>> changes, const std::set<mailbox_id>& wanted,
    std::int64_t clock_ahead);

// Returns the sequences of the stored messages of a replicated mailbox, mostly without reading the messages.
[[nodiscard]] result<sequence_set> stored_sequences(const replicas& store, mailbox_id id);

class mailbox_salvage {
public:
  // Skips committed messages whose sequences are in `taken`, and messages in the trash.
  [[nodiscard]] static result<mailbox_salvage> open(const replicas& store, mailbox_id id, log_remains of_log,
                                                    sequence_set taken);

  // Returns the next messages in order, up to about a megabyte. The result may be empty before `is_done` is
  // true.
  [[nodiscard]] result<std::vector<loaded_message>> next(const replicas& store);
  [[nodiscard]] bool is_done() const noexcept { return from_ == sequence_end && log_.messages.empty(); }

  [[nodiscard]] sequence used() const noexcept { return log_.used; }
  // The returned messages that came from the store. Only these are the same on every replica.
  [[nodiscard]] const sequence_set& committed() const noexcept { return committed_; }

private:
  mailbox_id id_{};
  log_remains log_;
  sequence_set taken_, committed_;
  sequence from_{1};
};

}  // namespace posthorn
