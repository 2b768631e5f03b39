#include "broker/transactions/coordinator.hpp"

#include "broker/interfaces/causal_stamps.hpp"
#include "broker/interfaces/other_nodes.hpp"
#include "broker/queues/salvaged_state.hpp"
#include "broker/queues/writing/delivery_watch.hpp"
#include "broker/queues/writing/target_capacity.hpp"

#include <algorithm>

namespace posthorn::two_phase_commit {

namespace {

// After this many milliseconds the client gets its success anyway. An error would make it repeat the transaction.
constexpr std::int64_t visibility_wait_max = 30'000;

commit_reply aborted_reply() {
  return {reply_status::aborted,
          {refusal::kind::precondition_failed,
           "the transaction was aborted, because its commit took too long or an operator has ended it"}};
}

// Copying or encrypting more than this would hold up an I/O thread or the cluster's thread.
bool is_slow_to_write(const node_context& node, const commit_request& request) {
  constexpr std::size_t encrypted_size_max = std::size_t{32} << 10U, size_max = std::size_t{512} << 10U;
  std::size_t size = 0;
  for (const auto& target : request.targets) {
    for (const auto& one : target.messages) size += one->footprint();
  }
  return size > (node.store.keys().has_keys() ? encrypted_size_max : size_max);
}

bool needs_disk(const outgoing& batch) {
  return !batch.writes.transfers.empty() || !batch.writes.records.empty() ||
         std::any_of(batch.erasures.begin(), batch.erasures.end(),
                     [](const outgoing::foreign_erasure& one) { return !one.batch.empty(); });
}

// A mailbox may wait for its reserved sequences, so each one is woken.
void withdraw_publishes(outgoing& batch) {
  cancel_reservations(batch);
  for (auto& one : batch.parcels) {
    one.messages = {};
    one.to->post(arrived{});
  }
}

// This is the defect `tx_split_batch`, by which tests prove that they notice half a transaction.
void postpone_erasures(journal_context& in, outgoing& batch) {
  auto later = std::make_shared<outgoing>();
  later->erasures.swap(batch.erasures);
  in.jobs->post_after(std::chrono::milliseconds{200}, in.callback([&in, later] { in.write(later, [] {}); }));
}

decision_record decision_of(const commit_request& request, const local_part& queues) {
  return {request.part.id, request.part.vhost, queues.identity().since, request.participants};
}

}  // namespace

// A request from this node to its own journal cannot outlive the process, so memory is enough to recognise it.
bool coordinator::stores_slot_of(const transaction_id& id) const {
  return in_.key != journal_key{{}, id.node};
}

void coordinator::restore(const slot_record& stored) {
  if (stores_slot_of(stored.id)) slots_[slot_of(stored.id)] = stored;
}

// A request of a removed node may be late, and the outcome of its slot may be erased already.
bool coordinator::is_from_former_member(const transaction_id& id) const {
  return !slots_.contains(slot_of(id)) && in_.node.others != nullptr &&
         in_.node.others->name_of(id.node).empty();
}

void coordinator::sweep_slots() {
  const auto missed_before = std::exchange(missing_nodes_, {});
  auto batch = std::make_shared<outgoing>();
  for (auto next = slots_.begin(); next != slots_.end();) {
    const auto at = next++;
    const auto node = at->first.first;
    if (!is_journal_lost(in_.node, {{}, node})) {
      next = slots_.upper_bound({node, UINT32_MAX});
      continue;
    }
    missing_nodes_.insert(node);
    if (!missed_before.contains(node) || attempts_.contains(at->first)) continue;
    in_.add_erasure(*batch, at->second);
    slots_.erase(at);
  }
  if (!batch->empty()) in_.write(std::move(batch), [] {});
}

transaction_outcome coordinator::outcome_of(const transaction_id& id) const {
  if (decisions_.contains(id)) return transaction_outcome::committed;
  const auto found = slots_.find(slot_of(id));
  if (found == slots_.end() || found->second.id < id) return transaction_outcome::unknown;
  return found->second.id == id ? found->second.is : transaction_outcome::aborted;
}

// Returns false if the slot's attempt has to end first.
bool coordinator::vacate_slot(const transaction_id& id, bool cancels_same) {
  const auto found = attempts_.find(slot_of(id));
  if (found == attempts_.end()) return true;
  const auto running = found->second.request->part.id;
  if (found->second.is_writing || running > id || (running == id && !cancels_same)) return false;
  cancel(found->first, {reply_status::refused, aborted_reply().why});
  return true;
}

void coordinator::cancel(slot_key slot, const commit_reply& why) {
  const auto gone = attempts_.extract(slot);
  expects(!gone.mapped().is_writing, "a batch that was sent cannot be taken back");
  gone.mapped().queues->abort();
  gone.mapped().reply(why);
}

// --- committing ---

void coordinator::decide(const request_ptr& request, const reply_handler& reply) {
  const auto& id = request->part.id;
  const auto known = outcome_of(id);
  if (known == transaction_outcome::committed) return reply_when_visible(id, outboxes_of(*request), reply);
  if (known == transaction_outcome::aborted) return reply(aborted_reply());
  if (is_leaving_ || is_from_former_member(id)) return reply({reply_status::unavailable});
  if (parts_.has_part(id) || !vacate_slot(id, /*cancels_same=*/false)) return reply({reply_status::busy});
  if (!request->participants.empty() && decisions_.count() >= unfinished_count_max)
    return reply(too_many_unfinished(in_));
  const auto queues = std::make_shared<local_part>(in_, request->part);
  attempts_.emplace(slot_of(id), attempt{request, reply, queues});
  queues->acquire(*request, [this, slot = slot_of(id)](const commit_reply& held) { on_held(slot, held); });
}

void coordinator::on_held(slot_key slot, const commit_reply& held) {
  if (held.status != reply_status::done) return cancel(slot, held);
  const auto& one = attempts_.at(slot);
  if (!is_slow_to_write(in_.node, *one.request)) return write_decision(slot);
  const auto resume = [this, slot, queues = one.queues] {
    const auto found = attempts_.find(slot);
    if (found != attempts_.end() && found->second.queues == queues) write_decision(slot);
  };
  in_.callback(resume, /*is_slow=*/true)();
}

void coordinator::write_decision(slot_key slot) {
  auto& one = attempts_.at(slot);
  auto batch = std::make_shared<outgoing>();
  auto failed = add_publishes(one, *batch);
  if (!failed && !one.queues->seal(batch.get())) failed = commit_reply{reply_status::unavailable};
  if (failed) {
    withdraw_publishes(*batch);
    return cancel(slot, *failed);
  }
  one.is_writing = true;
  in_.node.reached("tx.deciding");
  add_records(one, *batch);
  if (in_.has_defect("tx_split_batch")) postpone_erasures(in_, *batch);
  if (needs_disk(*batch)) return in_.write(std::move(batch), [this, slot] { on_decided(slot); });
  batch->hand_over();
  on_decided(slot);
}

std::optional<commit_reply> coordinator::add_publishes(attempt& of, outgoing& batch) const {
  auto reservations = of.queues->take_reservations();
  const auto now = in_.node.now();
  for (const auto& target : of.request->targets) {
    const auto found = in_.find(of.request->part.vhost, target.id, target.name);
    if (auto failed = obstacle_of(found, target.name)) return failed;
    if (found.is == found_mailbox::state::elsewhere && in_.node.stamps != nullptr) in_.node.stamps->enable();
    const auto& port = found.port;
    // A closed port may be asleep, deleted or replaced. The next attempt finds out which.
    if (port && !batch.add_in_order(in_.writes, *port, target.messages, {}, now, reservations[port->id]))
      return commit_reply{reply_status::unavailable};
  }
  // No disk slows down a publisher of transient messages, so it waits for their mailbox.
  for (const auto& one : batch.parcels) {
    if (one.to->is_proxy() || one.messages.stored.empty()) of.awaited.push_back(one.to);
  }
  return std::nullopt;
}

void coordinator::add_records(const attempt& of, outgoing& batch) const {
  const auto& id = of.request->part.id;
  if (stores_slot_of(id) && !in_.has_defect("tx_no_slot_record"))
    in_.add_record(batch, slot_record{id, transaction_outcome::committed});
  if (!of.request->participants.empty()) in_.add_record(batch, decision_of(*of.request, *of.queues));
  if (auto rejects = of.queues->to_record(); !rejects.queues.empty()) {
    rejects.is_committed = true;
    in_.add_record(batch, std::move(rejects));
  }
}

void coordinator::on_decided(slot_key slot) {
  in_.node.reached("tx.decided");
  const auto gone = attempts_.extract(slot);
  const auto& one = gone.mapped();
  const auto& id = one.request->part.id;
  slots_[slot] = {id, transaction_outcome::committed};
  if (!one.request->participants.empty()) {
    decisions_.add(decision_of(*one.request, *one.queues));
    decisions_.notify(id);
  }
  if (one.queues->has_recorded_holds()) parts_.adopt(one.queues);
  reply_when_visible(id, one.awaited, one.reply);
}

// --- aborting ---

void coordinator::inquire(const request_ptr& request, const reply_handler& reply) {
  const auto& id = request->part.id;
  const auto known = outcome_of(id);
  if (known == transaction_outcome::committed) return reply({reply_status::committed});
  if (known == transaction_outcome::aborted || in_.has_defect("tx_no_fence")) return reply(aborted_reply());
  if (!vacate_slot(id, /*cancels_same=*/true)) return reply({reply_status::busy});
  const auto slot = slot_of(id);
  attempts_.emplace(slot, attempt{request, reply, nullptr, /*is_writing=*/true});
  if (!stores_slot_of(id)) return on_aborted(slot);
  in_.store(slot_record{id, transaction_outcome::aborted}, [this, slot] { on_aborted(slot); });
}

void coordinator::on_aborted(slot_key slot) {
  in_.node.reached("tx.fenced");
  const auto gone = attempts_.extract(slot);
  slots_[slot] = {gone.mapped().request->part.id, transaction_outcome::aborted};
  gone.mapped().reply(aborted_reply());
}

// --- replying ---

coordinator::port_list coordinator::outboxes_of(const commit_request& request) const {
  port_list out;
  for (const auto& target : request.targets) {
    const auto found = in_.find(request.part.vhost, target.id, target.name);
    if (found.is != found_mailbox::state::elsewhere) continue;
    if (auto outbox = outbox_between_ports(in_.writes, *found.port)) out.push_back(std::move(outbox));
  }
  return out;
}

void coordinator::reply_when_visible(const transaction_id& id, const port_list& awaited,
                                     const reply_handler& reply) {
  const auto number = ++last_reply_;
  const auto on_visible = [this, number] { on_part_visible(number); };
  // The reply also waits for the other participants, and for the rejects in this journal.
  replies_.emplace(number, delayed_reply{reply, awaited.size() + 2, in_.node.now() + visibility_wait_max});
  for (const auto& port : awaited) when_delivered(*port, in_.callback(on_visible));
  decisions_.when_finished(id, on_visible);
  parts_.when_finished(id, on_visible);
}

void coordinator::on_part_visible(std::uint64_t reply_number) {
  const auto found = replies_.find(reply_number);
  if (found != replies_.end() && --found->second.awaited_count == 0)
    replies_.extract(found).mapped().reply({reply_status::committed});
}

void coordinator::on_tick() {
  decisions_.notify_all();
  while (!replies_.empty() && replies_.begin()->second.due <= in_.node.now())
    replies_.extract(replies_.begin()).mapped().reply({reply_status::committed});
  for (auto next = attempts_.begin(); next != attempts_.end();) {
    const auto at = next++;
    if (!at->second.is_writing && at->second.queues->is_overdue()) cancel(at->first, {reply_status::busy});
  }
}

}  // namespace posthorn::two_phase_commit
