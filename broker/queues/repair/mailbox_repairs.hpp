// Executes operators' commands (repair_command.hpp) for the actor of one mailbox.
//
//   waiting --the store has what it needs--> executed --the next batch is fully written--> answered
//
// Ownership   a part of the mailbox's logic, created with the first command: most mailboxes never get one.
// Threads     the actor's.
#pragma once

#include "broker/queues/dead_letters/waiting_letters.hpp"
#include "broker/queues/repair/repair_command.hpp"
#include "broker/queues/writing/batch_writer.hpp"
#include "mailbox/queue/arrival_times.hpp"
#include "mailbox/queue/mailbox.hpp"

#include <memory>
#include <optional>
#include <vector>

namespace posthorn {

class mailbox_repairs {
public:
  // These belong to the mailbox's logic.
  struct parts {
    queue_port& port;
    mailbox& box;
    const batch_writer& writer;
    const arrival_times& arrivals;
    outgoing& next;
    waiting_letters& letters;
  };

  explicit mailbox_repairs(const parts& of) : of_{of} {}
  // Pending commands get the reply that the mailbox no longer exists.
  ~mailbox_repairs();
  mailbox_repairs(const mailbox_repairs&) = delete;
  mailbox_repairs& operator=(const mailbox_repairs&) = delete;

  void add(std::shared_ptr<repair_command> order);
  [[nodiscard]] bool empty() const noexcept { return open_.empty() && !letters_lag_; }
  // Executes the commands that no longer have to wait.
  void go_on(effects& fx);

  // Leadership was lost. The effects of the pending commands may or may not have reached the next leader.
  void on_lead_lost();
  // The mailbox is being rebuilt after a failure, and the pending commands fail.
  void on_failure();
  void on_batch_taken();
  // The journal has replied. `is_whole` is true if it wrote the batch's erasures and the writes that belong
  // to them.
  void on_batch_answered(bool is_whole);

private:
  struct open_order {
    std::shared_ptr<repair_command> order;
    sequence last{};                          // the mailbox's last sequence when the command arrived
    std::optional<repair_outcome> outcome{};  // nullopt while the command waits
    bool is_under_way = false;                // the batch in flight contains all its changes
  };

  [[nodiscard]] message_page look(const look_into& order) const;
  // Each returns nullopt if the command has to wait.
  std::optional<repair_outcome> carry_out(const open_order& open, effects& fx);
  std::optional<repair_outcome> restore(const restore_binned& order);
  std::optional<repair_outcome> erase(erase_binned& order, effects& fx);
  repair_outcome take(take_messages& order, effects& fx);
  repair_outcome take_all(take_all_messages& order, effects& fx);

  [[nodiscard]] bool send_copies(const take_messages::pick& pick);
  repair_outcome put_into_bin(trash_entry part, taken_messages taken);
  void take_out_of_bin(trash_id entry);

  parts of_;
  std::vector<open_order> open_;
  bool letters_lag_ = false;  // the last batch left dead letters behind, and their erasures
};

}  // namespace posthorn
