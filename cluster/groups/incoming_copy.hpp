// Erases the content that a replica has abandoned, and fetches a copy if a leader wants the replica to have one.
// Such a replica keeps its streams and segments, also when the copy restarts, and receives only what they lack.
//
//   stale --the log has the mark; erased--> ready --ask--> asking --the request ends--> ready
//                                                          asking --the last slice is written--> whole
//
// Ownership   the replica's, which keeps it until the copy is complete.
// Threads     the cluster's.
#pragma once

#include "cluster/consensus/consensus.hpp"
#include "cluster/groups/change_joiner.hpp"
#include "cluster/groups/group_context.hpp"

#include <deque>

namespace posthorn::cluster {

class incoming_copy {
public:
  incoming_copy(group_context& node, group_id group, const consensus& raft)
      : node_{node}, group_{group}, raft_{raft} {}

  void work(bool is_wanted);
  void on_piece(store_id from, std::uint64_t serial, copy_piece piece);
  void on_lost(store_id other);
  // Restarts the copy, unless a store operation is in progress.
  void restart() noexcept {
    end_request();
    if (phase_ != phase::storing) phase_ = phase::stale;
  }

  [[nodiscard]] bool is_whole() const noexcept { return phase_ == phase::whole; }
  // The snapshot to which the store corresponds once the copy is complete.
  [[nodiscard]] const group_snapshot& reached() const noexcept { return so_far_.reached; }
  [[nodiscard]] store_id source() const noexcept { return source_; }

private:
  enum class phase : std::uint8_t { stale, storing, ready, asking, whole };
  struct progress {
    group_snapshot reached{};
    std::uint64_t received = 0;
    change_joiner joiner{};
    std::string name{};
  };

  void clear_store(bool is_wanted);
  [[nodiscard]] copy_request next_request() const;
  void ask();
  void ask_for_more();
  void end_request() noexcept;
  void take(copy_piece piece);
  void on_not_written(bool had_data);
  void ask_again(std::chrono::milliseconds pause);
  void on_written(const copy_piece& piece);
  void enter(phase next);

  group_context& node_;
  group_id group_;
  const consensus& raft_;

  phase phase_ = phase::stale;
  progress so_far_;
  std::string kept_;      // from `replica_store::begin_copy`
  bool may_keep_ = true;  // false if the next attempt must begin with an empty replica
  std::string slice_;
  std::deque<copy_piece> waiting_;
  store_id source_{};
  std::optional<std::uint64_t> serial_;  // of the open request
  std::uint64_t term_ = 0, taken_count_ = 0;
  std::chrono::milliseconds ask_at_{0};
  bool has_complained_ = false;
};

}  // namespace posthorn::cluster
