// The state that the coordinator and the participant of one journal share.
//
// Threads   the executor's jobs, unless a function says otherwise.
#pragma once

#include "broker/queues/reservations/transaction_hold.hpp"
#include "broker/queues/writing/outgoing.hpp"
#include "broker/transactions/journal_calls.hpp"
#include "broker/transactions/serial_executor.hpp"

#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

namespace posthorn::two_phase_commit {

using hold_ptr = std::shared_ptr<transaction_hold>;

struct found_mailbox {
  enum class state : std::uint8_t { here, elsewhere, not_ready, deleted, replaced };
  state is{};
  std::shared_ptr<queue_port> port{};  // It is set for `here` and `elsewhere`.
};

class journal_context {
public:
  journal_context(node_context& of, std::shared_ptr<serial_executor> executor, std::shared_ptr<journal> lead);

  node_context& node;
  const std::shared_ptr<serial_executor> jobs;
  journal& writes;
  const journal_key key;
  std::weak_ptr<void> owner;  // It owns this context, the coordinator and the participant.

  // Like `serial_executor::wrap`, but the step is dropped once the journal's leadership has ended.
  template <class Step>
  [[nodiscard]] auto callback(Step step, bool is_slow = false) {
    return jobs->wrap(
        [weak = owner, its = &writes, step = std::move(step)](const auto&... arguments) {
          if (const auto alive = weak.lock(); alive && !its->is_over()) step(arguments...);
        },
        is_slow);
  }

  [[nodiscard]] found_mailbox find(const std::string& vhost, mailbox_id id, const std::string& name) const;
  [[nodiscard]] bool has_defect(std::string_view name) const { return node.faults.in_cluster == name; }

  void add_record(outgoing& to, transaction_record record) const;
  void add_erasure(outgoing& to, const transaction_record& record) const;
  // `then` runs as a job, when the write is durable. An erasure that no client waits for may linger.
  void write(std::shared_ptr<outgoing> batch, std::function<void()> then, bool may_linger = false);
  void store(transaction_record record, std::function<void()> then);
  void erase(const transaction_record& record, std::function<void()> then, bool may_linger = false);

  // Other threads read the holds and the records that are listed here.
  void list(mailbox_id queue, hold_ptr hold);
  void unlist(mailbox_id queue, const hold_ptr& hold);
  void list(transaction_record record);
  void unlist(const transaction_record& record);
  // Any thread may call these two.
  [[nodiscard]] std::vector<hold_ptr> holds_of(mailbox_id queue) const;
  void append_listed(std::vector<transaction_record>& out) const;

private:
  [[nodiscard]] found_mailbox find_actor(const std::string& name) const;
  [[nodiscard]] found_mailbox locate(queue_port& port) const;

  const std::shared_ptr<journal> lead_;  // It is null for the node's own journal.
  mutable std::mutex mutex_;             // It guards the following.
  std::multimap<mailbox_id, hold_ptr> holds_;
  std::map<std::string, transaction_record> records_;
};

}  // namespace posthorn::two_phase_commit
