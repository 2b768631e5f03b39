// Copies the messages that this node has of an old group's mailboxes into a new group, as its content at
// index 1. The sequences are preserved, and so are the order and the offsets of a stream, whose next message
// follows a gap. The old mailboxes are only read, and the new group gets its index only at the end, so after
// a crash the copy starts again.
//
// Ownership   shared by the operations in progress.
// Threads     the cluster's; the committer reads the slices.
#pragma once

#include "broker/node_context.hpp"
#include "cluster/groups/journal_groups.hpp"
#include "cluster/store/cluster_executor.hpp"
#include "persist/replicas/mailbox_salvage.hpp"
#include "persist/replicas/record_salvage.hpp"

#include <deque>
#include <optional>

namespace posthorn::cluster {

// Stored as a record of a filled mailbox, so that its node can still report after a crash.
struct fill_note {
  std::uint64_t count = 0, taken_index = 0;
  sequence_set taken{};
};
// The note is empty if the queue was deleted meanwhile.
[[nodiscard]] fill_note read_fill_note(const replicas& store, mailbox_id filled);

class group_filler : public std::enable_shared_from_this<group_filler> {
public:
  struct parts {
    node_context& node;
    links& network;
    replica_store& store;
    std::shared_ptr<cluster_executor> back;
  };
  struct source {
    mailbox_id id{};
    sequence_set taken{};  // these are left out
    mailbox_id into{};
    bool keeps_times = false;  // otherwise no message expires
    bool leaves_gap = false;   // the sequences continue after a gap: mailbox/queue/stream_gap.hpp
    bool is_of_topic = false;  // its segments and records are kept, too
    std::optional<record_salvage::source> as_messages{};  // the records of this partition follow its messages
  };
  // Called with the ids of the sources that have messages.
  using outcome = std::function<void(const std::set<mailbox_id>&)>;

  // Receives the messages of one slice, and calls the given function to request the next slice.
  using taker = std::function<void(std::vector<loaded_message>, std::function<void()>)>;
  // With neither `into` nor `instead`, the filler only checks which sources have messages.
  struct order {
    std::deque<source> sources;
    replica_end end;
    group_id into{};
    taker instead{};
  };

  static void start(parts with, order what, outcome done);

private:
  void go_on();
  void take();
  // These run on the committer's thread.
  result<void> read_slice();
  result<void> open_source(atomic_writes& with);
  result<std::vector<loaded_message>> next_messages();
  [[nodiscard]] bool is_source_read() const noexcept;
  [[nodiscard]] std::string change_of(std::vector<loaded_message> messages, atomic_writes with) const;

  std::optional<parts> with_;
  order what_;
  outcome done_;

  std::optional<std::map<mailbox_id, log_remains>> of_log_;
  std::optional<mailbox_salvage> reading_;  // reads the first of the sources
  std::optional<record_salvage> records_;
  sequence_set offsets_;  // those of its records that are committed
  sequence used_{};
  std::uint64_t count_ = 0;  // messages read from it so far
  std::set<mailbox_id> with_messages_;
  // The last slice that was read is in one of these two.
  std::string change_;
  std::vector<loaded_message> messages_;
};

}  // namespace posthorn::cluster
