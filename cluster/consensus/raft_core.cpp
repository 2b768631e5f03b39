#include "cluster/consensus/raft_core.hpp"

#include <algorithm>
#include <new>
#include <string>

extern "C" {
#include <raft.h>
#include <src/convert.h>
#include <src/progress.h>
}

static_assert(RAFT_VERSION_NUMBER == 2201, "the guards reach into the state of exactly this version");

namespace posthorn::cluster {
namespace {

// From this version on, the library's messages tell a pre-vote from a vote.
constexpr unsigned char library_message_version = 2;

raft_configuration configuration_of(const replica_set& replicas) {
  raft_configuration made;
  raft_configuration_init(&made);
  for (const auto& one : replicas) {
    // The library wants addresses that differ, and uses them for nothing.
    const int failed = raft_configuration_add(&made, one.store.value, std::to_string(one.store.value).c_str(),
                                              one.votes ? RAFT_VOTER : RAFT_STANDBY);
    expects(failed == 0, "the replicas of a group differ");
  }
  return made;
}

// Guard 3: every entry is a command to the library, which hears of replicas by `set_replicas` only.
std::vector<raft_entry> terms_of(const std::vector<group_entry_ptr>& entries) {
  std::vector<raft_entry> terms;
  terms.reserve(entries.size());
  for (const auto& entry : entries) terms.push_back({entry->term, RAFT_COMMAND, {nullptr, 0}, nullptr});
  return terms;
}

raft_event event_of(raft_event_type type) {
  raft_event event{};
  event.type = type;
  return event;
}

raft_note note_of(const ::raft_message& message, std::uint64_t term) {
  raft_note note{.peer = {message.server_id}, .term = term};
  switch (message.type) {
    case RAFT_APPEND_ENTRIES:
      note.index = message.append_entries.prev_log_index;
      note.index_term = message.append_entries.prev_log_term;
      note.size = message.append_entries.n_entries;
      break;
    case RAFT_APPEND_ENTRIES_RESULT:
      note.what = raft_note::kind::appended;
      note.index = message.append_entries_result.last_log_index;
      note.rejected = message.append_entries_result.rejected;
      break;
    case RAFT_REQUEST_VOTE:
      note.what = raft_note::kind::ask_vote;
      note.term = message.request_vote.term;
      note.index = message.request_vote.last_log_index;
      note.index_term = message.request_vote.last_log_term;
      note.is_trial = message.request_vote.pre_vote;
      note.is_handed_over = message.request_vote.disrupt_leader;
      break;
    case RAFT_REQUEST_VOTE_RESULT:
      note.what = raft_note::kind::vote;
      // Guard 6: a candidate whose term is behind has to hear the newer one.
      note.term = std::max<std::uint64_t>(term, message.request_vote_result.term);
      note.is_trial = message.request_vote_result.pre_vote;
      note.is_granted = message.request_vote_result.vote_granted;
      break;
    case RAFT_INSTALL_SNAPSHOT:
      note.what = raft_note::kind::piece;
      note.index = message.install_snapshot.last_index;
      break;
    case RAFT_TIMEOUT_NOW:
      note.what = raft_note::kind::take_over;
      note.index = message.timeout_now.last_log_index;
      note.index_term = message.timeout_now.last_log_term;
      break;
  }
  return note;
}

}  // namespace

void raft_core::closer::operator()(::raft* state) const noexcept {
  raft_close(state, nullptr);
  delete state;
}

raft_core::raft_core(store_id self, const group_state& from, std::chrono::milliseconds election_timeout,
                     unsigned in_flight_max) {
  auto made = std::make_unique<::raft>();
  if (raft_init(made.get(), nullptr, nullptr, self.value, "") != 0) throw std::bad_alloc{};
  raft_.reset(made.release());
  // Guard 11: a tracer would format its lines in a static buffer.
  raft_->tracer = nullptr;
  raft_set_pre_vote(raft_.get(), true);
  raft_set_election_timeout(raft_.get(), static_cast<unsigned>(election_timeout.count()));
  raft_set_install_snapshot_timeout(raft_.get(), static_cast<unsigned>(election_timeout.count()));
  raft_set_max_inflight_entries(raft_.get(), in_flight_max);

  auto terms = terms_of(from.entries);
  raft_snapshot_metadata base{};
  raft_buffer first{};
  if (from.snapshot) {
    base.index = from.snapshot->index;
    base.term = from.snapshot->term;
  } else if (!terms.empty()) {
    // The library insists that a log begins with replicas. These let it do nothing until it has the real ones.
    auto idle = configuration_of({{self, false}});
    const int failed = raft_configuration_encode(&idle, &first);
    raft_configuration_close(&idle);
    if (failed != 0) throw std::bad_alloc{};
    terms.front().type = RAFT_CHANGE;
    terms.front().buf = first;
  }
  auto event = event_of(RAFT_START);
  event.start = {from.marks.term, from.marks.vote.value, from.snapshot ? &base : nullptr,
                 base.index + 1,  terms.data(),          static_cast<unsigned>(terms.size())};
  const auto started = step(event);
  raft_free(first.base);
  expects(!started.has_failed, "the library takes a stored log");
  raft_->commit_index = std::max<raft_index>(raft_->commit_index, from.marks.commit);
}

raft_core::outcome raft_core::step(::raft_event& event) {
  const auto commit_before = raft_->commit_index;
  const auto term_before = raft_->current_term;
  const bool has_followed = raft_->state == RAFT_FOLLOWER;
  event.time = static_cast<raft_time>(now_.count());
  raft_update update{};
  if (raft_step(raft_.get(), &event, &update) != 0) return {.has_failed = true};
  // Guard 2: the commit index never falls.
  raft_->commit_index = std::max(raft_->commit_index, commit_before);
  if (has_followed && leads()) {
    // Guard 4: an only voter leads without an election, and needs a new term all the same.
    ++raft_->current_term;
    raft_->voted_for = raft_->id;
  }
  if (!is_candidate() || raft_->current_term != term_before) votes_.clear();
  if (is_candidate() && !raft_->candidate_state.in_pre_vote) votes_.insert(raft_->id);
  outcome made;
  if ((update.flags & (RAFT_UPDATE_ENTRIES)) != 0) {
    made.first_new = update.entries.index;
    if (update.entries.batch == &raft_->barrier) raft_free(raft_->barrier.buf.base);
  }
  for (unsigned i = 0; i < update.messages.n; ++i) {
    const auto& message = update.messages.batch[i];
    if (message.server_id != 0) made.notes.push_back(note_of(message, raft_->current_term));
  }
  return made;
}

void raft_core::set_election_timeout(std::chrono::milliseconds timeout) noexcept {
  raft_->election_timeout = static_cast<unsigned>(timeout.count());
}

void raft_core::set_replicas(const replica_set& replicas) {
  expects(!is_candidate(), "the voters do not change while votes are counted");
  auto next = configuration_of(replicas);
  const bool has_failed = leads() && progressRebuildArray(raft_.get(), &next) != 0;
  if (!has_failed) std::swap(raft_->configuration, next);
  raft_configuration_close(&next);
  if (has_failed) throw std::bad_alloc{};
}

void raft_core::forget_leader() noexcept {
  if (raft_->state == RAFT_FOLLOWER) raft_->follower_state.current_leader.id = 0;
}

raft_core::outcome raft_core::deliver(store_id from, ::raft_message& message) {
  message.server_id = from.value;
  message.server_address = "";
  auto event = event_of(RAFT_RECEIVE);
  event.receive.message = &message;
  return step(event);
}

raft_core::outcome raft_core::receive(const raft_note& note) {
  switch (note.what) {
    case raft_note::kind::append: return on_append(note);
    case raft_note::kind::appended: return on_appended(note);
    case raft_note::kind::ask_vote: return on_ask_vote(note);
    case raft_note::kind::vote: return on_vote(note);
    case raft_note::kind::take_over: {
      ::raft_message message{};
      message.type = RAFT_TIMEOUT_NOW;
      message.timeout_now = {0, note.term, note.index, note.index_term};
      return deliver(note.peer, message);
    }
    default: return {};
  }
}

raft_core::outcome raft_core::on_append(const raft_note& note) {
  // Guard 7: the library's own answer to a former leader has an index that was never set.
  if (note.term < raft_->current_term)
    return {.notes = {{.what = raft_note::kind::appended, .peer = note.peer, .term = raft_->current_term}}};
  if (note.term == raft_->current_term && leads()) return {.has_failed = true};
  auto terms = terms_of(note.entries);
  // The library frees the batch unless it takes one of the entries.
  if (!terms.empty()) terms.front().batch = raft_malloc(1);
  ::raft_message message{};
  message.type = RAFT_APPEND_ENTRIES;
  message.append_entries = {0,
                            note.term,
                            note.index,
                            note.index_term,
                            note.commit,
                            terms.data(),
                            static_cast<unsigned>(terms.size())};
  auto made = deliver(note.peer, message);
  if (made.first_new != 0) raft_free(terms.front().batch);
  return made;
}

raft_core::outcome raft_core::on_appended(const raft_note& note) {
  if (!leads()) return {};
  ::raft_message message{};
  message.type = RAFT_APPEND_ENTRIES_RESULT;
  message.append_entries_result = {library_message_version, note.term, note.rejected, note.index, 0, 0};
  if (note.term == raft_->current_term && note.rejected != 0) {
    if (const auto place = progress_of(note.peer);
        place && note.may_have_lost_entries && note.rejected <= match_of(note.peer)) {
      // The leader forgets what this follower has acknowledged, and searches for the end of its log again.
      raft_->leader_state.progress[*place].match_index = 0;
      progressToProbe(raft_.get(), *place);
      progressSetNextIndex(raft_.get(), *place, note.rejected + 1);
    }
    // Guard 9: a late refusal takes back nothing that was acknowledged since.
    const auto match = match_of(note.peer);
    if (note.rejected <= match) return {};
    message.append_entries_result.last_log_index = std::max(note.index, match);
  }
  // The library may have told its successor too early, and would not tell it again.
  raft_->leader_state.transferring = false;
  auto made = deliver(note.peer, message);
  // Guard 10: a replica that has everything gets the next entry at once, even if it was once late.
  if (is_probing(note.peer) && match_of(note.peer) == raft_last_index(raft_.get()))
    progressToPipeline(raft_.get(), *progress_of(note.peer));
  return made;
}

raft_core::outcome raft_core::on_ask_vote(const raft_note& note) {
  ::raft_message message{};
  message.type = RAFT_REQUEST_VOTE;
  message.request_vote = {library_message_version, note.term,           note.peer.value, note.index,
                          note.index_term,         note.is_handed_over, note.is_trial};
  // Guard 5: whoever is asked votes, since it may lack the very entry that made it a voter.
  const bool pretends = raft_role(raft_.get()) != RAFT_VOTER;
  auto other = configuration_of({{{raft_->id}, true}});
  const auto term_before = raft_->current_term;
  if (pretends) std::swap(raft_->configuration, other);
  auto made = deliver(note.peer, message);
  if (pretends) std::swap(raft_->configuration, other);
  raft_configuration_close(&other);
  if (raft_->current_term != term_before) forget_leader();
  return made;
}

// Guard 12: a vote also counts after the candidate has begun its next pre-vote, so an election ends with any disk.
void raft_core::resume_candidacy() noexcept {
  auto& state = raft_->candidate_state;
  state.in_pre_vote = false;
  for (unsigned i = 0, voter = 0; i < raft_->configuration.n; ++i) {
    const auto& server = raft_->configuration.servers[i];
    if (server.role == RAFT_VOTER) state.votes[voter++].grant = votes_.contains(server.id);
  }
}

raft_core::outcome raft_core::on_vote(const raft_note& note) {
  if (is_candidate() && !votes_.empty() && !note.is_trial && note.is_granted &&
      note.term == raft_->current_term) {
    resume_candidacy();
    votes_.insert(note.peer.value);
  }
  // The library reads the state of a candidate before it looks whether it is one.
  if (!is_candidate() || note.is_trial != raft_->candidate_state.in_pre_vote) return {};
  if (note.is_granted && note.term != raft_->current_term + (note.is_trial ? 1 : 0)) return {};
  ::raft_message message{};
  message.type = RAFT_REQUEST_VOTE_RESULT;
  message.request_vote_result = {library_message_version, note.term, note.is_granted, note.is_trial, 0, 0};
  return deliver(note.peer, message);
}

raft_core::outcome raft_core::stand() {
  expects(!leads(), "a leader does not stand for election");
  forget_leader();
  if (is_candidate()) {
    // Guard 6: each attempt begins with a pre-vote, so the term of a node that is cut off does not grow.
    raft_->candidate_state.in_pre_vote = true;
    raft_->candidate_state.disrupt_leader = false;
    raft_->candidate_state.randomized_election_timeout = 0;
  } else {
    raft_->follower_state.randomized_election_timeout = 0;
  }
  auto event = event_of(RAFT_TIMEOUT);
  return step(event);
}

raft_core::outcome raft_core::heartbeat() {
  // Guard 10: all replicas are asked each time, because the library takes one for lost that has not answered by the next.
  const auto interval = std::exchange(raft_->heartbeat_timeout, 0U);
  auto event = event_of(RAFT_TIMEOUT);
  auto made = step(event);
  raft_->heartbeat_timeout = interval;
  return made;
}

raft_core::outcome raft_core::append_one() {
  // The library asserts that there is a batch, and never touches it.
  raft_entry entry{raft_->current_term, RAFT_COMMAND, {nullptr, 0}, this};
  auto event = event_of(RAFT_SUBMIT);
  event.submit = {&entry, 1};
  return step(event);
}

raft_core::outcome raft_core::on_stored(std::uint64_t index) {
  if (index <= raft_->last_stored) return {};
  auto event = event_of(RAFT_PERSISTED_ENTRIES);
  event.persisted_entries.index = index;
  return step(event);
}

raft_core::outcome raft_core::install(store_id leader, std::uint64_t index, std::uint64_t index_term) {
  ::raft_message message{};
  message.type = RAFT_INSTALL_SNAPSHOT;
  message.install_snapshot = {0, raft_->current_term, index, index_term, {}, 0, {}};
  if (deliver(leader, message).has_failed || !raft_->snapshot.installing) return {.has_failed = true};
  auto event = event_of(RAFT_PERSISTED_SNAPSHOT);
  event.persisted_snapshot = {{index, index_term, {}, 0}, 0, true};
  return step(event);
}

raft_core::outcome raft_core::hand_over(store_id to) {
  auto event = event_of(RAFT_TRANSFER);
  event.transfer.server_id = to.value;
  return step(event);
}

void raft_core::cancel_hand_over() noexcept {
  if (!leads()) return;
  raft_->leader_state.transferee = 0;
  raft_->leader_state.transferring = false;
}

void raft_core::resign() {
  expects(leads(), "only a leader resigns");
  raft_update ignored{};
  auto* const before = std::exchange(raft_->update, &ignored);
  convertToFollower(raft_.get());
  raft_->update = before;
}

void raft_core::learn_commit(std::uint64_t index) noexcept {
  raft_->commit_index = std::max<raft_index>(raft_->commit_index, index);
}

void raft_core::flow_from(store_id other, std::uint64_t next) noexcept {
  const auto place = progress_of(other);
  if (!place) return;
  progressToPipeline(raft_.get(), *place);
  progressSetNextIndex(raft_.get(), *place, next);
}

void raft_core::compact(std::uint64_t index, unsigned trailing) {
  // The library asserts that the index is another one, and then overwrites this.
  if (raft_->trail.snapshot.index == index) ++raft_->trail.snapshot.index;
  auto event = event_of(RAFT_SNAPSHOT);
  event.snapshot = {{index, 0, {}, 0}, trailing};
  expects(!step(event).has_failed, "the library takes a snapshot");
}

group_marks raft_core::marks() const noexcept {
  return {raft_->current_term, {raft_->voted_for}, raft_->commit_index};
}

store_id raft_core::leader() const noexcept {
  if (is_candidate()) return {};
  return {leads() ? raft_->id : raft_->follower_state.current_leader.id};
}

bool raft_core::leads() const noexcept { return raft_->state == RAFT_LEADER; }
bool raft_core::is_candidate() const noexcept { return raft_->state == RAFT_CANDIDATE; }
bool raft_core::is_handing_over() const noexcept { return raft_transferee(raft_.get()) != 0; }
std::uint64_t raft_core::stored_index() const noexcept { return raft_->last_stored; }

std::optional<unsigned> raft_core::progress_of(store_id other) const noexcept {
  for (unsigned i = 0; leads() && i < raft_->configuration.n; ++i) {
    if (raft_->configuration.servers[i].id == other.value) return i;
  }
  return std::nullopt;
}

std::uint64_t raft_core::match_of(store_id other) const noexcept {
  const auto place = progress_of(other);
  return place ? progressMatchIndex(raft_.get(), *place) : 0;
}

std::uint64_t raft_core::next_of(store_id other) const noexcept {
  const auto place = progress_of(other);
  return place ? progressNextIndex(raft_.get(), *place) : 0;
}

bool raft_core::is_flowing(store_id other) const noexcept {
  const auto place = progress_of(other);
  return place && progressState(raft_.get(), *place) == PROGRESS__PIPELINE;
}

bool raft_core::is_probing(store_id other) const noexcept {
  const auto place = progress_of(other);
  return place && progressState(raft_.get(), *place) == PROGRESS__PROBE;
}

}  // namespace posthorn::cluster
