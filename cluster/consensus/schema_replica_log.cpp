#include "cluster/consensus/schema_replica.hpp"

#include "base/fault_injection.hpp"
#include "cluster/consensus/log_block.hpp"

#include <algorithm>

namespace posthorn::cluster {

// --- into the log ---

std::uint64_t schema_replica::propose(std::string change) {
  const auto ticket = ++ticket_count_;
  const bool has_ended = std::holds_alternative<ended>(phase_);
  if (has_ended || !proposals_.add(ticket, std::move(change), now())) {
    with_.network.post([this, ticket, has_ended] {
      with_.machine.on_unanswered(ticket, has_ended ? refused("this node is no longer a member of a cluster")
                                                    : overloaded("too many metadata changes are pending"));
    });
  }
  settle_soon();
  return ticket;
}

void schema_replica::remove(node_number who, std::function<void(const result<void>&)> done) {
  if ((group() == nullptr && !std::holds_alternative<restarting>(phase_)) || table_.find(who) == nullptr) {
    return with_.network.post([who, told = std::move(done)] {
      told(refused("this node knows no member with the number " + std::to_string(who.value)));
    });
  }
  removals_.push_back({who, std::move(done), now() + proposal_queue::wait_max});
  settle_soon();
}

void schema_replica::answer_removals(const std::function<bool(const removal&)>& which,
                                     const result<void>& answer) {
  for (auto& one : std::exchange(removals_, {})) {
    if (which(one)) {
      one.done(answer);
    } else {
      removals_.push_back(std::move(one));
    }
  }
}

void schema_replica::ask_leader(consensus& raft) {
  if (!has_started() || !(raft.leads() || peers_.contains(raft.leader()))) return;
  if (const auto* batch = proposals_.due(raft.term(), now())) {
    if (raft.leads()) {
      desk_.on_batch(*batch, view_of(raft));
    } else {
      send(raft.leader(), *batch);
    }
  }
  // Members go one at a time.
  if (removals_.empty() || now() < removals_.front().ask_at) return;
  removals_.front().ask_at = now() + settings_.raft.heartbeat / 2;
  const auto who = removals_.front().who;
  if (!raft.leads()) return send(raft.leader(), remove_member{who});
  if (const auto why = desk_.on_remove(who, view_of(raft)))
    answer_removals([who](const removal& one) { return one.who == who; }, refused(*why));
}

void schema_replica::settle_running(consensus& raft) {
  // The others hear of a commit before this node spends time on it.
  carry_out(raft);
  if (raft.failure() == consensus::fault::has_lost_entries) return on_outdated();
  if (raft.failure() == consensus::fault::is_contradicted)
    return on_broken(std::string{"the leader's log contradicts that of this node. "} + start_empty_advice);
  if (const auto applied = apply_committed(raft); !applied)
    return on_broken("cannot apply the cluster's log: " + applied.error().text);
  if (table_.was_removed(self_.store)) return on_own_removal();
  const auto* own = table_.find(self_.store);
  if (own != nullptr && own->start.incarnation >= self_.incarnation && !has_started()) return on_outdated();
  // Before this node's own start, the table shows the protocols of the past.
  if (const auto why = has_started() ? table_.too_old_for(self_.store) : std::nullopt) on_old_members(*why);
  if (std::holds_alternative<ended>(phase_)) return;
  if (!leaves_because_) announce(raft);
  for (auto& one : desk_.work(view_of(raft))) send(one.to, start_refused{std::move(one.why)});
  ask_leader(raft);
  carry_out(raft);
}

void schema_replica::carry_out(consensus& raft) {
  auto effects = raft.take_effects();
  if (const auto count = effects.writes.size(); count > 0) {
    fault_site("raft.writing", "the metadata");
    write({.groups = std::move(effects.writes)}, [this, count] {
      auto* still = std::get_if<consensus>(&phase_);
      for (std::size_t i = 0; still != nullptr && i < count; ++i) still->on_written(now());
      settle();
    });
  }
  for (auto& note : effects.notes) {
    const auto to = note.peer;
    send(to, group_note{schema_group_id, std::move(note)});
  }
  if (raft.deadline() >= wake_at_) return;
  wake_at_ = raft.deadline();
  with_.network.after(std::max(wake_at_ - now(), time{0}), [this, at = wake_at_] {
    if (at != wake_at_) return;
    wake_at_ = time::max();
    guarded([this] {
      if (auto* still = std::get_if<consensus>(&phase_)) still->on_time(now());
      settle();
    });
  });
}

// --- out of the log ---

bool schema_replica::has_started() const noexcept {
  const auto* own = table_.find(self_.store);
  return own != nullptr && own->start.run == self_.run;
}

bool schema_replica::has_stopped(node_number who) const {
  const auto* row = table_.find(who);
  if (row == nullptr) return false;
  const auto peer = peers_.find(row->start.store);
  return peer != peers_.end() ? peer->second.incarnation > row->start.incarnation
                              : refusing_.contains(row->start.address);
}

std::vector<std::uint64_t> schema_replica::tickets_taken() {
  if (!has_started()) return {};
  return proposals_.on_taken(table_.find(self_.store)->batch_taken, now());
}

result<void> schema_replica::restore(const group_snapshot& snapshot) {
  const auto rest = table_.restore(snapshot.data);
  if (!rest) return rest.error();
  applied_ = snapshot.index;
  log_size_ = 0;
  have_members_changed_ = true;
  if (roster_) publish_roster();
  if (auto restored = with_.machine.restore(table_.event_count(), *rest); !restored) return restored;
  for (const auto ticket : tickets_taken())
    with_.machine.on_unanswered(
        ticket, {errc::unreachable, "this node was too far behind the cluster to see the result"});
  return {};
}

result<void> schema_replica::apply_committed(consensus& raft) {
  is_applying_ = true;
  if (applied_ < raft.snapshot().index) {
    if (auto restored = restore(raft.snapshot()); !restored) return restored;
  }
  while (applied_ < raft.commit_index()) {
    expects(applied_ >= raft.snapshot().index && applied_ < raft.last_index(),
            "the log has each committed entry after its snapshot");
    const auto entry = raft.entry(++applied_);
    const auto events = table_.apply(*entry);
    if (!events) return events.error();
    log_size_ += sealed_size(entry->data.size()) + log_sector_size;
    for (const auto& gone : events->removed) send(gone.store, member_removed{});
    if (events->started || !entry->replicas.empty()) {
      have_members_changed_ = true;
      if (roster_) publish_roster();
    }
    tell_machine(*events);
  }
  is_applying_ = false;
  if (log_size_ > std::max(settings_.compact_after_size, raft.snapshot().data.size()) &&
      raft.can_compact(applied_)) {
    raft.compact(applied_, table_.snapshot() + with_.machine.snapshot());
    log_size_ = 0;
  }
  return {};
}

void schema_replica::tell_machine(const member_table::events& events) {
  auto index = events.first_index;
  std::optional<node_number> successor;
  if (events.started) {
    successor = events.started->number;
    with_.machine.on_started(index++, *events.started);
  }
  for (const auto& gone : events.removed) {
    if (has_told_current_)
      with_.log(severity::info, "the node '" + gone.name +
                                    (successor ? "' is back with a new store" : "' is no longer a member"));
    with_.machine.on_removed(index++, gone.number, successor);
  }
  auto tickets = tickets_taken();
  expects(tickets.empty() || tickets.size() == events.changes.size(), "a batch comes back as it was sent");
  tickets.resize(events.changes.size());
  for (std::size_t i = 0; i < tickets.size(); ++i)
    with_.machine.apply(index++, events.changes[i], events.from, tickets[i]);
}

void schema_replica::publish_roster() {
  const auto* own = table_.find(self_.store);
  if (own == nullptr) return;
  auto next = std::make_shared<roster>(roster{standing_.cluster, own->number, {}, {}, group()->term()});
  for (const auto& one : table_.rows()) next->members.push_back(one.as_member());
  next->removed.assign(table_.removed().begin(), table_.removed().end());
  if (const auto* leader = table_.find(group()->leader())) {
    next->leader = leader->number;
    if (!roster_ || roster_->leader != next->leader)
      with_.log(severity::info, "the node '" + leader->start.name + "' leads the cluster, in term " +
                                    std::to_string(next->term));
  }
  const std::lock_guard lock{roster_mutex_};
  roster_ = std::move(next);
}

std::shared_ptr<const roster> schema_replica::members() const {
  const std::lock_guard lock{roster_mutex_};
  return roster_;
}

void schema_replica::announce(consensus& raft) {
  const auto* own = table_.find(self_.store);
  if (own == nullptr) return;
  const auto* leader = table_.find(raft.leader());
  const auto leader_number = leader != nullptr ? std::optional{leader->number} : std::nullopt;
  if (!roster_ || roster_->term != raft.term() || roster_->leader != leader_number) publish_roster();
  if (std::exchange(have_members_changed_, false)) {
    std::vector<links::numbered_store> stores;
    for (const auto& one : table_.rows()) stores.push_back({one.start.store, one.number});
    with_.network.set_members(standing_.cluster, std::move(stores));
    if (has_started()) leader_address_.clear();
    dial();
    raft.keep_commit();
    answer_removals([this](const removal& one) { return table_.find(one.who) == nullptr; }, {});
  }
  if (!std::exchange(has_told_member_, true)) with_.on_member({});
  // A new node is ready only when it votes: three that are ready can then lose any one.
  if (!has_told_current_ && has_started() &&
      (own->votes || own->start.is_standby || !table_.wants_voters())) {
    has_told_current_ = true;
    with_.machine.on_current();
  }
}

}  // namespace posthorn::cluster
