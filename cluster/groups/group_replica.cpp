#include "cluster/groups/group_replica.hpp"

#include "base/exception_text.hpp"
#include "base/fault_injection.hpp"
#include "base/random.hpp"

namespace posthorn::cluster {
namespace {

constexpr std::chrono::seconds hand_over_time_max{4};
// A drained node stands for election so much later, by when another voter has won if one can.
constexpr std::chrono::milliseconds drained_reluctance{100};
// A standby keeps at most this many bytes of a group's log behind a change that waits for its causes.
constexpr std::size_t held_back_size_max = std::size_t{16} << 20U;

consensus_settings raft_settings_of(const group_context& node) {
  return {.heartbeat = group_tick,
          .election_timeout = group_silence_max,
          .in_flight_max = 256,
          .piece_size = node.settings.entry_size_max,
          .changes_replicas_in_own_term = !node.has_defect("membership_hole"),
          .has_store = true};
}

bool can_others_elect(const group_peers& nodes, const replica_set& replicas) {
  int surplus = 0;
  for (const auto& [store, votes] : replicas) {
    const auto its = nodes.condition_of(store);
    if (votes)
      surplus += store != nodes.self() && nodes.hears(store) && !its.is_unfit && !its.is_full() ? 1 : -1;
  }
  return surplus > 0;
}

}  // namespace

group_replica::group_replica(group_context& node, group_definition definition, group_state from)
    : node_{node},
      group_{std::move(definition)},
      raft_{group_.id,
            node.nodes.self(),
            std::move(from),
            node.nodes.awake_time(),
            next_random(node.seed),
            raft_settings_of(node)},
      trailing_max_{node.settings.trailing_size_max},
      claim_{.group = group_.id, .replicas = raft_.replicas()} {
  if (claim_.replicas.empty()) {
    for (const auto store : group_.founders) claim_.replicas.push_back({store, true});
  }
  settled_ = claim_.replicas;
  // Only the founders of a new group are known to be in sync.
  if (raft_.term() > 1) {
    for (const auto& one : claim_.replicas) claim_.behind.push_back(one.store);
  }
  if (raft_.term() == 1 && group_.founders.front() != node.nodes.self())
    raft_.stand_at(node.nodes.awake_time() + group_silence_max);
  if (raft_.lacks_store()) {
    copy_.emplace(node_, group_.id, raft_);
    return;
  }
  joined_ = carried_ = node.store.stored_index(group_.id);
  raft_.learn_commit(carried_);
}

void group_replica::step_down() {
  if (leader_) std::exchange(leader_, nullptr)->end();
}

void group_replica::restart(group_state from) {
  expects(!leader_, "a replica steps down before it restarts");
  raft_ = consensus{group_.id,
                    node_.nodes.self(),
                    std::move(from),
                    node_.nodes.awake_time(),
                    next_random(node_.seed),
                    raft_settings_of(node_)};
  claimant_ = {};
  joiner_ = {};
  unapplied_.reset();
  joined_ = carried_;
  if (raft_.lacks_store()) {
    if (!copy_) copy_.emplace(node_, group_.id, raft_);
    return copy_->restart();
  }
  // A copy erases nothing until the log has the mark.
  copy_.reset();
  expects(carried_ >= raft_.snapshot().index && carried_ <= raft_.last_index(),
          "the log goes on where the store ends");
  raft_.learn_commit(carried_);
}

// --- events ---

void group_replica::on_note(raft_note note) {
  if (is_halted_) return;
  if (note.what == raft_note::kind::ask_vote && node_.has_defect("elect_short_log"))
    note.index_term = note.term;
  if (node_.has_defect("wiped_voter")) note.acknowledged = 0;
  if (note.what == raft_note::kind::append && note.term >= raft_.term()) needed_from_ = note.needed_from;
  if (note.what != raft_note::kind::appended) {
    raft_.on_note(std::move(note), node_.nodes.awake_time());
  } else {
    raft_.on_note(note, node_.nodes.awake_time());
    if (leader_) leader_->on_appended(note);
  }
  fault_site("raft.note", role());
}

void group_replica::on_claims(store_id from, const std::vector<leader_claim>& claims) {
  if (is_halted_) return;
  const auto found =
      std::find_if(claims.begin(), claims.end(), [this](const auto& one) { return one.group == group_.id; });
  if (found == claims.end()) {
    // A leader that has lost its majority says so, and its followers need not wait for silence.
    if (from == raft_.leader()) on_lost(from);
    if (from == claimant_) claimant_ = {};
  } else if (found->term >= claim_.term) {
    claim_ = *found;
    if (claim_.is_settled) settled_ = claim_.replicas;
    claimant_ = from;
    const bool is_out =
        claim_.is_settled && claim_.term >= raft_.term() && !is_among(claim_.replicas, node_.nodes.self());
    if (is_out && raft_.last_index() > 0 && !raft_.leads() && !leader_)
      give_up_store("this node no longer has a replica");
  }
}

void group_replica::on_copy(store_id from, copy_frame what) {
  if (is_halted_) return;
  if (const auto* wanted = std::get_if<patch_request>(&what.what))
    return patches_->on_request(from, what.serial, *wanted);
  if (auto* response = std::get_if<patch_response>(&what.what)) {
    if (!copy_) patches_->on_response(what.serial, std::move(*response));
    return;
  }
  auto* request = std::get_if<copy_request>(&what.what);
  if (request == nullptr) {
    if (copy_) copy_->on_piece(from, what.serial, std::move(std::get<copy_piece>(what.what)));
  } else if (leading() != nullptr && request->term == raft_.term() && is_among(raft_.replicas(), from)) {
    leader_->on_request(from, what.serial, std::move(*request));
  } else {
    node_.nodes.send(from, {group_.id, what.serial, copy_piece{copy_piece::outcome::ask_later}});
  }
}

void group_replica::on_own_check(replica_check check) {
  if (copy_) return;
  // After a start or a copy, the tables may be ahead of their index as long as the group has later entries.
  if (leader() == store_id{} || check.index != raft_.last_index() || check.index < claim_.commit)
    check.index = 0;
  repair_.on_own_check(check, claim_.replicas);
}

void group_replica::on_check(store_id from, const replica_check& check) {
  if (copy_ || is_halted_ || raft_.last_index() == 0) return;
  const auto other_leader = raft_.leads() || leader_ ? store_id{} : leader();
  if (repair_.on_check(from, check, claim_.replicas, other_leader))
    give_up_store("the damaged replica is erased and rebuilt from node '" + node_.nodes.name_of(from) + "'");
}

void group_replica::on_reached() {
  if (raft_.term() > 1 || group_.founders.front() == node_.nodes.self())
    raft_.on_reached(node_.nodes.awake_time());
}

void group_replica::on_lost(store_id other) {
  raft_.on_lost(other, node_.nodes.awake_time());
  if (other == claimant_) claimant_ = {};
  if (leader_) leader_->on_lost(other);
  if (copy_) copy_->on_lost(other);
  node_.wake(group_.id);
}

void group_replica::on_tick(std::size_t trailing_max) {
  trailing_max_ = trailing_max;
  if (raft_.is_in_doubt()) {
    for (const auto store : node_.nodes.members().removed) raft_.on_gone(store);
  }
  // A starved leader is too slow for a transfer, but its heartbeats would interrupt every election.
  if (raft_.leads() && node_.nodes.is_starved() && can_others_elect(node_.nodes, raft_.replicas())) {
    node_.say(severity::warning, group_.id,
              "this node resigns, because it keeps pausing: check its CPU and memory");
    raft_.resign();
  }
  raft_.set_pace(node_.nodes.round_trip_to_majority(raft_.replicas()), node_.nodes.pace().write_time);
  raft_.beat(node_.nodes.awake_time());
  fault_site("raft.tick", role());
  if (leader_) leader_->on_tick(trailing_max);
  if (copy_ || is_halted_) return patches_->on_tick({}, {});
  repair_.on_tick(claim_.replicas, leading() != nullptr);
  patches_->on_tick(raft_.replicas(), raft_.leader());
}

void group_replica::retire() {
  raft_.stand_no_more();
  hand_over({}, nullptr);
}

void group_replica::halt() {
  expects(can_halt(), "a leader does not halt");
  is_halted_ = true;
  raft_.stand_no_more();
  claimant_ = {};
}

void group_replica::on_ended() {
  expects(is_halted_, "a replica halts before it ends");
  if (copy_ || raft_.last_index() == 0) return;
  last_end_ = end();
  last_end_->has = replica_end::content::none;
  give_up_store("it was removed, and its replica ends");
}

void group_replica::hand_over(store_id to, group_context::outcome done) {
  if (to != store_id{} && to == leader()) return node_.answer(std::move(done), {});
  if (leading() == nullptr)
    return node_.answer(std::move(done), overloaded("this node does not lead the group: ask its leader"));
  if (auto begun = leader_->hand_over(to); !begun) return node_.answer(std::move(done), std::move(begun));
  hand_overs_.push_back(
      {to, node_.nodes.awake_time() + hand_over_time_max + 6 * node_.nodes.pace().round(), std::move(done)});
}

// --- a turn ---

void group_replica::follow_role() {
  if (leader_ && !leader_->is_current()) {
    std::exchange(leader_, nullptr)->end();
    node_.say(severity::info, group_.id, "this node is no longer the leader");
    node_.has_news = true;
  }
  if (!raft_.leads()) return;
  if (!leader_) {
    leader_ = std::make_unique<group_leader>(node_, group_, raft_, claim_);
    node_.say(severity::info, group_.id, "this node is the leader in term " + std::to_string(raft_.term()));
    node_.has_news = true;
  }
  needed_from_ = leader_->needed_from();
  claimant_ = {};
  claim_.term = raft_.term();
  claim_.commit = raft_.commit_index();
  claim_.replicas = raft_.replicas();
  claim_.behind = leader_->replicas_behind();
  claim_.is_settled = raft_.are_replicas_committed();
  if (claim_.is_settled) settled_ = claim_.replicas;
}

void group_replica::send() {
  follow_role();
  if (leader_) leader_->feed();
  auto effects = raft_.take_effects();
  for (auto& one : effects.writes) {
    if (one.snapshot && !one.replaces_log && !one.marks.lacks_store)
      node_.directory->announce(group_.id, one.snapshot);
    fault_site("raft.writing", role());
    node_.writes.push_back(std::move(one));
  }
  for (auto& note : effects.notes) {
    note.needed_from = needed_from_;
    note.lacks_store = raft_.lacks_store();
    if (note.term == raft_.term()) note.echo = node_.nodes.last_sent_at(note.peer);
    node_.nodes.add({group_.id, std::move(note)});
  }
  // A damaged leader cannot give a copy, and this replica may be the last that has what the leader has lost.
  if (effects.needs_copy && !leader_ && !node_.nodes.is_damaged(raft_.leader(), group_.id))
    give_up_store("this node is too far behind the leader's log, and is receiving a snapshot");
}

void group_replica::work() {
  if (is_halted_) return work_while_halted();
  if (const auto now = node_.nodes.awake_time(); !raft_.leads() && now >= stands_at()) raft_.on_time(now);
  follow_role();
  if (copy_) work_on_copy();
  if (!copy_) carry_out();
  compact();
  if (leader_) leader_->work();
  if (!hand_overs_.empty()) answer_hand_overs();
}

void group_replica::work_while_halted() {
  if (!hand_overs_.empty()) answer_hand_overs();
  if (!copy_) return;
  copy_->work(/*is_wanted=*/false);
  compact();
}

void group_replica::give_up_store(const std::string& why) {
  if (copy_) return;
  node_.say(severity::info, group_.id, why);
  raft_.lose_store();
  if (raft_.can_compact(carried_)) raft_.compact(carried_, {});
  joiner_ = {};
  unapplied_.reset();
  copy_.emplace(node_, group_.id, raft_);
  node_.wake(group_.id);
}

void group_replica::work_on_copy() {
  // The log of a new replica does not name it yet, so after a start only a leader's claim can rule it out.
  if (!copy_->is_whole())
    return copy_->work(claim_.term == 0 || is_among(claim_.replicas, node_.nodes.self()));
  joined_ = carried_ = copy_->reached().index;
  raft_.gain_store(copy_->reached(), copy_->source(), node_.nodes.awake_time());
  copy_.reset();
  node_.say(severity::info, group_.id, "this node has installed the snapshot");
  node_.store.check(group_.id, false);
}

// The store gets nothing that the own log lacks, so a start finds the term of the store's index there.
void group_replica::carry_out() {
  expects(carried_ <= joined_, "a change is applied after all its entries");
  if (unapplied_ && !apply_joined()) return;
  const auto begin = joined_;
  while (joined_ < std::min(raft_.commit_index(), raft_.written_index())) {
    if (raft_.size_between(begin, joined_) > node_.settings.in_flight_size_max) return node_.wake(group_.id);
    expects(joined_ >= raft_.snapshot().index, "the log keeps each entry until it is applied");
    const auto entry = raft_.entry(++joined_);
    unapplied_ = joiner_.add(entry, leader_ ? leader_->take_spread(joined_) : nullptr);
    carried_size_ += entry->data.size();
    if (entry->rest == 0 && !apply_joined()) return;
  }
}

// Returns false if the change has to wait.
bool group_replica::apply_joined() {
  if (awaits_causes()) {
    node_.awaiting_causes.insert(group_.id);
    return false;
  }
  if (unapplied_ && leader_ && leader_->holds_back(joined_)) return false;
  carried_ = joined_;
  give_to_store(std::exchange(unapplied_, nullptr));
  fault_site("raft.applied", role());
  if (leader_) leader_->on_carried_out(carried_, *raft_.entry(carried_));
  return true;
}

bool group_replica::awaits_causes() const {
  return unapplied_ && !leader_ && node_.awaits_causes && node_.nodes.is_standby(node_.nodes.self()) &&
         raft_.size_between(joined_, raft_.last_index()) <= held_back_size_max &&
         node_.awaits_causes(group_.id, unapplied_);
}

// After an exception in the store, only a new start can tell how much of the change it has.
void group_replica::give_to_store(change_ptr change) {
  try {
    node_.store.carry_out(group_.id, carried_, std::move(change));
  } catch (...) {
    node_.network.contain_exception("the node stops");
    node_.on_fatal("the store cannot take a change of group " + std::to_string(group_.id.value) + ": " +
                   current_exception_text());
    throw;
  }
}

// Followers keep what a slow replica needs, too, since each may be the next leader.
void group_replica::compact() {
  if (copy_) return raft_.trim(raft_.last_index());
  if (const auto stored = node_.store.stored_index(group_.id); raft_.can_compact(stored))
    raft_.compact(stored, {});
  auto first = std::max(needed_from_, raft_.first_index());
  while (raft_.size_between(first, raft_.snapshot().index) > trailing_max_) ++first;
  raft_.trim(first);
}

void group_replica::answer_hand_overs() {
  const bool is_open = leader_ ? leader_->is_handing_over() : leader() == store_id{};
  for (auto& one : std::exchange(hand_overs_, {})) {
    if (is_open && node_.nodes.awake_time() < one.give_up_at) {
      hand_overs_.push_back(std::move(one));
    } else if (!is_open && !leader_ && (one.to == store_id{} || one.to == leader())) {
      node_.answer(std::move(one.done), {});
    } else {
      node_.answer(std::move(one.done),
                   overloaded("the other node did not take over leadership in time: try again"));
    }
  }
}

// --- questions ---

bool group_replica::is_steady() const {
  if (is_halted_) return true;
  if (leader() == store_id{} || raft_.is_in_doubt() || !hand_overs_.empty()) return false;
  if (leader_) return !leader_->is_handing_over() && !leader_->is_changing();
  return !copy_ || !is_among(claim_.replicas, node_.nodes.self());
}

group_replica::time group_replica::stands_at() const {
  const auto due = raft_.deadline();
  const auto& nodes = node_.nodes;
  auto delay = nodes.standing_of(nodes.self()).is_drained ? drained_reluctance : time{0};
  if (nodes.condition_of(nodes.self()).is_unfit && can_others_elect(nodes, raft_.replicas()))
    delay = group_silence_max + 4 * nodes.pace().round();
  return due < time::max() - delay ? due + delay : due;
}

group_replica::time group_replica::deadline() const {
  const bool would_stand =
      !raft_.leads() && raft_.may_stand() && votes_in(raft_.replicas(), node_.nodes.self());
  return would_stand ? stands_at() : time::max();
}

store_id group_replica::leader() const noexcept {
  if (is_halted_) return {};
  return raft_.leads() || raft_.term() > claim_.term ? raft_.leader() : claimant_;
}

bool group_replica::awaits_entry(log_position wanted) const {
  if (copy_ || wanted.index <= carried_) return false;
  const auto entry = wanted.index <= raft_.written_index() ? raft_.entry(wanted.index) : nullptr;
  return !entry || entry->term != wanted.term;
}

replica_end group_replica::end() const {
  if (last_end_) return *last_end_;
  if (copy_ || raft_.last_index() == 0) {
    const bool is_coming = leader() != store_id{} && is_among(claim_.replicas, node_.nodes.self());
    return {is_coming ? replica_end::content::coming : replica_end::content::none};
  }
  replica_end out{replica_end::content::whole, carried_, raft_.last_index()};
  change_joiner joiner;
  for (auto index = carried_ + 1; index <= out.last; ++index) {
    if (auto change = joiner.add(raft_.entry(index))) out.changes.push_back(std::move(change));
  }
  return out;
}

group_figures group_replica::figures() const {
  group_figures made{group_.id,
                     node_.nodes.number_of(leader()),
                     raft_.leads() ? raft_.term() : std::max(raft_.term(), claim_.term),
                     std::max(raft_.commit_index(), claim_.commit),
                     copy_ ? 0 : raft_.snapshot().index,
                     {}};
  if (leading() != nullptr) {
    made.has_heir = leader_->has_heir();
    made.lease_time = leader_->lease_time();
    made.obstacle = leader_->obstacle();
  }
  made.wants_copies = group_.chosen.empty() ? group_.size != 1 : group_.chosen.size() > 1;
  if (is_among(claim_.replicas, node_.nodes.self())) made.held = copy_ ? 0 : carried_;
  for (const auto& [store, votes] : claim_.replicas) {
    const auto number = node_.nodes.number_of(store);
    if (!number || node_.nodes.is_standby(store)) continue;
    // An operator may count on a vote only when its promotion is committed.
    auto& one = made.replicas.emplace_back(
        group_figures::replica_figures{*number, votes && votes_in(settled_, store)});
    one.is_behind = std::count(claim_.behind.begin(), claim_.behind.end(), store) != 0;
    if (leading() == nullptr) {
      // The lead is made in the round after its election.
      one.answers = raft_.leads() && node_.nodes.reaches(store);
      continue;
    }
    one.answers = leader_->is_answered_by(store);
    one.gets_copy = leader_->gets_copy(store) || node_.nodes.is_damaged(store, group_.id);
    one.lag = raft_.commit_index() - std::min(raft_.commit_index(), raft_.match_of(store));
  }
  return made;
}

}  // namespace posthorn::cluster
