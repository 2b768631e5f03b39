#include "cluster/consensus/consensus.hpp"

#include "base/backoff.hpp"
#include "base/random.hpp"

#include <algorithm>
#include <tuple>
#include <utility>

namespace posthorn::cluster {
namespace {

// More notes than these do not wait for one write; they count as lost.
constexpr std::size_t held_notes_max = 64;
// Voters that stand early do so one after the other, so that they do not split the votes.
constexpr std::chrono::milliseconds standing_distance{20};
// A longer measurement comes from a pause, and says little about the next round.
constexpr std::chrono::milliseconds counted_round_trip_max{2000}, counted_write_time_max{5000};

std::ptrdiff_t voters_only_in(const replica_set& these, const replica_set& others) {
  return std::count_if(these.begin(), these.end(),
                       [&others](const replica& one) { return one.votes && !votes_in(others, one.store); });
}

}  // namespace

consensus::consensus(group_id group, store_id self, group_state from, time now, std::uint64_t seed,
                     consensus_settings settings)
    : group_(group),
      self_(self),
      settings_(settings),
      core_(self, from, settings.election_timeout, settings.has_store ? 0 : settings.in_flight_max),
      snapshot_(from.snapshot ? from.snapshot : std::make_shared<const group_snapshot>()),
      offset_(snapshot_->index),
      marks_written_(from.marks),
      random_(seed),
      now_(now),
      lacks_store_(from.marks.lacks_store),
      doubted_term_(from.marks.doubted_term) {
  replicas_[offset_] = snapshot_->replicas;
  for (auto& one : from.entries) {
    if (!one->replicas.empty()) replicas_[last_index() + 1] = one->replicas;
    keep(std::move(one));
  }
  expects(commit_index() <= last_index(), "a log has what it calls committed");
  core_.set_replicas(replicas());
  wait_at_least(election_pause());
  stand_soon();
}

// --- time ---

void consensus::set_time(time now) {
  now_ = now;
  core_.set_time(now);
}

void consensus::wait_at_least(time least) {
  const auto spread = static_cast<std::uint64_t>(least.count()) / 2 + 1;
  deadline_ = now_ + least + time{static_cast<time::rep>(next_random(random_) % spread)};
}

void consensus::set_pace(time round_trip, time others_write_time) noexcept {
  round_trip_ = std::min(round_trip, counted_round_trip_max);
  core_.set_election_timeout(settings_.election_timeout + round_trip_ + 2 * others_write_time);
}

// The pause grows with each failed election, so that rivals get further apart.
consensus::time consensus::election_pause() const noexcept {
  return backoff_delay(settings_.heartbeat + round_trip_, election_count_,
                       32 * settings_.heartbeat + round_trip_);
}

void consensus::stand_soon(store_id lost) {
  if (leader() != store_id{} || election_count_ > 0) return;
  auto at = now_;
  for (const auto& one : replicas()) {
    if (one.store == self_) break;
    if (one.votes && one.store != lost) at += standing_distance;
  }
  deadline_ = std::min(deadline_, at);
}

void consensus::on_reached(time now) {
  set_time(now);
  stand_soon();
}

void consensus::on_lost(store_id other, time now) {
  set_time(now);
  followers_.erase(other);
  if (other != (leader() != store_id{} ? leader() : core_.marks().vote)) return;
  core_.forget_leader();
  election_count_ = 0;
  stand_soon(other);
}

void consensus::on_time(time now) {
  if (now < deadline_ || fault_ != fault::none) return;
  set_time(now);
  if (leads()) {
    deadline_ = now + settings_.heartbeat;
    absorb(core_.heartbeat());
    if (is_disk_behind()) hand_over(now);
    return;
  }
  wait_at_least(election_pause());
  core_.forget_leader();
  if (!may_stand()) return;
  if (holding_count_ > 0 || written_index() < last_index()) {
    deadline_ = now + standing_distance / 2;
    return;
  }
  has_yielded_ = false;
  absorb(core_.stand());
  if (leads()) begin_term();
}

void consensus::beat_early(time now) {
  if (!leads() || fault_ != fault::none) return;
  deadline_ = now;
  on_time(now);
  if (leads()) deadline_ = now + settings_.election_timeout;
}

// --- effects ---

void consensus::absorb(raft_core::outcome made, bool is_heartbeat) {
  if (made.has_failed) fault_ = fault::is_contradicted;
  const auto marks = core_.marks();
  if (marks.term != marks_written_.term || marks.vote != marks_written_.vote) write({});
  for (auto& note : made.notes) {
    if (note.what == raft_note::kind::piece) {
      send_piece(note.peer, 0, 0);
      continue;
    }
    if (note.what == raft_note::kind::append) {
      if (settings_.has_store && !is_heartbeat && core_.is_flowing(note.peer)) continue;
      fill_append(note);
    }
    send(std::move(note));
  }
}

void consensus::fill_append(raft_note& note) {
  // A probe is repeated until it is answered, so it stays small.
  const bool is_probe = core_.is_probing(note.peer);
  const auto count = std::exchange(note.size, 0);
  std::size_t size = 0;
  for (std::uint64_t i = 1; i <= count && !(is_probe && size >= settings_.piece_size); ++i) {
    note.entries.push_back(entries_.at(note.index + i - offset_ - 1));
    size += note.entries.back()->data.size();
  }
  note.commit = commit_index();
  note.acknowledged = core_.match_of(note.peer);
  if (is_probe && note.index > note.acknowledged) return;
  auto& told = followers_[note.peer].commit_told;
  told = std::max(told, std::min(note.commit, note.index + note.entries.size()));
}

void consensus::keep(group_entry_ptr entry) {
  size_sums_.push_back(size_sums_.back() + sizeof(group_entry) + entry->data.size());
  entries_.push_back(std::move(entry));
}

void consensus::forget_first() {
  entries_.pop_front();
  size_sums_.pop_front();
  ++offset_;
}

void consensus::store(std::uint64_t first, std::vector<group_entry_ptr> entries) {
  expects(first > snapshot_->index, "no entry of a snapshot is replaced");
  expects(first <= last_index() + 1, "a log has no gap");
  if (first <= last_index()) {
    entries_.resize(first - offset_ - 1);
    size_sums_.resize(entries_.size() + 1);
    for (auto& one : pending_) one.last_index = std::min(one.last_index, first - 1);
  }
  bool have_replicas_changed = replicas_.rbegin()->first >= first;
  replicas_.erase(replicas_.lower_bound(first), replicas_.end());
  for (const auto& one : entries) {
    keep(one);
    if (one->replicas.empty()) continue;
    replicas_[last_index()] = one->replicas;
    have_replicas_changed = true;
  }
  if (have_replicas_changed) core_.set_replicas(replicas());
  write({.first = first, .entries = std::move(entries)});
}

void consensus::write(group_write change) {
  change.group = group_;
  change.marks = core_.marks();
  change.marks.lacks_store = lacks_store_;
  change.marks.doubted_term = doubted_term_;
  const bool holds = change.replaces_log || change.marks.term != marks_written_.term ||
                     change.marks.vote != marks_written_.vote;
  marks_written_ = change.marks;
  pending_.push_back({last_index(), holds, now_});
  if (holds) ++holding_count_;
  effects_.writes.push_back(std::move(change));
}

void consensus::send(raft_note note) {
  if (note.what == raft_note::kind::vote) std::tie(note.index_term, note.index) = own_end();
  note.may_have_lost_entries = note.rejected != 0 && is_in_doubt();
  if (holding_count_ == 0) return effects_.notes.push_back(std::move(note));
  const auto last =
      std::find_if(pending_.rbegin(), pending_.rend(), [](const auto& one) { return one.holds_notes; });
  if (last->held.size() < held_notes_max) last->held.push_back(std::move(note));
}

void consensus::on_written(time now) {
  expects(!pending_.empty(), "each write is answered once");
  set_time(now);
  auto done = std::move(pending_.front());
  pending_.pop_front();
  write_time_ = std::min(now - done.begun_at, counted_write_time_max);
  if (done.holds_notes) {
    --holding_count_;
    // The others hear of the election only now. Each may have to finish a write before it can write its vote.
    if (core_.is_candidate()) {
      wait_at_least(election_pause() + 2 * write_time_);
    } else if (election_count_ > 0) {
      deadline_ = std::max(deadline_, now + settings_.election_timeout + round_trip_);
    }
  }
  for (auto& note : done.held) effects_.notes.push_back(std::move(note));
  absorb(core_.on_stored(done.last_index));
}

void consensus::keep_commit() {
  if (pending_.empty() && commit_index() > marks_written_.commit) write({});
}

void consensus::tell_commit() {
  for (const auto& one : replicas()) {
    if (one.store == self_) continue;
    const auto match = core_.match_of(one.store);
    if (std::min(match, commit_index()) <= followers_[one.store].commit_told || term_of(match) == 0) continue;
    raft_note note{.peer = one.store, .term = term(), .index = match, .index_term = term_of(match)};
    fill_append(note);
    send(std::move(note));
  }
}

consensus::effects consensus::take_effects() {
  if (leads() && !settings_.has_store) tell_commit();
  if (fault_ != fault::none) effects_.notes.clear();
  return std::exchange(effects_, {});
}

// --- notes ---

void consensus::on_note(raft_note note, time now) {
  if (fault_ != fault::none) return;
  set_time(now);
  switch (note.what) {
    case raft_note::kind::append: return on_append(std::move(note));
    case raft_note::kind::piece: return on_piece(std::move(note));
    case raft_note::kind::fetch:
      if (leads() && note.term == term() && note.index == snapshot_->index &&
          note.offset < snapshot_->data.size())
        send_piece(note.peer, note.offset, settings_.piece_size);
      return;
    case raft_note::kind::appended:
      if (leads() && note.term == term()) followers_[note.peer].heard_at = now;
      absorb(core_.receive(note));
      if (settings_.has_store && leads() && note.term == term() && note.rejected == 0) resume_flow(note.peer);
      return;
    default: return on_election_note(note);
  }
}

void consensus::on_election_note(const raft_note& note) {
  if (now_ - leader_heard_at_ >= settings_.election_timeout) core_.forget_leader();
  if (is_in_doubt() && !passes_doubt(note)) return;
  if (note.what != raft_note::kind::ask_vote) {
    if (!may_stand() || (has_yielded_ && note.is_trial && note.is_granted)) return;
  } else if (note.is_trial && holding_count_ > 0) {
    return;  // The answer would wait for the disk, and then disrupt the winner of the election that is under way.
  } else if (settings_.has_store && note.is_trial) {
    on_rival(note);
  }
  const bool has_led = leads();
  const auto before = core_.marks();
  auto made = core_.receive(note);
  if (made.first_new != 0) {
    const group_entry first{.term = term(), .lease_extension = extension_at(last_index())};
    store(made.first_new, {std::make_shared<const group_entry>(first)});
  }
  absorb(std::move(made));
  const auto after = core_.marks();
  if (leads()) {
    if (!has_led) begin_term();
  } else if (after.vote != store_id{} && (after.term != before.term || after.vote != before.vote)) {
    ++election_count_;
    wait_at_least(after.vote == self_ ? election_pause()
                                      : std::max(election_pause(), settings_.election_timeout));
  }
}

void consensus::on_append(raft_note note) {
  if (note.term >= term()) {
    if (note.acknowledged > last_index() && !is_in_doubt()) {
      fault_ = fault::has_lost_entries;
      return;
    }
    leader_heard_at_ = now_;
    election_count_ = 0;
    wait_at_least(settings_.election_timeout);
  }
  if (note.index < snapshot_->index) {
    // Guard 8: the library would take entries that the snapshot covers for new ones.
    const auto covered = std::min<std::uint64_t>(snapshot_->index - note.index, note.entries.size());
    note.entries.erase(note.entries.begin(), note.entries.begin() + static_cast<std::ptrdiff_t>(covered));
    note.index = snapshot_->index;
    note.index_term = snapshot_->term;
  }
  if (is_disk_behind() || lacks_store_) note.entries.clear();
  auto made = core_.receive(note);
  if (made.first_new != 0) {
    const auto known = static_cast<std::ptrdiff_t>(made.first_new - note.index - 1);
    store(made.first_new, {note.entries.begin() + known, note.entries.end()});
    download_.reset();
  }
  absorb(std::move(made));
  if (is_in_doubt()) check_caught_up(note);
}

// --- snapshots ---

void consensus::send_piece(store_id to, std::uint64_t offset, std::size_t size) {
  send({.what = raft_note::kind::piece,
        .peer = to,
        .term = term(),
        .index = snapshot_->index,
        .index_term = snapshot_->term,
        .offset = offset,
        .size = snapshot_->data.size(),
        .replicas = snapshot_->replicas,
        .data = snapshot_->data.substr(offset, size),
        .first_index = first_index()});
}

// The follower fetches one piece after the other, so that heartbeats pass between them. The leader repeats its offer meanwhile.
void consensus::on_piece(raft_note note) {
  // The leader offers its latest snapshot until it hears of a finished copy. Its log may have all that this replica lacks.
  if (settings_.has_store && !lacks_store_ && note.first_index <= commit_index() &&
      commit_index() < note.index) {
    note.index = commit_index();
    note.index_term = term_of(note.index);
  }
  const bool is_known = note.index <= commit_index() || term_of(note.index) == note.index_term;
  // Each piece counts as a heartbeat.
  on_append({.peer = note.peer,
             .term = note.term,
             .index = is_known ? note.index : 0,
             .index_term = is_known ? note.index_term : 0});
  if (is_known || note.term != term() || holding_count_ > 0 || fault_ != fault::none) return;
  if (settings_.has_store) {
    effects_.needs_copy = true;
    return;
  }
  if (!download_ || download_->leader_term != note.term || download_->so_far.index < note.index)
    download_ = download{note.term, {note.index, note.index_term, std::move(note.replicas)}};
  if (download_->so_far.index != note.index) return;
  auto& data = download_->so_far.data;
  const bool is_next = note.offset == data.size() && !note.data.empty();
  if (is_next) data += note.data;
  if (data.size() >= note.size) return install(note.peer, std::move(download_->so_far));
  if (!is_next && now_ < download_->ask_again_at) return;
  download_->ask_again_at = now_ + 2 * settings_.heartbeat;
  send({.what = raft_note::kind::fetch,
        .peer = note.peer,
        .term = term(),
        .index = note.index,
        .offset = data.size()});
}

void consensus::install(store_id leader, group_snapshot whole) {
  snapshot_ = std::make_shared<const group_snapshot>(std::move(whole));
  download_.reset();
  auto made = core_.install(leader, snapshot_->index, snapshot_->term);
  entries_.clear();
  size_sums_ = {0};
  offset_ = snapshot_->index;
  replicas_ = {{offset_, snapshot_->replicas}};
  core_.set_replicas(replicas());
  for (auto& one : pending_) one.last_index = 0;
  write({.snapshot = snapshot_, .replaces_log = true});
  absorb(std::move(made));
}

bool consensus::can_compact(std::uint64_t index) const noexcept {
  return index > snapshot_->index && index <= commit_index() && index <= core_.stored_index();
}

void consensus::compact(std::uint64_t index, std::string data) {
  expects(can_compact(index), "a snapshot has only what is committed and stored");
  replicas_.erase(replicas_.begin(), std::prev(replicas_.upper_bound(index)));
  snapshot_ = std::make_shared<const group_snapshot>(
      group_snapshot{index, term_of(index), replicas_.begin()->second, std::move(data), extension_at(index)});
  const auto trailing = settings_.has_store ? static_cast<unsigned>(index - offset_) : settings_.trailing_max;
  core_.compact(index, trailing);
  while (offset_ + trailing < index) forget_first();
  write({.snapshot = snapshot_});
}

// --- leading ---

void consensus::begin_term() {
  followers_.clear();
  download_.reset();
  election_count_ = 0;
  deadline_ = now_ + settings_.heartbeat;
  if (term_of(last_index()) != term()) append_own({term()});
  if (is_in_doubt()) end_doubt();
}

void consensus::append_own(group_entry entry, std::optional<std::uint16_t> lease_extension) {
  entry.lease_extension = lease_extension.value_or(extension_at(last_index()));
  store(last_index() + 1, {std::make_shared<const group_entry>(std::move(entry))});
  absorb(core_.append_one());
}

bool consensus::can_submit() const noexcept {
  return leads() && !core_.is_handing_over() && !is_disk_behind() && fault_ == fault::none;
}

void consensus::submit(std::string data, time now) { submit_entry({.data = std::move(data)}, now); }

void consensus::submit_entry(group_entry entry, time now) {
  expects(can_submit(), "only a leader with room takes entries");
  set_time(now);
  entry.term = term();
  append_own(std::move(entry));
}

bool consensus::can_change_replicas() const noexcept {
  // Guard 1: a change of an earlier leader may still win until an entry of this term is committed.
  if (settings_.changes_replicas_in_own_term && term_of(commit_index()) != term()) return false;
  return can_submit() && are_replicas_committed();
}

void consensus::change_replicas(replica_set next, std::string data, time now) {
  expects(can_change_replicas(), "replicas change one step at a time");
  expects(votes_in(next, self_), "a leader stays a voter");
  expects(voters_only_in(next, replicas()) + voters_only_in(replicas(), next) <= 1,
          "at most one voter comes or goes");
  set_time(now);
  append_own({term(), std::move(data), std::move(next)});
}

void consensus::hand_over(time now) {
  if (!leads() || core_.is_handing_over()) return;
  set_time(now);
  store_id best{};
  for (const auto& one : replicas()) {
    if (!one.votes || one.store == self_ || !answers(one.store, now)) continue;
    if (std::pair{core_.match_of(one.store), heard_at(one.store)} >
        std::pair{core_.match_of(best), heard_at(best)})
      best = one.store;
  }
  if (best != store_id{}) absorb(core_.hand_over(best));
}

// --- questions ---

group_entry_ptr consensus::entry(std::uint64_t index) const {
  return index > offset_ && index <= last_index() ? entries_[index - offset_ - 1] : nullptr;
}

std::uint64_t consensus::term_of(std::uint64_t index) const noexcept {
  if (index == snapshot_->index) return snapshot_->term;
  return index > offset_ && index <= last_index() ? entries_[index - offset_ - 1]->term : 0;
}

bool consensus::is_disk_behind() const noexcept {
  return last_index() >= core_.stored_index() + settings_.unwritten_max;
}

std::optional<consensus::time> consensus::heard_at(store_id other) const {
  const auto found = followers_.find(other);
  return found == followers_.end() ? std::nullopt : found->second.heard_at;
}

bool consensus::answers(store_id other, time now) const {
  const auto at = heard_at(other);
  return other == self_ || (at && now - *at < settings_.election_timeout / 2);
}

bool consensus::has_caught_up(store_id other, time now) const {
  const auto match = core_.match_of(other);
  return answers(other, now) && match >= replicas_.rbegin()->first &&
         match + settings_.in_flight_max >= commit_index();
}

}  // namespace posthorn::cluster
