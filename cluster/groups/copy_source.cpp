#include "cluster/groups/copy_source.hpp"

namespace posthorn::cluster {

void copy_source::on_request(std::uint64_t serial, copy_request asked) {
  serial_ = serial;
  if (asked.offset != 0) {
    if (asked.name != asked_.name || asked.offset >= slice_.data.size())
      return send({copy_piece::outcome::ask_later});
    asked_.offset = asked.offset;
    return send_piece();
  }
  asked_ = std::move(asked);
  slice_ = {};
  // A new leader may need this very replica to commit anything, and so to learn what was committed before.
  const auto index_min = std::max({asked_.index_min, asked_.received, std::uint64_t{1}});
  raft_.learn_commit(index_min);
  base_ = raft_.snapshot();
  if (asked_.received == 0) asked_.carried = asked_.received = base_.index;
  if (base_.index < index_min) return send({copy_piece::outcome::ask_later});
  node_.store.read_slice(group_, asked_.name, [weak = weak_from_this(), serial](replica_store::slice read) {
    const auto self = weak.lock();
    if (!self || self->serial_ != serial) return;
    self->slice_ = std::move(read);
    self->send_piece();
  });
}

void copy_source::send_piece() {
  if (asked_.received + 1 < raft_.first_index()) return send({copy_piece::outcome::begin_anew});
  const auto size_max = node_.settings.in_flight_size_max / 2;
  copy_piece piece{.data = slice_.data.substr(asked_.offset, size_max)};
  piece.rest = slice_.data.size() - asked_.offset - piece.data.size();
  if (piece.rest == 0) {
    piece.base = base_;
    piece.next = std::exchange(slice_, {}).next;
    // Only stored entries go, or a later slice would undo them.
    for (auto index = asked_.received;
         index < raft_.snapshot().index && raft_.size_between(asked_.received, index) < size_max;)
      piece.entries.push_back(raft_.entry(++index));
  }
  send(std::move(piece));
}

void copy_source::send(copy_piece piece) { node_.nodes.send(to_, {group_, serial_, std::move(piece)}); }

}  // namespace posthorn::cluster
