// Does a node's part when a queue goes on from one replica, because its group has no majority (ADR 22).
//
//   replace   the survivor asks for it, by an operator's order or by policy. The queue gets a new mailbox in a new group
//   fill      the survivor copies its replica into that group, which starts then
//   report    every member, whenever it runs, looks for messages that no new mailbox has taken. If it finds any, it asks for a
//             queue to keep them, and fills that in the same way. After the last report, the old mailbox is an orphan
//
// All that a node has to do follows from the records of the groups, so it goes on by itself after a start.
//
// Threads   the cluster's.
#pragma once

#include "cluster/leads/node_leaderships.hpp"
#include "cluster/recovery/group_filler.hpp"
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

  // The broker runs.
  void serve(broker& running);

  void recover(const std::string& vhost, const std::string& name,
               const outcome<recovered_queue>& done) override;
  void list_held(const outcome<held_messages>& done) override;
  void bring_in(const std::string& vhost, const std::string& name, const std::vector<envelope_ptr>& messages,
                const outcome<void>& done) override;

  // A copy would erase the replica that is being read.
  [[nodiscard]] bool may_take_copy(group_id group) const { return !read_.contains(group); }

private:
  using time = std::chrono::milliseconds;
  using mailboxes = std::vector<recovery_change::mailbox>;

  // Null: there is no such queue, or it has no group.
  [[nodiscard]] queue_ptr replicated_queue(const std::string& vhost, const std::string& name) const;
  // Returns that queue, or else the mailbox of a replicated exchange with this name, or null.
  [[nodiscard]] queue_ptr recoverable_mailbox(const std::string& vhost, const std::string& name) const;
  [[nodiscard]] result<void> may_recover(group_id group) const;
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
  // This node's own journal writes them.
  void send(std::shared_ptr<outgoing> messages, const std::function<void()>& done) const;
  [[nodiscard]] std::optional<group_figures> figures_of(group_id group) const;

  void watch_stalled();
  void promote(group_id group, mailboxes due);
  [[nodiscard]] bool is_hopeless(group_id group) const;
  void end_if_hopeless(group_id group);
  void empty_outboxes(group_id group, replica_end end);
  void pass_on(const std::vector<loaded_message>& letters, const std::function<void()>& done) const;

  // The log gets the news if the step changes anything.
  void propose(recovery_change change, const std::string& news = {});
  void say(node_context::severity level, const std::string& what) const { with_.node.log(level, what); }
  void complain(const std::string& what);

  parts with_;
  const std::shared_ptr<cluster_executor> back_;
  broker* broker_ = nullptr;
  std::set<group_id> read_, proposed_;   // nothing else is begun for these old groups meanwhile
  std::map<group_id, time> stalled_at_;  // these have had no majority since then
  // A report waits since then for its group to become calm, or to get its copies.
  std::map<group_id, time> waited_from_;
  std::set<group_id> emptied_;  // their outboxes are passed on
  time next_complaint_{0};
};

}  // namespace posthorn::cluster
