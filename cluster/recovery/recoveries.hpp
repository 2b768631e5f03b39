// Runs this node's steps when a queue is recovered from one replica because its group has lost its majority
// (ADR 22).
//
//   replace   the surviving node requests it, on an operator's command or by policy. The queue gets a new
//             mailbox in a new group
//   fill      the surviving node copies its replica into that group, which then starts
//   report    every member, whenever it runs, searches its replica for messages that are in no new mailbox.
//             If it finds any, it requests a queue for them, and fills that in the same way. After the last
//             report, the old mailbox is an orphan
//
// All pending steps of a node follow from the group records, so it resumes by itself after a restart.
//
// Threads   the cluster's.
#pragma once

#include "cluster/leads/node_leaderships.hpp"
#include "cluster/recovery/group_filler.hpp"
#include "cluster/recovery/last_decisions.hpp"
#include "cluster/recovery/recovery_commands.hpp"
#include "cluster/schema/schema.hpp"
#include "cluster/schema/shared_schema.hpp"

namespace posthorn::cluster {

class recoveries final : public recovery_commands {
public:
  struct parts {
    node_context& node;
    links& network;
    shared_schema& schema;
    schema_group& members;
    journal_groups& groups;
    replica_store& store;
    node_leaderships& leads;
    const address_registry& addresses;
  };
  explicit recoveries(parts with);
  ~recoveries() override { back_->close(); }

  // Call it when the broker is running.
  void serve(broker& running);

  void recover(const std::string& vhost, const std::string& name,
               const outcome<recovered_queue>& done) override;
  void list_held(const outcome<held_messages>& done) override;
  void bring_in(const std::string& vhost, const std::string& name, const std::vector<envelope_ptr>& messages,
                const outcome<void>& done) override;

  // Says why the group cannot be recovered from this node's replica now.
  [[nodiscard]] result<void> may_recover(group_id group) const;
  // Returns false while the group's replica is being read, because a copy would erase it.
  [[nodiscard]] bool may_take_copy(group_id group) const { return !read_.contains(group); }

private:
  using time = std::chrono::milliseconds;
  using mailboxes = std::vector<recovery_change::mailbox>;

  // Returns null if there is no such queue, or if it has no group.
  [[nodiscard]] queue_ptr replicated_queue(const std::string& vhost, const std::string& name) const;
  // Returns that queue, or else the mailbox of a replicated exchange with this name, or null.
  [[nodiscard]] queue_ptr recoverable_mailbox(const std::string& vhost, const std::string& name) const;
  [[nodiscard]] bool runs(node_number node) const;
  [[nodiscard]] bool hears_schema_majority() const;
  void await_lead(group_id group, mailbox_id filled, time deadline, const outcome<recovered_queue>& done);

  void on_tick();
  void go_on();
  void go_on_with(const group_record& old, const access_registry& access);
  void fill(const group_record& old, const group_record& made);
  void report_filled(const group_record& made);
  void look_for_rest(const group_record& old, const std::vector<mailbox_id>& ids);
  void read(group_id old, group_filler::order what, const group_filler::outcome& done);
  // Writes the messages through this node's own journal.
  void send(std::shared_ptr<outgoing> messages, const std::function<void()>& done) const;
  [[nodiscard]] std::optional<group_figures> figures_of(group_id group) const;

  void watch_stalled();
  void promote(group_id group, mailboxes due);
  [[nodiscard]] bool is_hopeless(group_id group) const;
  void end_if_hopeless(group_id group);
  void empty_outboxes(group_id group, replica_end end);
  void pass_on(const std::vector<loaded_message>& letters, const std::function<void()>& done) const;

  // Logs `news` if the step changes anything.
  void propose(recovery_change change, const std::string& news = {});
  void say(node_context::severity level, const std::string& what) const { with_.node.log(level, what); }
  void complain(const std::string& what);

  parts with_;
  const std::shared_ptr<cluster_executor> back_;
  broker* broker_ = nullptr;
  std::set<group_id> read_, proposed_;   // no other step starts for these old groups meanwhile
  std::map<group_id, time> stalled_at_;  // since when each group has had no majority
  // Since when a report has been waiting for its group to become calm, or to get its copies.
  std::map<group_id, time> waited_from_;
  std::set<group_id> emptied_;  // groups whose outboxes have been forwarded
  std::map<group_id, last_decisions> last_decisions_;
  time next_complaint_{0};
};

}  // namespace posthorn::cluster
