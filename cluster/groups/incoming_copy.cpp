#include "cluster/groups/incoming_copy.hpp"

#include "base/random.hpp"

namespace posthorn::cluster {

void incoming_copy::enter(phase next) {
  phase_ = next;
  node_.wake(group_);
}

void incoming_copy::work(bool is_wanted) {
  if (node_.may_take_copy && !node_.may_take_copy(group_)) return;
  const auto leader = raft_.leader();
  const bool is_time = node_.nodes.awake_time() >= ask_at_;
  if (phase_ == phase::asking && (is_time || leader != source_ || raft_.term() != term_)) ask_again({});
  if (phase_ == phase::ready && so_far_.received != 0 &&
      (!is_wanted || (leader != source_ && leader != store_id{})))
    phase_ = phase::stale;
  if (phase_ == phase::stale && raft_.is_all_written()) {
    so_far_ = {};
    slice_ = {};
    node_.store.erase(group_, [this] { enter(phase::ready); });
    phase_ = phase::storing;
    return;
  }
  if (phase_ != phase::ready || !is_wanted || !node_.nodes.hears(leader)) return;
  if (node_.nodes.awake_time() < ask_at_ || !node_.store.has_room()) return;
  ask();
}

void incoming_copy::ask() {
  phase_ = phase::asking;
  if (slice_.empty()) {
    source_ = raft_.leader();
    term_ = raft_.term();
  }
  // A leader forgets the request if it takes this replica out for a moment.
  ask_at_ = node_.nodes.awake_time() + std::chrono::seconds{10};
  serial_ = next_random(node_.seed);
  node_.nodes.send(source_, {group_, serial_,
                             copy_request{term_, raft_.snapshot().index, so_far_.reached.index,
                                          so_far_.received, so_far_.name, slice_.size()}});
}

void incoming_copy::ask_again(std::chrono::milliseconds pause) {
  slice_ = {};
  ask_at_ = node_.nodes.awake_time() + pause;
  phase_ = phase::ready;
}

void incoming_copy::on_lost(store_id other) {
  if (phase_ == phase::asking && other == source_) ask_again({});
}

void incoming_copy::on_piece(store_id from, std::uint64_t serial, copy_piece piece) {
  if (phase_ != phase::asking || from != source_ || serial != serial_) return;
  ask_at_ = {};
  if (piece.how == copy_piece::outcome::begin_anew) return enter(phase::stale);
  if (piece.how != copy_piece::outcome::given) return ask_again(group_tick);
  add_piece(slice_, std::exchange(piece.data, {}), piece.rest);
  if (piece.rest != 0) return ask();
  if (piece.base.term == 0 || piece.base.index < raft_.snapshot().index) return ask_again(group_tick);
  node_.store.write_slice(
      group_, std::exchange(slice_, {}), [this, last = std::move(piece)](bool is_written) {
        if (is_written) return on_written(last);
        if (!std::exchange(has_complained_, true))
          node_.say(severity::warning, group_, "cannot store the snapshot, retrying: is the disk full?");
        ask_again(std::chrono::seconds{1});
      });
  phase_ = phase::storing;
}

void incoming_copy::on_written(const copy_piece& piece) {
  phase_ = phase::stale;  // holds only if an exception interrupts this
  auto& reached = so_far_.reached;
  if (so_far_.received == 0) {
    reached = piece.base;
    so_far_.received = reached.index;
  }
  for (const auto& entry : piece.entries) {
    auto change = so_far_.joiner.add(entry);
    ++so_far_.received;
    if (entry->rest != 0) continue;
    reached.index = so_far_.received;
    reached.term = entry->term;
    if (!entry->replicas.empty()) reached.replicas = entry->replicas;
    node_.store.carry_out(group_, reached.index, std::move(change));
  }
  so_far_.name = piece.next;
  if (!piece.next.empty()) return enter(phase::ready);
  node_.store.when_readable(group_, [this] {
    node_.store.end_copy(group_, so_far_.reached.index, [this] { enter(phase::whole); });
  });
  phase_ = phase::storing;
}

}  // namespace posthorn::cluster
