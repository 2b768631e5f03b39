// The leader side of the copy that one replica fetches. Each slice also carries the entries that the
// store has applied in the meantime, so the leader retains few entries for a copy, however long it takes.
//
// Several pieces may be in flight, but a slice is read only after the piece before it was sent. So it is never
// older than an entry that the replica applies before it.
//
// Ownership   the leader's. A slice whose read completes after this object is destroyed is dropped.
// Threads     the cluster's.
#pragma once

#include "cluster/consensus/consensus.hpp"
#include "cluster/groups/group_context.hpp"

namespace posthorn::cluster {

class copy_source : public std::enable_shared_from_this<copy_source> {
public:
  copy_source(group_context& node, group_id group, consensus& raft, store_id to)
      : node_{node}, group_{group}, raft_{raft}, to_{to} {}

  void on_request(std::uint64_t serial, copy_request asked);
  // Sends as many pieces as the request's window and the link allow.
  void work();
  // Returns the log index from which the replica will need entries.
  [[nodiscard]] std::uint64_t needed_from() const noexcept { return asked_.carried; }
  // Returns the bytes of all slices that were sent.
  [[nodiscard]] std::uint64_t sent_size() const noexcept { return sent_size_; }

private:
  enum class phase : std::uint8_t { idle, between_slices, reading, sending };

  void read_slice();
  void send_piece();
  void end_with(copy_piece::outcome how);
  void send(copy_piece piece);

  group_context& node_;
  group_id group_;
  consensus& raft_;
  store_id to_;

  phase phase_ = phase::idle;
  std::uint64_t serial_ = 0, sent_count_ = 0, sent_size_ = 0;
  copy_request asked_;        // its `received` and `name` advance with each slice
  std::uint64_t offset_ = 0;  // of the next piece within its slice
  std::shared_ptr<const std::string> kept_;
  group_snapshot base_;
  replica_store::slice slice_;
};

}  // namespace posthorn::cluster
