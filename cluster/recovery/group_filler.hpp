// Gives a new group the messages that this node has of mailboxes of an old one, as its content at index 1. The sequences stay, and
// so do the order and the offsets of a stream, whose next message follows a gap. The old mailboxes are only read, and the new group has no index before the end, so
// after a crash the work is done again.
//
// Ownership   shared by the work that is under way.
// Threads     the cluster's; the committer reads the slices.
#pragma once

#include "broker/node_context.hpp"
#include "cluster/groups/journal_groups.hpp"
#include "cluster/store/cluster_executor.hpp"
#include "persist/replicas/mailbox_salvage.hpp"

#include <deque>
#include <optional>

namespace posthorn::cluster {

// A filled mailbox has this as a record, so that its node can report also after a crash.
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
  };
  // It gets those of the sources that have messages.
  using outcome = std::function<void(const std::set<mailbox_id>&)>;

  // It takes the messages of a slice, and calls the function when it wants the next.
  using taker = std::function<void(std::vector<loaded_message>, std::function<void()>)>;
  // Without a group or a taker, the filler only looks.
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
  [[nodiscard]] std::string change_of(std::vector<loaded_message> messages) const;

  std::optional<parts> with_;
  order what_;
  outcome done_;

  std::optional<std::map<mailbox_id, log_remains>> of_log_;
  std::optional<mailbox_salvage> reading_;  // reads the first of the sources
  std::uint64_t count_ = 0;                 // it has given so many
  std::set<mailbox_id> with_messages_;
  // The last slice is one of these.
  std::string change_;
  std::vector<loaded_message> messages_;
};

}  // namespace posthorn::cluster
