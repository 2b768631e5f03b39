#include "cluster/groups/group_parts.hpp"

#include "cluster/consensus/restart_backoff.hpp"
#include "cluster/groups/group_replica.hpp"
#include "cluster/groups/group_ticker.hpp"
#include "cluster/groups/spreading.hpp"

#include <mutex>
#include <set>

namespace posthorn::cluster {
namespace {

using namespace std::chrono_literals;

constexpr auto retire_time_max = 450ms, vacate_time_max = 5000ms;
// A node that has given up its replicas and is still a member after this time takes replicas again.
constexpr auto vacancy_time = 30'000ms;
// A node lets others lead if a write of its log or its store takes this much longer than their disks suggest.
constexpr auto write_time_max = 1000ms, store_time_max = 8000ms;
// A compaction waits so long for another write to share its sync, and a log without room looks for some so often.
constexpr auto upkeep_interval = 1000ms;
constexpr std::size_t early_asks_max = 256;
// Flow control needs the fast tick if the log is written more often, or if more bytes are kept for slow replicas.
constexpr auto quiet_write_interval = 2ms;
constexpr std::size_t quiet_trailing_max = std::size_t{1} << 20U;

// All founders write the same.
group_write founding_of(const group_definition& group) {
  replica_set replicas;
  for (const auto store : group.founders) replicas.push_back({store, true});
  for (const auto store : group.learners) replicas.push_back({store, false});
  group_write first{.group = group.id, .marks = {.term = 1, .commit = 1}, .first = 1};
  if (group.adopts) {
    first.snapshot = std::make_shared<const group_snapshot>(group_snapshot{1, 1, replicas});
  } else {
    first.entries = {std::make_shared<const group_entry>(group_entry{1, {}, replicas})};
  }
  return first;
}

bool is_founded_by(const group_definition& group, store_id store) {
  return std::count(group.founders.begin(), group.founders.end(), store) != 0 ||
         std::count(group.learners.begin(), group.learners.end(), store) != 0;
}

bool has_majority(const replica_set& replicas, const std::function<bool(store_id)>& counts) {
  int surplus = 0;
  for (const auto& one : replicas) {
    if (one.votes) surplus += counts(one.store) ? 1 : -1;
  }
  return surplus > 0;
}

// Events only wake their groups. One round then gives each a turn, so that all share one write, and one frame for each node.
class running_groups final : public journal_groups {
public:
  using time = std::chrono::milliseconds;

  explicit running_groups(group_parts with) : node_{std::move(with)} {
    node_.wake = [this](group_id group) { wake(group); };
    node_.network.listen(
        topic::groups,
        {.on_frame = [this](node_number from, frame what) { guard_all([&] { on_frame(from, what); }); },
         .on_up = [this](node_number other) { on_up(other); },
         .on_down = [this](node_number other) { on_down(other); },
         .on_room = [this](node_number) { wake_all(); },
         .on_refused = [this](node_number other) { lose(other); }});
    node_.network.listen(topic::copies, {.on_frame = [this](node_number from, frame what) {
                           guard_all([&] { on_copy(from, what); });
                         }});
  }

  void listen(listener told) override { node_.listeners.push_back(std::move(told)); }

  void serve() override {
    is_serving_ = true;
    follow_store_damage();
    node_.store.on_progress([this] {
      start_defined();
      wake_all();
    });
    start_defined();
    if (!groups_.empty()) spreading_.on_change();
  }

  void define(std::vector<group_definition> all) override {
    auto ended = std::exchange(defined_, {});
    for (auto& one : all) {
      expects(!one.founders.empty(), "a group has a founder");
      if (const auto known = groups_.find(one.id); known != groups_.end()) known->second.redefine(one);
      defined_[one.id] = one;
      ended.erase(one.id);
      if (one.is_halted) stop(one.id);
    }
    for (const auto& [id, one] : ended) stop(id);
    ticker_.hurry();
    start_defined();
  }

  bool has_stopped(group_id group) const override {
    if (restarting_.contains(group)) return false;
    const auto found = groups_.find(group);
    return found != groups_.end() ? found->second.is_halted() : !defined_.contains(group);
  }

  bool awaits_adoption(group_id group) const override {
    return !node_.directory->knows(group) && node_.store.stored_index(group) == 0;
  }

  bool can_submit(group_id group) const override {
    const auto* leader = leading(group);
    return leader != nullptr && leader->can_submit();
  }

  bool is_full(group_id group) const override {
    const auto* leader = leading(group);
    return leader != nullptr && leader->is_full();
  }

  void submit(group_id group, std::string change) override {
    auto* leader = leading(group);
    if (leader == nullptr) return;
    guard(group, [&] { leader->submit(std::move(change)); });
    wake(group);
  }

  time lease_end(group_id group) const override {
    const auto* leader = leading(group);
    return leader != nullptr ? leader->lease_end() : time{0};
  }

  void request_lease(group_id group) override {
    if (auto* leader = leading(group)) guard(group, [leader] { leader->request_lease(); });
  }

  void keep_leases() override { ticker_.hurry(); }

  void prefer(group_id group, std::vector<node_number> nodes) override {
    if (node_.preferred[group] != nodes) ticker_.hurry();
    node_.preferred[group] = std::move(nodes);
  }

  void name_heirs(group_id group, std::optional<std::vector<node_number>> nodes) override {
    node_.heirs[group] = std::move(nodes);
  }

  void restrict_shards(shard_target_rule rule) override {
    node_.is_shard_target = std::move(rule);
    if (std::any_of(defined_.begin(), defined_.end(), [](const auto& one) { return one.second.is_shard; }))
      spreading_.on_change();
  }

  bool is_fit(node_number node) const override { return node_.nodes.is_fit(node_.nodes.store_of(node)); }

  void set_standings(std::map<node_number, node_standing> all) override {
    ticker_.hurry();
    node_.nodes.set_standings(std::move(all));
    wake_all();
  }

  void spread() override {
    ticker_.hurry();
    node_.nodes.ask_all_to_spread();
    spreading_.on_asked();
    publish();
  }

  void place(group_id group, node_number at) override {
    ticker_.hurry();
    if (node_.nodes.store_of(at) == node_.nodes.self()) return spreading_.on_placed(group);
    node_.nodes.tell_placed(at, group);
    node_.has_news = true;
  }

  void hand_over(group_id group, std::optional<node_number> to, group_context::outcome done) override {
    ticker_.hurry();
    if (!groups_.contains(group)) return node_.answer(std::move(done), refused("there is no such group"));
    const auto store = to ? node_.nodes.store_of(*to) : store_id{};
    if (to && store == store_id{}) return node_.answer(std::move(done), refused("there is no such member"));
    if (!with_replica(group, [&](group_replica& one) { one.hand_over(store, done); }))
      node_.answer(std::move(done), overloaded("the group restarts on this node: ask again in a moment"));
  }

  void lead_anew(group_id group) override {
    ticker_.hurry();
    if (auto* leader = leading(group)) guard(group, [leader] { leader->lead_anew(); });
  }

  replica_end end_of(group_id group) const override {
    const auto found = groups_.find(group);
    if (found == groups_.end() || restarting_.contains(group)) return {};
    auto out = found->second.end();
    out.is_hopeless =
        !has_majority(found->second.claim().replicas, [&all = node_.nodes.members()](store_id store) {
          return std::find(all.removed.begin(), all.removed.end(), store) == all.removed.end();
        });
    return out;
  }

  void retire(std::function<void()> done) override {
    is_retired_ = true;
    with_each_replica([](group_replica& one) { one.retire(); });
    const auto is_over = [this] {
      return std::none_of(groups_.begin(), groups_.end(),
                          [](const auto& one) { return one.second.is_handing_over(); });
    };
    await(is_over, node_.network.now() + retire_time_max, [told = std::move(done)](bool) { told(); });
    wake_all();
  }

  void vacate(group_context::outcome done) override {
    const auto all = node_.members();
    const auto is_heir = [&all](const member& one) { return one.keeps_queues && one.number != all->self; };
    if (!is_vacant() && std::none_of(all->members.begin(), all->members.end(), is_heir))
      return node_.answer(std::move(done),
                          refused("no other member stores queues, so none can take this node's replicas"));
    leaves_until_ = node_.nodes.awake_time() + vacancy_time;
    await([this] { return is_vacant(); }, node_.network.now() + vacate_time_max,
          [told = std::move(done)](bool is_done) {
            if (is_done) return told({});
            told(
                overloaded("this node's replicas are still being created on other nodes: start those that "
                           "are down, and try again"));
          });
    wake_all();
  }

  bool hears(node_number other) const override {
    const auto all = node_.members();
    return (other == all->self || !all->is_standby(other)) && node_.nodes.hears(other);
  }

  cluster_pace pace() const override { return node_.nodes.pace(); }

  std::vector<group_position> positions() const override {
    std::vector<group_position> all;
    for (const auto& [id, one] : groups_) {
      const auto& raft = one.raft();
      auto& its =
          all.emplace_back(group_position{id, raft.commit_index(), lease_end(id) > node_.network.now()});
      if (!raft.lacks_store()) its.held = std::min(raft.commit_index(), raft.written_index());
      its.is_empty = raft.lacks_store() || raft.last_index() == 0;
    }
    return all;
  }

  log_position applied_position(group_id group) const override {
    return groups_.at(group).applied_position();
  }

  bool awaits_entry(group_id group, log_position entry) const override {
    const auto found = groups_.find(group);
    return found == groups_.end() || restarting_.contains(group) || found->second.awaits_entry(entry);
  }

  bool hears_majority(group_id group) const override {
    const auto found = groups_.find(group);
    // A group that this node does not know yet is about to be founded.
    return found == groups_.end() || has_majority(found->second.claim().replicas, [this](store_id store) {
             return node_.nodes.reaches(store);
           });
  }

  std::optional<node_number> leader_of(group_id group) const override {
    const std::lock_guard lock{figures_mutex_};
    for (const auto& one : figures_) {
      if (one.id == group) return one.leader;
    }
    return std::nullopt;
  }

  std::vector<group_figures> figures() const override {
    const std::lock_guard lock{figures_mutex_};
    return figures_;
  }

  void restart_all() override {
    for (const auto& [id, one] : groups_) restart_soon(id);
  }

private:
  // Returns null while the replica restarts, too.
  group_replica* find(group_id group) {
    const auto found = groups_.find(group);
    return found != groups_.end() && !restarting_.contains(group) ? &found->second : nullptr;
  }

  group_leader* leading(group_id group) const {
    const auto found = groups_.find(group);
    return found != groups_.end() && !restarting_.contains(group) ? found->second.leading() : nullptr;
  }

  bool is_vacant() const {
    return std::all_of(groups_.begin(), groups_.end(), [this](const auto& one) {
      const group_replica& its = one.second;
      return !defined_.contains(one.first) || (!votes_in(its.claim().replicas, node_.nodes.self()) &&
                                               (its.raft().lacks_store() || its.raft().last_index() == 0));
    });
  }

  void await(std::function<bool()> is_done, time deadline, std::function<void(bool)> told) {
    node_.network.after(2ms, [this, is_done, deadline, told] {
      if (is_done() || node_.network.now() >= deadline) return told(is_done());
      await(is_done, deadline, told);
    });
  }

  // --- exceptions ---

  // Returns false after an exception.
  template <class Work>
  bool guard(group_id group, const Work& work) {
    try {
      work();
      return true;
    } catch (...) {
      node_.network.contain_exception("Raft group " + std::to_string(group.value) + " restarts from its log");
      restart_soon(group);
      return false;
    }
  }

  // Guards code that all groups share, which may lose the writes of any.
  template <class Work>
  void guard_all(const Work& work) {
    try {
      work();
    } catch (...) {
      node_.network.contain_exception("all Raft groups restart from their logs");
      restart_all();
    }
  }

  // Returns false if the replica does not run, or has thrown.
  template <class Work>
  bool with_replica(group_id group, const Work& work) {
    auto* one = find(group);
    return one != nullptr && guard(group, [&] { work(*one); });
  }

  template <class Work>
  void with_each_replica(const Work& work) {
    for (const auto& [id, one] : groups_) with_replica(id, work);
  }

  // The replica's memory may be half changed, so nothing more of it is written or sent. To the other replicas, this looks
  // like a crash and a fast start. The caller may be inside the replica or a listener, so the rest is posted.
  void restart_soon(group_id group) {
    if (!restarting_.insert(group).second) return;
    node_.network.post([this, group] {
      node_.network.after(backoffs_[group].on_failure(node_.network.now()), [this, group] { reload(group); });
      if (const auto found = groups_.find(group); found != groups_.end()) found->second.step_down();
      node_.has_news = true;
      tell_others();
    });
  }

  // Writes end in order, so all that the replica has started is durable when the empty one ends.
  void reload(group_id group) {
    if (!node_.writes.empty()) start_write();
    node_.directory->reload(group);
    node_.writer({}, [this, group] {
      restarting_.erase(group);
      guard(group, [&] { restart(group, node_.directory->take_reloaded(group)); });
    });
  }

  // A leader restarts from its log, and stops then.
  void stop(group_id group) {
    with_replica(group, [&](group_replica& one) {
      if (!one.can_halt()) return restart_soon(group);
      one.halt();
      if (!defined_.contains(group)) one.on_ended();
      node_.has_news = true;
    });
  }

  void restart(group_id group, group_state state) {
    if (auto* one = find(group)) {
      one->restart(std::move(state));
      on_started(group, *one);
    } else if (const auto defined = defined_.find(group); defined != defined_.end()) {
      start(defined->second, std::move(state));
    }
  }

  // --- the start of a group ---

  void start_defined() {
    if (!is_serving_) return;
    node_.nodes.set_roster(node_.members());
    for (const auto& [id, group] : defined_) {
      const bool awaits_content =
          group.adopts && is_founded_by(group, node_.nodes.self()) && awaits_adoption(id);
      if (awaits_content || !begun_.insert(id).second) continue;
      auto state = node_.directory->take(id);
      if (node_.has_defect("wiped_voter") && state.marks.term != 0 && !group.adopts) {
        node_.store.erase(id, [this, wiped = group] { start(wiped, {}); });
      } else {
        guard(id, [&, &defined = group] { start(defined, std::move(state)); });
      }
    }
    // A cluster without groups may have members that do not know their frames.
    if (defined_.empty() || std::exchange(is_ticking_, true)) return;
    node_.nodes.excuse_silence();
    ticker_.start();
  }

  void start(const group_definition& group, group_state state) {
    if (state.marks.term == 0 && is_founded_by(group, node_.nodes.self())) {
      const auto first = founding_of(group);
      state = {first.marks, first.snapshot, first.entries};
      // Nothing waits for this write: a crash before it leads here again.
      node_.writer({.groups = {first}}, [] {});
    }
    const auto stored = node_.store.stored_index(group.id), base = state.snapshot ? state.snapshot->index : 0;
    if (!state.marks.lacks_store && (stored < base || stored > base + state.entries.size()))
      return fail(group.id,
                  "the store and the folder 'cluster' are from different points in time, or the end of the "
                  "log is damaged");
    on_started(group.id, groups_.try_emplace(group.id, node_, group, std::move(state)).first->second);
  }

  void on_started(group_id group, group_replica& made) {
    if (is_retired_) made.retire();
    if (!defined_.contains(group) || made.definition().is_halted) stop(group);
    // Successors start where their predecessor was, and adopted shards all start on one node.
    if (const auto& defined = made.definition(); defined.is_shard && (defined.is_filled || defined.adopts))
      spreading_.on_change();
    if (auto asked = early_asks_.extract(group)) made.on_note(std::move(asked.mapped()));
    // Its leader may have spoken already, and clients are served by it before it speaks again.
    for (const auto& [store, claims] : last_claims_) made.on_claims(store, claims);
    node_.has_news = true;
    wake(group);
  }

  void fail(group_id group, const std::string& why) {
    if (std::exchange(has_failed_, true)) return;
    const auto text = "group " + std::to_string(group.value) + ": " + why + ". " + start_empty_advice;
    directory_write mark;
    // The next leader would not notice what a replica has lost, so the store remembers it.
    if (groups_.contains(group)) mark.standing.emplace(node_.directory->as_opened()).is_outdated = true;
    node_.writer(std::move(mark), [this, text] { node_.on_fatal(text); });
  }

  // --- events ---

  void on_up(node_number other) {
    node_.nodes.on_up(other);
    if (is_serving_) node_.nodes.set_roster(node_.members());
    with_each_replica([](group_replica& one) { one.on_reached(); });
    node_.has_news = true;
    wake_all();
  }

  void on_down(node_number other) {
    lose(other);
    node_.nodes.on_down(other);
    with_each_replica([](const group_replica& one) {
      if (auto* leader = one.leading()) leader->on_session_ended();
    });
  }

  void lose(node_number other) {
    ticker_.hurry();
    const auto store = node_.nodes.store_of(other);
    last_claims_.erase(store);
    if (!is_ticking_ || !node_.nodes.hears(store)) return;
    node_.nodes.lose(other);
    with_each_replica([store](group_replica& one) { one.on_lost(store); });
    publish();
  }

  void on_frame(node_number from, const frame& what) {
    const auto store = node_.nodes.store_of(from);
    if (store == store_id{}) return;
    auto read = read_groups_frame(what, store);
    if (!read) return node_.network.drop(from, read.error().text);
    if (node_.nodes.on_frame(from, *read)) {
      ticker_.hurry();
      wake_all();
    }
    if (read->orders.asks_to_spread || !read->damaged.empty()) ticker_.hurry();
    if (read->orders.asks_to_spread) spreading_.on_asked();
    for (const auto group : read->orders.placed) spreading_.on_placed(group);
    for (auto& [id, note] : read->notes) {
      if (auto* one = find(id)) {
        const auto before = one->leader();
        guard(id, [one, &sent = note] { one->on_note(std::move(sent)); });
        if (one->leader() != before) publish();
        wake(id);
      } else if (note.what == raft_note::kind::ask_vote && early_asks_.size() < early_asks_max) {
        // The home of a new group may hear of it a moment before this node does.
        early_asks_[id] = std::move(note);
      }
    }
    for (const auto& check : read->checks)
      with_replica(check.group, [&](group_replica& one) { one.on_check(store, check); });
    if (!read->claims) return;
    with_each_replica([&](group_replica& one) {
      const auto before = one.leader();
      one.on_claims(store, *read->claims);
      if (one.leader() != before) publish();
    });
    last_claims_[store] = std::move(*read->claims);
  }

  void on_copy(node_number from, const frame& what) {
    ticker_.hurry();
    auto read = read_copy_frame(what);
    if (!read) return node_.network.drop(from, read.error().text);
    with_replica(read->group, [&](group_replica& one) {
      wake(read->group);
      one.on_copy(node_.nodes.store_of(from), std::move(*read));
    });
  }

  void follow_store_damage() {
    std::vector<group_id> damaged;
    for (const auto& [id, why] : node_.store.damaged_groups()) {
      if (!node_.nodes.is_damaged(node_.nodes.self(), id))
        node_.say(severity::error, id, "this node's replica is damaged: " + why);
      damaged.push_back(id);
    }
    // The mailboxes of a repaired leader may have stopped at the damage.
    for (const auto& one : groups_) {
      if (node_.nodes.is_damaged(node_.nodes.self(), one.first) &&
          std::count(damaged.begin(), damaged.end(), one.first) == 0)
        node_.network.post([this, id = one.first] { lead_anew(id); });
    }
    if (!damaged.empty()) ticker_.hurry();
    node_.nodes.set_damaged(std::move(damaged));
    for (const auto& check : node_.store.take_checks())
      with_replica(check.group, [&](group_replica& one) { one.on_own_check(check); });
  }

  bool is_steady() {
    return !node_.has_news && !node_.nodes.is_any_overdue() &&
           node_.nodes.condition_of(node_.nodes.self()) == node_condition{} &&
           std::all_of(groups_.begin(), groups_.end(),
                       [](const auto& one) { return one.second.is_steady(); });
  }

  void on_tick() {
    follow_store_damage();
    start_defined();
    for (const auto other : node_.nodes.newly_silent()) lose(other);
    const auto now = node_.nodes.awake_time();
    if (now < leaves_until_ && !is_vacant()) leaves_until_ = now + vacancy_time;
    std::size_t trailing = 0, busy_count = 0;
    for (const auto& [id, one] : groups_) {
      trailing += one.trailing_size();
      if (one.raft().leads() && one.raft().last_index() > one.raft().snapshot().index) ++busy_count;
    }
    node_.window = node_.settings.in_flight_size_max / std::max<std::size_t>(busy_count, 2);
    // A group has its share, and what the others do not use.
    const auto limit = node_.settings.trailing_size_max;
    with_each_replica([&](group_replica& one) {
      one.on_tick(std::max(limit / groups_.size(), limit - std::min(limit, trailing - one.trailing_size())));
      woken_.insert(one.definition().id);
    });
    spreading_.on_tick();
    const bool is_busy = std::exchange(write_count_, 0) * quiet_write_interval > ticker_.interval();
    if (is_busy || trailing > quiet_trailing_max || !is_steady()) ticker_.hurry();
    are_claims_due_ = true;
    run_round();
  }

  // --- a round ---

  void wake(group_id group) {
    woken_.insert(group);
    if (std::exchange(is_round_posted_, true)) return;
    node_.network.post([this] {
      is_round_posted_ = false;
      guard_all([this] { run_round(); });
    });
  }

  void wake_all() {
    for (const auto& [id, one] : groups_) wake(id);
  }

  void run_round() {
    const auto woken = std::exchange(woken_, {});
    for (const auto id : woken) {
      const auto* one = find(id);
      const auto fault = one != nullptr ? one->raft().failure() : consensus::fault::none;
      if (fault == consensus::fault::has_lost_entries)
        fail(id, "this node lacks entries that it once acknowledged");
      if (fault == consensus::fault::is_contradicted)
        fail(id, "the leader's log contradicts that of this node");
    }
    if (has_failed_) return;
    // The disk begins before this thread spends time on what is committed.
    for (const auto id : woken) with_replica(id, [](group_replica& one) { one.send(); });
    write();
    for (const auto id : woken) {
      // These are two steps, because a listener's call may fail within the first.
      with_replica(id, [](group_replica& one) { one.work(); });
      with_replica(id, [this](group_replica& one) {
        one.send();
        set_alarm(one.deadline());
      });
    }
    write();
    tell_others();
  }

  void write() {
    const auto now = node_.nodes.awake_time();
    const auto is_awaited = [](const group_write& one) {
      return !one.snapshot || one.replaces_log || one.marks.lacks_store;
    };
    const bool is_short = node_.directory->is_short(),
               is_idle = writing_since_.empty() && now - written_at_ >= upkeep_interval;
    if (node_.writes.empty()
            ? !(is_short && is_idle)
            : !is_short && !is_idle && std::none_of(node_.writes.begin(), node_.writes.end(), is_awaited))
      return;
    start_write();
  }

  void start_write() {
    const auto now = node_.nodes.awake_time();
    std::vector<group_id> writers;
    for (auto& one : node_.writes) {
      writers.push_back(one.group);
      if (node_.has_defect("forget_vote")) one.marks.vote = {};
    }
    written_at_ = now;
    ++write_count_;
    std::function<void()> done = [this, all = std::move(writers)] {
      write_time_ = std::max(node_.nodes.awake_time() - writing_since_.front(), write_time_ / 2);
      writing_since_.pop_front();
      for (const auto id : all) {
        with_replica(id, [](group_replica& one) { one.on_written(); });
        wake(id);
      }
      for (const auto id : std::exchange(node_.awaiting_causes, {})) wake(id);
    };
    if (node_.has_defect("count_before_write")) node_.network.post(std::exchange(done, [] {}));
    node_.writer({.groups = std::exchange(node_.writes, {})}, std::move(done));
    writing_since_.push_back(now);
  }

  void tell_others() {
    const auto now = node_.nodes.awake_time();
    const auto writing_for = writing_since_.empty() ? 0ms : now - writing_since_.front();
    node_.nodes.set_write_time(std::max(writing_for, write_time_));
    const auto lateness = std::max(writing_for - write_time_max, node_.store.stalled_for() - store_time_max);
    const bool is_stuck = (lateness > 0ms && lateness > 3 * pace().write_time) || node_.nodes.is_starved();
    const bool has_changed = node_.nodes.set_condition({!node_.store.has_room(), node_.store.is_full(),
                                                        node_.directory->is_short(), is_retired_ || is_stuck,
                                                        now < leaves_until_});
    const bool has_news = std::exchange(node_.has_news, false) || has_changed;
    if (has_news) ticker_.hurry();
    if (!std::exchange(are_claims_due_, false) && !has_news) return node_.nodes.flush();
    std::vector<leader_claim> claims;
    for (const auto& [id, one] : groups_) {
      if (leading(id) != nullptr) claims.emplace_back(one.claim()).mobility = spreading_.mobility_of(one);
    }
    node_.nodes.flush(std::move(claims));
    publish();
  }

  // The tick serves all later deadlines.
  void set_alarm(time at) {
    const auto now = node_.nodes.awake_time();
    if (at >= alarm_at_ || at >= now + ticker_.interval()) return;
    alarm_at_ = at;
    node_.network.after(std::max(at - now, time{0}), [this, at] {
      if (at != alarm_at_) return;
      alarm_at_ = time::max();
      wake_all();
    });
  }

  void publish() {
    std::vector<group_figures> all;
    for (const auto& [id, one] : groups_) {
      if (!defined_.contains(id)) continue;
      auto& its = all.emplace_back(one.figures());
      its.is_spreading = spreading_.is_due(id);
      if (restarting_.contains(id) && one.leader() == node_.nodes.self()) its.leader.reset();
    }
    const std::lock_guard lock{figures_mutex_};
    figures_.swap(all);
  }

  group_context node_;
  std::map<group_id, group_definition> defined_;
  std::map<group_id, group_replica> groups_;  // none is ever removed
  spreading spreading_{node_, groups_};
  group_ticker ticker_{node_, [this] { guard_all([this] { on_tick(); }); }};
  std::int64_t write_count_ = 0;  // since the last tick
  std::set<group_id> begun_, woken_, restarting_;
  std::map<group_id, restart_backoff> backoffs_;
  std::map<group_id, raft_note> early_asks_;
  std::map<store_id, std::vector<leader_claim>> last_claims_;  // of the nodes that are heard
  bool is_serving_ = false, is_ticking_ = false, is_retired_ = false, has_failed_ = false,
       is_round_posted_ = false, are_claims_due_ = false;
  // These go by the clock of `awake_time`.
  time alarm_at_ = time::max(), leaves_until_{0}, written_at_{0};
  std::deque<time> writing_since_;
  time write_time_{0};  // of the recent writes

  mutable std::mutex figures_mutex_;
  std::vector<group_figures> figures_;
};

}  // namespace

std::unique_ptr<journal_groups> make_journal_groups(group_parts with) {
  return std::make_unique<running_groups>(std::move(with));
}

}  // namespace posthorn::cluster
