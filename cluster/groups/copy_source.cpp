#include "cluster/groups/copy_source.hpp"

namespace posthorn::cluster {

void copy_source::on_request(std::uint64_t serial, copy_request asked) {
  const bool is_new = std::exchange(serial_, serial) != serial;
  if (asked.taken != 0) {
    if (is_new || asked.taken > sent_count_) return end_with(copy_piece::outcome::ask_later);
    asked_.carried = std::max(asked_.carried, asked.carried);
    asked_.window = asked.window;
    asked_.taken = asked.taken;
    return work();
  }
  kept_ = std::make_shared<const std::string>(std::exchange(asked.kept, {}));
  asked_ = std::move(asked);
  sent_count_ = 0;
  offset_ = 0;
  read_slice();
}

void copy_source::work() {
  const auto may_send = [this] {
    const auto in_flight = sent_count_ - asked_.taken;
    return in_flight < asked_.window && (in_flight == 0 || node_.nodes.has_room_for_copies(to_));
  };
  while (phase_ == phase::sending && may_send()) send_piece();
  if (phase_ == phase::between_slices && may_send()) read_slice();
}

void copy_source::read_slice() {
  slice_ = {};
  // A new leader may need this very replica to commit anything, and so to learn what was committed before.
  const auto index_min = std::max({asked_.index_min, asked_.received, std::uint64_t{1}});
  raft_.learn_commit(index_min);
  base_ = raft_.snapshot();
  if (asked_.received == 0) asked_.carried = asked_.received = base_.index;
  if (base_.index < index_min) return end_with(copy_piece::outcome::ask_later);
  phase_ = phase::reading;
  node_.store.read_slice(group_, asked_.name, kept_,
                         [weak = weak_from_this(), serial = serial_](replica_store::slice read) {
                           const auto self = weak.lock();
                           if (!self || self->serial_ != serial || self->phase_ != phase::reading) return;
                           self->slice_ = std::move(read);
                           self->send_piece();
                           self->node_.wake(self->group_);
                         });
}

void copy_source::send_piece() {
  if (asked_.received + 1 < raft_.first_index()) return end_with(copy_piece::outcome::begin_anew);
  const auto size_max = node_.settings.in_flight_size_max / 2;
  copy_piece piece{.data = slice_.data.substr(offset_, size_max)};
  offset_ += piece.data.size();
  sent_size_ += piece.data.size();
  piece.rest = slice_.data.size() - offset_;
  piece.number = ++sent_count_;
  phase_ = phase::sending;
  if (piece.rest == 0) {
    piece.base = base_;
    piece.next = std::exchange(slice_, {}).next;
    // Only stored entries go, or a later slice would undo them.
    for (auto index = asked_.received;
         index < raft_.snapshot().index && raft_.size_between(asked_.received, index) < size_max;)
      piece.entries.push_back(raft_.entry(++index));
    asked_.received += piece.entries.size();
    asked_.name = piece.next;
    offset_ = 0;
    phase_ = piece.next.empty() ? phase::idle : phase::between_slices;
  }
  send(std::move(piece));
}

void copy_source::end_with(copy_piece::outcome how) {
  phase_ = phase::idle;
  slice_ = {};
  send({how});
}

void copy_source::send(copy_piece piece) { node_.nodes.send(to_, {group_, serial_, std::move(piece)}); }

}  // namespace posthorn::cluster
