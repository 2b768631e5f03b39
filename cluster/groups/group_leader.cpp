#include "cluster/groups/group_leader.hpp"

#include <algorithm>
#include <tuple>
#include <utility>

namespace posthorn::cluster {
namespace {

// A successor has the first to catch up, while the lead goes on, and then the second to stand for election.
// Both grow with the time of a round.
constexpr std::chrono::milliseconds catch_up_time_max{2000}, take_over_time_max{500};
// A leader waits so long before it hands over by itself once more.
constexpr std::chrono::milliseconds hand_over_rest{2000};
// A replica that has not got on for so long holds up nobody.
constexpr std::chrono::milliseconds laggard_wait_max{250};

// A node that has just started gets this long to add its kinds before its replica of a shard moves away. The
// second time applies while the shard is unavailable, because its leader lacks the kinds too.
constexpr std::chrono::milliseconds misplaced_time_max{10'000}, misplaced_leader_time_max{2000};

// Every standby is a learner, whatever the plan does. Nothing: the replicas stay as they are.
std::optional<replica_set> with_standbys(std::optional<replica_set> planned, const replica_set& now,
                                         const roster& all) {
  for (const auto& one : all.members) {
    if (!one.is_standby || is_among(planned ? *planned : now, one.store)) continue;
    if (!planned) planned = now;
    planned->push_back({one.store, false});
  }
  return planned;
}

}  // namespace

group_leader::group_leader(group_context& node, const group_definition& group, consensus& raft,
                           const leader_claim& last)
    : node_{node},
      group_{group},
      raft_{raft},
      term_{raft.term()},
      first_index_{raft.last_index()},
      epoch_{raft.last_index()},
      begun_at_{node.nodes.awake_time()},
      trailing_max_{node.settings.trailing_size_max} {
  progress_at_ = begun_at_;
  await_earlier_leases();
  for (const auto& one : last.replicas) {
    if (node.nodes.reaches(one.store) && std::count(last.behind.begin(), last.behind.end(), one.store) == 0)
      syncs_.emplace(one.store, follower_sync{true});
  }
}

// --- events ---

void group_leader::advance(follower& one, std::uint64_t position) {
  if (position > one.position) one.advanced_at = node_.nodes.awake_time();
  one.position = std::max(one.position, position);
}

void group_leader::on_appended(const raft_note& note) {
  if (!is_current() || note.term != term_ || !is_among(raft_.replicas(), note.peer)) return;
  auto& one = followers_[note.peer];
  one.echo = std::max(one.echo, time{static_cast<time::rep>(note.echo)});
  one.lacks_store = note.lacks_store;
  advance(one, raft_.match_of(note.peer));
  // A new leader learns the commit index only with its first entry.
  if (raft_.commit_index() >= first_index_) follow_sync(note.peer);
}

void group_leader::follow_sync(store_id other) {
  auto& sync = syncs_[other];
  const bool was_in_sync = sync.is_in_sync();
  if (gets_copy(other)) {
    sync = follower_sync{};
  } else {
    sync.on_progress(raft_.match_of(other), raft_.commit_index(), node_.nodes.awake_time(),
                     2 * (node_.nodes.round_trip_to(other) + node_.nodes.write_time_of(other)));
  }
  if (sync.is_in_sync() != was_in_sync) node_.has_news = true;
}

void group_leader::on_tick(std::size_t trailing_max) {
  trailing_max_ = trailing_max;
  is_plan_due_ = true;
  choose_lease_extension();
  for (const auto& [store, sync] : syncs_) {
    if (sync.is_in_sync() && store != node_.nodes.self()) follow_sync(store);
  }
  const auto done = std::min(raft_.commit_index(), raft_.written_index());
  if (std::exchange(commit_at_tick_, done) != done || done == raft_.last_index())
    progress_at_ = node_.nodes.awake_time();
}

void group_leader::on_request(store_id from, std::uint64_t serial, copy_request asked) {
  auto& one = followers_[from];
  copied_index_min_ = std::max({copied_index_min_, asked.index_min, asked.received});
  if (!one.copy) one.copy = std::make_shared<copy_source>(node_, group_.id, raft_, from);
  one.copy->on_request(serial, std::move(asked));
  advance(one, one.copy->needed_from());
}

void group_leader::on_carried_out(std::uint64_t index, const group_entry& entry) {
  if (!entry.replicas.empty()) is_plan_due_ = node_.has_news = true;
  if (phase_ == phase::starting && index == epoch_) {
    phase_ = has_to_yield() ? phase::yielding : phase::leading;
    if (phase_ == phase::leading) node_.tell(&journal_groups::listener::on_begun, group_.id, epoch_);
  } else if (phase_ == phase::leading && entry.kind == entry_kind::change) {
    node_.tell(&journal_groups::listener::on_committed, group_.id);
  }
}

void group_leader::on_lost(store_id other) {
  if (syncs_.erase(other) != 0) node_.has_news = true;
}

// A session that ended while this node stood still must not cost the other one what its clients hold: a new lead asks for it.
void group_leader::on_session_ended() {
  const auto back_at = node_.nodes.back_at();
  const bool has_stood_still = begun_at_ < back_at && node_.nodes.awake_time() - back_at < group_silence_max;
  if (has_stood_still) lead_anew();
}

void group_leader::lead_anew() {
  if (phase_ != phase::leading || !raft_.can_submit()) return;
  end();
  begin_anew();
  node_.wake(group_.id);
}

// A damaged replica may win an election, since it may have the longest log. It then only passes that log on.
bool group_leader::has_to_yield() const {
  const auto& nodes = node_.nodes;
  const auto& all = raft_.replicas();
  return nodes.is_damaged(nodes.self(), group_.id) &&
         std::any_of(all.begin(), all.end(),
                     [&](const auto& one) { return one.votes && !nodes.is_damaged(one.store, group_.id); });
}

void group_leader::yield_if_damaged() {
  if (phase_ == phase::leading && has_to_yield()) {
    end();
    phase_ = phase::yielding;
  }
  if (phase_ != phase::yielding || is_handing_over()) return;
  if (!has_to_yield()) {
    if (raft_.can_submit()) begin_anew();
  } else if (node_.nodes.awake_time() >= rests_until_) {
    static_cast<void>(hand_over({}));
  }
}

void group_leader::work() {
  yield_if_damaged();
  for (const auto& [store, one] : followers_) {
    if (one.copy && is_current()) one.copy->work();
  }
  if (std::exchange(is_plan_due_, false)) follow_roster();
  if (is_handing_over()) pass_lead_on();
  if (phase_ != phase::leading) return;
  log_lease_extension();
  renew_lease();
  append_waiting();
  const bool is_full_now = is_full();
  if (std::exchange(was_full_, is_full_now) != is_full_now) has_refused_ = true;
  if (!has_refused_ || !can_submit()) return;
  has_refused_ = false;
  node_.tell(&journal_groups::listener::on_room, group_.id);
}

void group_leader::end() {
  lease_end_ = {};
  // Other nodes may deliver until an extended lease ends, so it cannot be released early.
  earlier_leases_end_ = std::max(earlier_leases_end_, extended_lease_end_);
  waiting_.clear();
  appended_size_ = 0;
  if (std::exchange(phase_, phase::released) == phase::leading)
    node_.tell(&journal_groups::listener::on_ended, group_.id);
}

void group_leader::begin_anew() {
  begun_at_ = node_.nodes.awake_time();
  raft_.submit_entry({}, begun_at_);
  epoch_ = raft_.last_index();
  phase_ = phase::starting;
}

std::string group_leader::obstacle() const {
  auto& nodes = node_.nodes;
  const auto long_ago = nodes.awake_time() - stall_time;
  if (held_back_since_.value_or(long_ago) < long_ago)
    return "the leader confirms nothing until a majority of the " + std::to_string(intended_count()) +
           " intended replicas has it: start the other nodes, or free space on them";
  const bool lacks_commit = progress_at_ < long_ago;
  if (!lacks_commit && lease_wanted_since_.value_or(long_ago) >= long_ago) return {};
  std::string out =
      lacks_commit ? "the leader cannot commit" : "the leader gets no lease, so nothing is delivered";
  for (const auto& [store, votes] : raft_.replicas()) {
    const bool is_self = store == nodes.self();
    const auto written = is_self ? raft_.written_index() : raft_.match_of(store);
    if (!votes || (lacks_commit ? written > commit_at_tick_ : is_self)) continue;
    const auto name = "'" + nodes.name_of(store) + "'";
    if (!nodes.reaches(store)) {
      out += "; node " + name + " is unreachable";
    } else if (!lacks_commit) {
      out += "; the link to " + name + " is too slow";
    } else if (gets_copy(store)) {
      out += "; node " + name + " is still receiving its snapshot";
    } else if (const auto its = nodes.condition_of(store); its.is_full()) {
      out += "; the disk of " + name + " is full";
    } else if (its.is_store_behind || nodes.write_time_of(store) > stall_time / 2) {
      out += "; the disk of " + name + " does not finish its writes";
    } else {
      out += "; node " + name + " does not acknowledge its entries";
    }
  }
  return out;
}

// --- entries ---

bool group_leader::is_full() const {
  if (node_.store.is_full() || node_.directory->is_short()) return true;
  int surplus = 0;
  bool is_any_full = false;
  for (const auto& one : raft_.replicas()) {
    if (!one.votes) continue;
    const bool is_heard = node_.nodes.hears(one.store);
    const bool lacks_room = is_heard && node_.nodes.condition_of(one.store).is_full();
    is_any_full = is_any_full || lacks_room;
    surplus += is_heard && !lacks_room ? 1 : -1;
  }
  return is_any_full && surplus <= 0;
}

bool group_leader::has_log_room() const {
  const auto done = std::min(raft_.commit_index(), raft_.written_index());
  return raft_.can_submit() && raft_.size_between(done, raft_.last_index()) < node_.window;
}

bool group_leader::can_submit() const {
  const auto holds_up = [this](const auto& entry) {
    const follower& one = entry.second;
    return one.position >= raft_.first_index() &&
           raft_.size_between(one.position, raft_.commit_index()) > trailing_max_ / 4 * 3 &&
           node_.nodes.awake_time() - one.advanced_at <
               laggard_wait_max + node_.nodes.round_trip_to(entry.first) &&
           !node_.nodes.is_standby(entry.first);
  };
  const bool can = is_current() && phase_ == phase::leading && waiting_.empty() && has_log_room() &&
                   (node_.store.has_room() || is_full()) &&
                   std::none_of(followers_.begin(), followers_.end(), holds_up);
  if (!can) has_refused_ = true;
  return can;
}

void group_leader::submit(std::string change) {
  if (!is_current() || phase_ != phase::leading) return;
  waiting_.push_back(std::make_shared<std::string>(std::move(change)));
  append_waiting();
}

void group_leader::append_waiting() {
  const auto size_max = node_.settings.entry_size_max;
  while (!waiting_.empty() && has_log_room()) {
    auto& change = *waiting_.front();
    group_entry entry{.kind = entry_kind::change};
    if (change.size() <= size_max) {
      entry.data = std::move(change);
    } else {
      if (appended_size_ == 0) spread_[raft_.last_index() + 1] = waiting_.front();
      entry.data = change.substr(appended_size_, size_max);
      appended_size_ += entry.data.size();
      entry.rest = change.size() - appended_size_;
    }
    if (entry.rest == 0) {
      waiting_.pop_front();
      appended_size_ = 0;
    }
    raft_.submit_entry(std::move(entry), node_.nodes.awake_time());
  }
}

change_ptr group_leader::take_spread(std::uint64_t index) {
  auto found = spread_.extract(index);
  return found ? std::move(found.mapped()) : nullptr;
}

// A full replica is left behind while the others can do without it. If they cannot, the group takes only what makes room.
bool group_leader::takes_entries(store_id other) const {
  if (gets_copy(other) || !node_.nodes.has_room(other)) return false;
  const auto its = node_.nodes.condition_of(other);
  if (its.is_log_short)
    return is_full() &&
           raft_.size_between(raft_.match_of(other), raft_.commit_index()) <= node_.settings.entry_size_max;
  return !its.is_store_behind || (its.is_store_full && is_full());
}

void group_leader::feed() {
  for (const auto& one : raft_.replicas()) {
    if (one.store != node_.nodes.self() && takes_entries(one.store))
      raft_.feed(one.store, node_.window, node_.nodes.is_standby(one.store));
  }
}

std::uint64_t group_leader::needed_from() const {
  auto lowest = raft_.commit_index();
  for (const auto& one : raft_.replicas()) {
    if (one.store == node_.nodes.self()) continue;
    const auto found = followers_.find(one.store);
    if (found == followers_.end()) return 0;
    const auto& its = found->second;
    lowest = std::min(lowest, its.lacks_store && its.copy ? its.copy->needed_from() : its.position);
  }
  return lowest;
}

bool group_leader::gets_copy(store_id other) const {
  const auto found = followers_.find(other);
  return found != followers_.end() && found->second.lacks_store;
}

bool group_leader::is_answered_by(store_id other) const {
  const auto now = node_.nodes.awake_time();
  return raft_.answers(other, now) ||
         (!raft_.heard_at(other) && node_.nodes.reaches(other) && now - begun_at_ < group_silence_max);
}

std::vector<store_id> group_leader::replicas_behind() const {
  std::vector<store_id> out;
  for (const auto& one : raft_.replicas()) {
    const auto found = syncs_.find(one.store);
    if (one.store != node_.nodes.self() && (found == syncs_.end() || !found->second.is_in_sync()))
      out.push_back(one.store);
  }
  return out;
}

// --- the majority of the intended replicas ---

std::size_t group_leader::awaited_founder_count() const {
  const auto& all = node_.nodes.members();
  const auto standbys = std::ranges::count_if(all.members, &member::is_standby);
  const auto joined = all.removed.size() + all.members.size() - static_cast<std::size_t>(standbys);
  return std::max(node_.settings.founder_count, joined) - joined;
}

// The members that a recovery has done without are not waited for.
std::size_t group_leader::intended_count() const {
  const auto& nodes = node_.nodes;
  const auto may_have_replica = [&](const member& one) {
    return one.keeps_queues && !one.is_standby && !nodes.condition_of(one.store).is_leaving &&
           (!group_.is_filled || nodes.hears(one.store));
  };
  const auto keepers = awaited_founder_count() + static_cast<std::size_t>(std::ranges::count_if(
                                                     nodes.members().members, may_have_replica));
  return group_.chosen.empty() ? voter_count_for(group_.size, keepers)
                               : std::min(group_.chosen.size(), keepers);
}

// Such a group had its content on fewer disks before, and would stand still for as long as the copy takes. It gets
// no new queues: see `schema::group_for`.
bool group_leader::sends_large_copy() const {
  return std::ranges::any_of(followers_, [this](const auto& one) {
    const auto& [store, its] = one;
    return its.copy && its.copy->sent_size() > node_.settings.awaited_copy_size_max &&
           !votes_in(raft_.replicas(), store) && node_.nodes.hears(store) && !node_.nodes.is_standby(store);
  });
}

bool group_leader::holds_back(std::uint64_t index) {
  const auto& all = raft_.replicas();
  auto holders = std::ranges::count_if(all, [&](const replica& one) {
    return one.votes && (one.store == node_.nodes.self() || raft_.match_of(one.store) >= index);
  });
  // Raft's majority has it, even if a new leader has not heard from them yet.
  if (raft_.are_replicas_committed())
    holders = std::max(holders, std::ranges::count(all, true, &replica::votes) / 2 + 1);
  const auto is_majority_of = [holders](std::size_t count) { return std::cmp_greater(2 * holders, count); };
  // The first test is the cheap one, and holds for most groups. A replica that had applied the change before it lost its
  // store takes no copy without it, and may be the one that the majority needs.
  if ((group_.size != 0 && group_.chosen.empty() && is_majority_of(group_.size)) ||
      is_majority_of(intended_count()) || sends_large_copy() || index <= copied_index_min_) {
    held_back_since_.reset();
  } else if (!held_back_since_) {
    held_back_since_ = node_.nodes.awake_time();
  }
  return held_back_since_.has_value();
}

// --- handing over ---

bool group_leader::could_lead(store_id other) const {
  return other != node_.nodes.self() && votes_in(raft_.replicas(), other) && node_.nodes.hears(other) &&
         raft_.answers(other, node_.nodes.awake_time()) && !gets_copy(other) &&
         !node_.nodes.condition_of(other).is_unfit && !node_.nodes.is_damaged(other, group_.id);
}

bool group_leader::is_heir(store_id other) const {
  const auto& named = node_.heirs[group_.id];
  return other != node_.nodes.self() && node_.nodes.is_fit(other) &&
         (!named || std::find(named->begin(), named->end(), node_.nodes.number_of(other)) != named->end());
}

bool group_leader::has_heir() const {
  const auto& all = raft_.replicas();
  return std::any_of(all.begin(), all.end(),
                     [this](const auto& one) { return one.votes && is_heir(one.store); });
}

store_id group_leader::best_successor(bool heirs_only) const {
  const auto rank = [this](store_id other) {
    const auto its = node_.nodes.condition_of(other);
    return std::tuple{!its.is_leaving, !its.is_full(), !node_.nodes.standing_of(other).is_drained,
                      node_.nodes.write_time_of(other) < take_over_time_max, raft_.match_of(other)};
  };
  store_id best{};
  const auto& all = raft_.replicas();
  for (std::size_t i = 0; i < all.size(); ++i) {
    // Groups begin at different voters, so that a node's leads are spread.
    const auto other = all[(i + group_.id.value) % all.size()].store;
    if (heirs_only && !is_heir(other)) continue;
    if (could_lead(other) && (best == store_id{} || rank(other) > rank(best))) best = other;
  }
  return best;
}

result<void> group_leader::hand_over(store_id to) {
  if (is_handing_over()) {
    if (to == store_id{} || to == successor_) return {};
    return overloaded("leadership is being transferred to another node: try again in a moment");
  }
  if (to == store_id{}) to = best_successor();
  if (to == store_id{}) return refused("no other voting replica is running and has the group's messages");
  if (!votes_in(raft_.replicas(), to)) return refused("that node has no voting replica of the group");
  if (!could_lead(to))
    return overloaded("that node is down, stopping, or still receiving its snapshot: try again later");
  successor_ = to;
  give_up_at_ = node_.nodes.awake_time() + catch_up_time_max + lease_time();
  node_.wake(group_.id);
  return {};
}

void group_leader::pass_lead_on() {
  const auto now = node_.nodes.awake_time();
  // A successor that stands for election answers nothing until it has written its vote.
  const bool may_succeed =
      phase_ == phase::released ? node_.nodes.reaches(successor_) : could_lead(successor_);
  const auto round = node_.nodes.round_trip_to(successor_) +
                     std::min(node_.nodes.write_time_of(successor_), node_.nodes.pace().write_time);
  if (now >= give_up_at_ + 3 * round || !may_succeed) {
    raft_.cancel_hand_over();
    if (phase_ == phase::released) {
      if (!raft_.can_submit()) return;
      begin_anew();
    }
    successor_ = {};
    rests_until_ = now + hand_over_rest;
    return;
  }
  // Raft abandons a transfer after an election timeout, which is too early for a slow disk.
  if (phase_ == phase::released && raft_.can_submit()) raft_.hand_over_to(successor_, now);
  // The release also speaks for the leads before this one.
  if (phase_ == phase::released || node_.network.now() < earlier_leases_end_) return;
  const auto lag = raft_.size_between(raft_.match_of(successor_), raft_.commit_index());
  if (lag > node_.settings.entry_size_max || !takes_entries(successor_)) return;
  end();
  // Without a release, the successor waits as after a crash.
  if (raft_.can_submit() && node_.network.now() >= earlier_leases_end_)
    raft_.submit_entry({.kind = entry_kind::release}, now);
  raft_.hand_over_to(successor_, now);
  give_up_at_ = now + take_over_time_max;
}

// --- replicas ---

bool group_leader::is_changing() const {
  const auto& all = raft_.replicas();
  return move_ || !raft_.are_replicas_committed() ||
         std::any_of(all.begin(), all.end(),
                     [this](const auto& one) { return !one.votes && !node_.nodes.is_standby(one.store); });
}

std::vector<planned_store> group_leader::planned_stores() const {
  const auto now = node_.nodes.awake_time();
  const auto& nodes = node_.nodes;
  const auto& all = nodes.members();
  const auto is_preferred = [&nodes, &preferred = node_.preferred[group_.id]](store_id store) {
    return std::find(preferred.begin(), preferred.end(), nodes.number_of(store)) != preferred.end();
  };
  const auto stays = [&](store_id store) {
    // A program keeps its replica while it starts anew.
    const bool is_wanted =
        is_preferred(store) || ((group_.size == 0 || group_.is_shard) && is_among(raft_.replicas(), store));
    if (const auto number = nodes.number_of(store))
      return (all.find(*number)->keeps_queues || is_wanted) && !nodes.condition_of(store).is_leaving;
    // The roster may lag behind the group.
    return std::find(all.removed.begin(), all.removed.end(), store) == all.removed.end();
  };
  std::vector<planned_store> stores;
  for (const auto& [store, votes] : raft_.replicas()) {
    stores.push_back({store, votes ? planned_store::role::voter : planned_store::role::learner, stays(store),
                      nodes.hears(store), raft_.has_caught_up(store, now) && !gets_copy(store)});
  }
  for (std::size_t i = 0; i < all.members.size(); ++i) {
    const auto store = all.members[(i + group_.id.value) % all.members.size()].store;
    if (!is_among(raft_.replicas(), store))
      stores.push_back({store, planned_store::role::none, stays(store), nodes.hears(store)});
  }
  for (auto& one : stores) {
    one.is_preferred = is_preferred(one.store);
    one.is_chosen = std::count(group_.chosen.begin(), group_.chosen.end(), nodes.name_of(one.store)) != 0;
    one.leads = one.store == nodes.self();
    one.zone = nodes.standing_of(one.store).zone;
  }
  std::erase_if(stores, [&nodes](const planned_store& one) { return nodes.is_standby(one.store); });
  stores.insert(stores.end(), awaited_founder_count(), planned_store{.answers = false});
  return stores;
}

std::optional<replica_set> group_leader::plan_replicas() {
  auto stores = planned_stores();
  if (move_ && (!group_.chosen.empty() || !goes_on(*move_, stores))) move_.reset();
  if (move_) return next_replicas_of_move(std::move(stores), *move_);
  if (!group_.chosen.empty()) return next_chosen_replicas(std::move(stores), group_.chosen.size());
  if (!group_.is_shard) return next_replicas(std::move(stores), group_.size);
  const auto now = node_.nodes.awake_time();
  misplaced_since_ =
      has_misplaced_replica(stores) ? std::optional{misplaced_since_.value_or(now)} : std::nullopt;
  const bool is_available = std::any_of(stores.begin(), stores.end(),
                                        [](const auto& one) { return one.leads && one.is_preferred; });
  const bool replaces =
      misplaced_since_ &&
      now - *misplaced_since_ >= (is_available ? misplaced_time_max : misplaced_leader_time_max);
  return next_shard_replicas(std::move(stores), group_.size, replaces);
}

void group_leader::follow_roster() {
  const auto now = node_.nodes.awake_time();
  const auto& nodes = node_.nodes;
  const auto own = nodes.condition_of(nodes.self());
  if (now >= rests_until_ &&
      (own.is_unfit || (own.is_full() && !nodes.condition_of(best_successor()).is_full())))
    static_cast<void>(hand_over({}));
  if (is_handing_over()) return;
  // No entry may come between the pieces of a change.
  is_plan_due_ = appended_size_ != 0;
  if (is_plan_due_ || !raft_.can_change_replicas()) return;

  auto next = with_standbys(plan_replicas(), raft_.replicas(), nodes.members());
  if (!next) {
    // The replicas come first, since the heir may be one that is about to go, and would hand the lead back.
    const bool gives_way = phase_ == phase::leading && nodes.standing_of(nodes.self()).is_drained;
    const auto heir = gives_way ? best_successor(true) : store_id{};
    if (heir != store_id{} && now >= rests_until_) static_cast<void>(hand_over(heir));
    return;
  }
  for (const auto node : group_.awaited) {
    const auto store = nodes.store_of(node);
    if (nodes.hears(store) && is_among(raft_.replicas(), store) && !is_among(*next, store)) return;
  }
  if (!votes_in(*next, nodes.self())) {
    if (now >= rests_until_) static_cast<void>(hand_over({}));
    return;
  }
  std::erase_if(followers_, [&next](const auto& one) { return !is_among(*next, one.first); });
  std::erase_if(syncs_, [&next](const auto& one) { return !is_among(*next, one.first); });
  raft_.change_replicas(std::move(*next), {}, now);
  node_.has_news = true;
}

}  // namespace posthorn::cluster
