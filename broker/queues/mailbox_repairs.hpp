// Carries out the orders of operators (repair_command.hpp) for the actor of one mailbox.
//
//   waiting --the store has what the order needs--> carried out --the next batch is written whole--> answered
//
// Ownership   a part of the mailbox's logic, made with the first order: most mailboxes never get one.
// Threads     the actor's.
#pragma once

#include "broker/queues/batch_writer.hpp"
#include "broker/queues/repair_command.hpp"
#include "broker/queues/waiting_letters.hpp"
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
  // Whoever still waits hears that the mailbox is gone.
  ~mailbox_repairs();
  mailbox_repairs(const mailbox_repairs&) = delete;
  mailbox_repairs& operator=(const mailbox_repairs&) = delete;

  void add(std::shared_ptr<repair_command> order);
  // Carries out the orders that can be carried out by now.
  void go_on(effects& fx);

  // The next leader may have what the open orders did, or not.
  void on_lead_lost();
  // The mailbox is rebuilt after a failure, and the open orders end with an error.
  void on_failure();
  void on_batch_taken();
  // The journal has answered. `is_whole`: it wrote the batch's erasures, and what went with them.
  void on_batch_answered(bool is_whole);

private:
  struct open_order {
    std::shared_ptr<repair_command> order;
    sequence last{};                          // the mailbox's last sequence when the order came
    std::optional<repair_outcome> outcome{};  // nothing: it waits
    bool is_under_way = false;                // the batch under way has all that it changed
  };

  [[nodiscard]] message_page look(const look_into& order) const;
  // Each gives nothing if the order has to wait.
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
