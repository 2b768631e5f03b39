// This part of `consensus` serves groups whose value lies in a store.
#include "cluster/consensus/consensus.hpp"

#include <utility>

namespace posthorn::cluster {

std::size_t consensus::size_between(std::uint64_t after, std::uint64_t last) const noexcept {
  const auto sum = [this](std::uint64_t index) {
    return size_sums_[std::clamp(index, offset_, last_index()) - offset_];
  };
  return last > after ? sum(last) - sum(after) : 0;
}

bool consensus::can_follow(std::uint64_t index) const noexcept {
  return index == 0 ? offset_ == 0 : term_of(index) != 0;
}

void consensus::beat(time now) {
  if (!leads() || fault_ != fault::none) return;
  set_time(now);
  // The library would send everything again to a replica that is late by one heartbeat.
  std::vector<std::pair<store_id, std::uint64_t>> flowing;
  for (const auto& one : replicas()) {
    if (core_.is_flowing(one.store) && answers(one.store, now))
      flowing.emplace_back(one.store, core_.next_of(one.store));
  }
  deadline_ = now + settings_.heartbeat;
  absorb(core_.heartbeat(), true);
  for (const auto& [other, next] : flowing) {
    if (core_.is_probing(other)) core_.flow_from(other, next);
  }
}

// The library ends a probe only for an answer that brings news, and waits for the very snapshot that it has offered.
void consensus::resume_flow(store_id to) {
  const auto match = match_of(to);
  if (core_.is_flowing(to) || !can_follow(match)) return;
  if (!core_.is_probing(to) || core_.next_of(to) == match + 1) core_.flow_from(to, match + 1);
}

void consensus::feed(store_id to, std::size_t window, bool is_far) {
  if (!core_.is_flowing(to)) return;
  const auto match = match_of(to);
  auto sent = core_.next_of(to) - 1;
  if (!can_follow(sent)) return;
  const auto may_go_on = [&] {
    return sent < last_index() && (is_far || sent - match < settings_.in_flight_max) &&
           size_between(match, sent) < window;
  };
  while (may_go_on()) {
    raft_note note{.peer = to, .term = term(), .index = sent, .index_term = term_of(sent)};
    ++sent;
    while (may_go_on() && size_between(note.index, sent + 1) <= settings_.piece_size) ++sent;
    note.size = sent - note.index;
    fill_append(note);
    send(std::move(note));
  }
  core_.flow_from(to, sent + 1);
}

void consensus::trim(std::uint64_t index) {
  index = std::min(index, snapshot_->index);
  if (index <= first_index()) return;
  core_.compact(snapshot_->index, static_cast<unsigned>(snapshot_->index - index + 1));
  while (first_index() < index) forget_first();
}

std::uint16_t consensus::extension_at(std::uint64_t index) const {
  return index == snapshot_->index ? snapshot_->lease_extension
                                   : entries_.at(index - offset_ - 1)->lease_extension;
}

void consensus::submit_lease_extension(time extension, time now) {
  expects(can_submit() && std::in_range<std::uint16_t>(extension.count()),
          "a leader logs a lease that fits an entry");
  set_time(now);
  append_own({term()}, static_cast<std::uint16_t>(extension.count()));
}

void consensus::hand_over_to(store_id voter, time now) {
  expects(leads() && !core_.is_handing_over(), "a leader hands over to one voter at a time");
  set_time(now);
  absorb(core_.hand_over(voter));
}

// A replica with a longer log need not wait for its turn. Of two that ask at the same moment, only one goes on.
void consensus::on_rival(const raft_note& trial) {
  if (leader() != store_id{}) return;
  if (std::pair{term_of(last_index()), last_index()} > std::pair{trial.index_term, trial.index}) {
    if (election_count_ == 0) deadline_ = std::min(deadline_, now_);
  } else if (trial.peer < self_ && trial.term > term()) {
    has_yielded_ = true;
  }
}

void consensus::lose_store() {
  expects(!leads(), "a leader keeps its store");
  lacks_store_ = true;
  write({});
}

void consensus::gain_store(group_snapshot copied, store_id source, time now) {
  expects(copied.index >= snapshot_->index, "the log goes on where a copy ends");
  set_time(now);
  lacks_store_ = false;
  if (term_of(copied.index) == copied.term) {
    learn_commit(copied.index);
    return write({});
  }
  const bool has_leader = leader() != store_id{};
  install(has_leader ? leader() : source, std::move(copied));
  if (!has_leader) core_.forget_leader();
}

}  // namespace posthorn::cluster
