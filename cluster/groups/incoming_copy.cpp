#include "cluster/groups/incoming_copy.hpp"

#include "base/random.hpp"

namespace posthorn::cluster {
namespace {

// A standby is far from its leaders, so it keeps this many pieces in flight, for all its groups together.
constexpr std::size_t standby_copy_window = 16;
// A leader forgets the request if it takes this replica out for a moment.
constexpr std::chrono::seconds copy_piece_wait_max{10};

}  // namespace

void incoming_copy::enter(phase next) {
  phase_ = next;
  node_.wake(group_);
}

void incoming_copy::work(bool is_wanted) {
  if (node_.may_take_copy && !node_.may_take_copy(group_)) return;
  const auto leader = raft_.leader();
  const bool is_time = node_.nodes.awake_time() >= ask_at_;
  if (phase_ == phase::asking && (is_time || !is_wanted || leader != source_ || raft_.term() != term_))
    ask_again({});
  while (phase_ == phase::asking && !waiting_.empty() && node_.store.has_room()) {
    auto piece = std::move(waiting_.front());
    waiting_.pop_front();
    take(std::move(piece));
  }
  if (phase_ == phase::ready && so_far_.received != 0 &&
      (!is_wanted || (leader != source_ && leader != store_id{})))
    phase_ = phase::stale;
  if (phase_ == phase::ready && !kept_.empty()) {
    // The disk may be full of data that the leader has dropped.
    if (node_.store.is_full() && !node_.store.has_room()) may_keep_ = false;
    if (!is_wanted || !may_keep_) phase_ = phase::stale;
  }
  if (phase_ == phase::stale && raft_.is_all_written()) return clear_store(is_wanted);
  if (phase_ != phase::ready || !is_wanted || !node_.nodes.hears(leader)) return;
  if (node_.nodes.awake_time() < ask_at_ || !node_.store.has_room()) return;
  ask();
}

void incoming_copy::clear_store(bool is_wanted) {
  end_request();
  so_far_ = {};
  slice_ = kept_ = {};
  if (std::exchange(may_keep_, true) && is_wanted) {
    node_.store.begin_copy(group_, [this](std::string kept) {
      kept_ = std::move(kept);
      enter(phase::ready);
    });
  } else {
    node_.store.erase(group_, [this] { enter(phase::ready); });
  }
  phase_ = phase::storing;
}

copy_request incoming_copy::next_request() const {
  const auto window =
      node_.nodes.is_standby(node_.nodes.self())
          ? standby_copy_window / std::clamp<std::size_t>(node_.copying.size(), 1, standby_copy_window)
          : 1;
  return {.term = term_,
          .index_min = raft_.snapshot().index,
          .carried = so_far_.reached.index,
          .received = so_far_.received,
          .name = so_far_.name,
          .window = static_cast<std::uint32_t>(window),
          .taken = taken_count_,
          .kept = taken_count_ == 0 ? kept_ : std::string{}};
}

void incoming_copy::ask() {
  end_request();
  source_ = raft_.leader();
  term_ = raft_.term();
  serial_ = next_random(node_.seed);
  node_.copying.insert(group_);
  ask_for_more();
}

void incoming_copy::ask_for_more() {
  phase_ = phase::asking;
  ask_at_ = node_.nodes.awake_time() + copy_piece_wait_max + 4 * node_.nodes.pace().round();
  node_.nodes.send(source_, {group_, serial_.value(), next_request()});
}

void incoming_copy::end_request() noexcept {
  serial_.reset();
  taken_count_ = 0;
  waiting_.clear();
  node_.copying.erase(group_);
}

void incoming_copy::ask_again(std::chrono::milliseconds pause) {
  end_request();
  slice_ = {};
  ask_at_ = node_.nodes.awake_time() + pause;
  phase_ = phase::ready;
}

void incoming_copy::on_lost(store_id other) {
  if (other != source_) return;
  end_request();
  if (phase_ == phase::asking) ask_again({});
}

void incoming_copy::on_piece(store_id from, std::uint64_t serial, copy_piece piece) {
  if (from == source_ && serial == serial_ && waiting_.size() <= standby_copy_window)
    waiting_.push_back(std::move(piece));
}

void incoming_copy::take(copy_piece piece) {
  ask_at_ = {};
  if (piece.how == copy_piece::outcome::begin_anew) return enter(phase::stale);
  if (piece.how != copy_piece::outcome::given || piece.number != taken_count_ + 1)
    return ask_again(group_tick);
  taken_count_ = piece.number;
  add_piece(slice_, std::exchange(piece.data, {}), piece.rest);
  if (piece.rest != 0) return ask_for_more();
  if (piece.base.term == 0 || piece.base.index < raft_.snapshot().index) return ask_again(group_tick);
  if (piece.next.empty()) end_request();
  const bool has_data = !slice_.empty();
  node_.store.write_slice(group_, std::exchange(slice_, {}),
                          [this, has_data, last = std::move(piece)](bool is_written) {
                            if (is_written) return on_written(last);
                            on_not_written(has_data);
                          });
  phase_ = phase::storing;
}

// A leader that cannot read a slice sends it without data, which says nothing about this node's disk.
void incoming_copy::on_not_written(bool had_data) {
  if (!std::exchange(has_complained_, true)) {
    std::string why = "cannot store the snapshot, retrying";
    if (!had_data) {
      why = "node '" + node_.nodes.name_of(source_) +
            "' cannot read its replica for the snapshot, retrying: see its log";
    } else if (node_.store.is_full()) {
      why += ": the disk is full";
    }
    node_.say(severity::warning, group_, why);
  }
  if (had_data && !kept_.empty()) may_keep_ = false;
  ask_again(std::chrono::seconds{1});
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
    reached.lease_extension = entry->lease_extension;
    if (!entry->replicas.empty()) reached.replicas = entry->replicas;
    node_.store.carry_out(group_, reached.index, std::move(change));
  }
  so_far_.name = piece.next;
  if (serial_) {
    ask_for_more();
    return node_.wake(group_);
  }
  if (!piece.next.empty()) return enter(phase::ready);
  node_.store.when_readable(group_, [this] {
    node_.store.end_copy(group_, so_far_.reached.index, [this] { enter(phase::whole); });
  });
  phase_ = phase::storing;
}

}  // namespace posthorn::cluster
