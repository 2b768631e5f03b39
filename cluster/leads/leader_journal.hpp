// The journal of one leadership of a group. Batches that arrive while a change is being replicated form the
// group's next change.
//
// Ownership   shared by the leadership and its ports. After `end`, it accesses nothing else of the cluster.
// Threads     the functions of `journal` may be called on any thread, the others on the cluster thread.
// Limits      each mailbox has at most one batch here.
#pragma once

#include "broker/node_context.hpp"
#include "cluster/groups/journal_groups.hpp"
#include "cluster/leads/change_pacer.hpp"

#include <deque>
#include <memory>
#include <mutex>
#include <vector>

namespace posthorn::cluster {

class leader_journal final : public journal, public std::enable_shared_from_this<leader_journal> {
public:
  struct parts {
    node_context& node;
    links& network;
    journal_groups& groups;
    replica_store& replicas;
  };
  leader_journal(const parts& with, change_pacer& pacer, group_id group)
      : with_{with}, pacer_{pacer}, group_{group} {}

  [[nodiscard]] group_id group() const noexcept override { return group_; }
  void write(write_batch batch) override;
  void when_leading(std::function<void()> then) override;
  [[nodiscard]] bool has_lease() const override;
  [[nodiscard]] bool is_full() override;
  [[nodiscard]] batch_limits batch_max() const noexcept override { return {}; }
  [[nodiscard]] bool hands_out_unwritten() const noexcept override { return false; }
  [[nodiscard]] result<std::vector<loaded_message>> load(mailbox_id mailbox,
                                                         const load_request& request) const override;
  [[nodiscard]] result<recovered_mailbox> survey(mailbox_id mailbox, recovered_mailbox empty) const override;
  [[nodiscard]] bool is_over() const noexcept override { return is_over_; }

  // Erases the mailbox with all of its content. Thread-safe.
  void drop(mailbox_id mailbox);
  // With `may_wait`, small batches of actors may wait for the changes of other groups.
  void submit_waiting(bool may_wait = true);
  void on_committed();
  // Calls the functions that wait in `when_leading`, if the lease is valid.
  void check_lease();
  // After this call nothing is written, and no batch gets a reply.
  void end();

private:
  struct waiting_batch {
    write_batch what;
    std::size_t size = 0;
    std::string change{};  // its writer has encoded this, in case the batch is a change by itself
  };
  struct sent_batch {
    write_batch what;
    std::vector<journal_append> held_back{};  // appends for which there was no space
  };

  void submit_soon(std::unique_lock<std::mutex> held);
  void linger();
  [[nodiscard]] bool has_only_small_turns() const;
  void await_other_groups();
  [[nodiscard]] static bool has_turns(const std::vector<sent_batch>& change);
  void submit(std::vector<waiting_batch> batches, std::vector<mailbox_id> dropped);
  [[nodiscard]] std::string change_of(std::span<const mailbox_write> writes,
                                      std::span<const mailbox_id> dropped) const;
  [[nodiscard]] atomic_writes next_stamp();
  void answer(sent_batch& sent) const;
  void end_if_damaged() const;

  const parts with_;
  change_pacer& pacer_;
  const group_id group_;
  std::deque<std::vector<sent_batch>> under_way_;
  std::uint64_t stamped_count_ =
      0;                        // The group's last stamp covers this many of those that the node has heard.
  bool travels_alone_ = false;  // No change follows the last one until that is committed.
  bool awaits_pacer_ = false;
  // Committed batches that are not yet readable in the store. They hold ports, which must be released when
  // the leadership ends, before the broker is destroyed.
  std::deque<std::vector<sent_batch>> unreadable_;
  std::atomic<std::chrono::milliseconds> lease_end_{};  // a copy for other threads
  std::atomic<bool> was_full_{false};

  std::mutex mutex_;  // guards changes of the following
  std::deque<waiting_batch> waiting_;
  std::vector<mailbox_id> dropped_;
  std::vector<std::function<void()>> awaiting_lease_;
  bool is_due_ = false;        // `submit_waiting` is posted, or follows the next commit or the pacer
  bool is_lingering_ = false;  // a timer will call `submit_waiting`
  mutable std::atomic<bool> is_over_{false};  // a read that finds damage sets it, too
};

}  // namespace posthorn::cluster
