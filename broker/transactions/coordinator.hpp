// Decides transactions in one journal. A transaction is committed if and only if its one batch is durable. That
// batch has all its publishes, and the acks in this journal.
//
// An outcome is reported only from durable state, so the replies of a deposed leader are late but true. A
// transaction without a record counts as aborted once its slot has the same id or a higher one.
//
// Threads   the executor's jobs.
#pragma once

#include "broker/transactions/open_decisions.hpp"
#include "broker/transactions/participant.hpp"

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <utility>
#include <vector>

namespace posthorn::two_phase_commit {

class coordinator {
public:
  coordinator(journal_context& in, participant& parts) noexcept : in_{in}, parts_{parts}, decisions_{in} {}

  void restore(const slot_record& stored);
  void restore(const decision_record& stored) { decisions_.add(stored); }
  // The reply `committed` waits until clients can see the whole transaction, for up to 30 seconds.
  void decide(const request_ptr& request, const reply_handler& reply);
  void inquire(const request_ptr& request, const reply_handler& reply);
  [[nodiscard]] bool has_decision(const transaction_id& id) const { return decisions_.contains(id); }

  // The coordinator begins no transaction while its node leaves the cluster.
  void set_leaving(bool is_leaving) noexcept { is_leaving_ = is_leaving; }
  // Erases the slots of nodes that were not members at this call and at the previous one.
  void sweep_slots();
  [[nodiscard]] bool has_slots() const noexcept { return !slots_.empty(); }

  void on_tick();
  [[nodiscard]] bool is_idle() const noexcept {
    return attempts_.empty() && replies_.empty() && decisions_.count() == 0;
  }

private:
  using slot_key = std::pair<node_number, std::uint32_t>;
  using port_list = std::vector<std::shared_ptr<queue_port>>;
  // A slot has one attempt at a time, which writes either a commit or an abort.
  struct attempt {
    request_ptr request;
    reply_handler reply;
    std::shared_ptr<local_part> queues{};
    bool is_writing = false;
    port_list awaited{};  // The reply waits for these outboxes and mailboxes.
  };
  struct delayed_reply {
    reply_handler reply;
    std::size_t awaited_count = 0;
    std::int64_t due = 0;
  };

  [[nodiscard]] static slot_key slot_of(const transaction_id& id) noexcept { return {id.node, id.slot}; }
  [[nodiscard]] transaction_outcome outcome_of(const transaction_id& id) const;
  [[nodiscard]] bool stores_slot_of(const transaction_id& id) const;
  [[nodiscard]] bool is_from_former_member(const transaction_id& id) const;
  [[nodiscard]] bool vacate_slot(const transaction_id& id, bool cancels_same);
  void cancel(slot_key slot, const commit_reply& why);
  void on_held(slot_key slot, const commit_reply& held);
  void write_decision(slot_key slot);
  // Returns the reply that ends the attempt, or nullopt if the batch has all publishes.
  [[nodiscard]] std::optional<commit_reply> add_publishes(attempt& of, outgoing& batch) const;
  void add_records(const attempt& of, outgoing& batch) const;
  void on_decided(slot_key slot);
  void on_aborted(slot_key slot);
  [[nodiscard]] port_list outboxes_of(const commit_request& request) const;
  void reply_when_visible(const transaction_id& id, const port_list& awaited, const reply_handler& reply);
  void on_part_visible(std::uint64_t reply_number);

  journal_context& in_;
  participant& parts_;
  open_decisions decisions_;
  std::map<slot_key, slot_record> slots_;
  std::map<slot_key, attempt> attempts_;
  std::map<std::uint64_t, delayed_reply> replies_;  // The oldest has the lowest number.
  std::uint64_t last_reply_ = 0;
  std::set<node_number> missing_nodes_;
  bool is_leaving_ = false;
};

}  // namespace posthorn::two_phase_commit
