// The only wrapper around the raft library: it owns the library's memory, and guards against its bugs. The
// guards are numbered as in docs/internals/adr/0013-consensus.md. The library knows the terms of entries, but
// not their content.
#pragma once

#include "cluster/consensus/group_log.hpp"

#include <chrono>
#include <memory>
#include <optional>
#include <set>
#include <vector>

struct raft;
struct raft_event;
struct raft_message;

namespace posthorn::cluster {

class raft_core {
public:
  // An `append` note has no entries yet, and its `size` is their count. A `piece` note has only its index.
  struct outcome {
    std::vector<raft_note> notes{};
    std::uint64_t first_new = 0;  // unless it is 0, the log has new entries from this index on
    bool has_failed = false;      // a leader contradicts what is committed
  };

  raft_core(store_id self, const group_state& from, std::chrono::milliseconds election_timeout,
            unsigned in_flight_max);

  void set_time(std::chrono::milliseconds now) noexcept { now_ = now; }
  void set_election_timeout(std::chrono::milliseconds timeout) noexcept;
  void set_replicas(const replica_set& replicas);
  void forget_leader() noexcept;

  // Accepts every kind of note except `piece` and `fetch`.
  outcome receive(const raft_note& note);
  outcome stand();
  outcome heartbeat();
  outcome append_one();
  outcome on_stored(std::uint64_t index);
  // The snapshot counts as stored at once, so the caller must send nothing until it really is stored.
  outcome install(store_id leader, std::uint64_t index, std::uint64_t index_term);
  outcome hand_over(store_id to);
  void cancel_hand_over() noexcept;
  void resign();
  void learn_commit(std::uint64_t index) noexcept;
  // The other replica gets entries from this index on, without a probe.
  void flow_from(store_id other, std::uint64_t next) noexcept;
  // The index may be the same as in the previous call.
  void compact(std::uint64_t index, unsigned trailing);

  [[nodiscard]] group_marks marks() const noexcept;
  [[nodiscard]] store_id leader() const noexcept;
  [[nodiscard]] bool leads() const noexcept;
  [[nodiscard]] bool is_candidate() const noexcept;
  [[nodiscard]] bool is_handing_over() const noexcept;
  [[nodiscard]] std::uint64_t stored_index() const noexcept;
  // These are valid only on a leader.
  [[nodiscard]] std::uint64_t match_of(store_id other) const noexcept;
  [[nodiscard]] bool is_probing(store_id other) const noexcept;
  [[nodiscard]] bool is_flowing(store_id other) const noexcept;
  [[nodiscard]] std::uint64_t next_of(store_id other) const noexcept;

private:
  struct closer {
    void operator()(::raft* state) const noexcept;
  };

  outcome step(::raft_event& event);
  outcome deliver(store_id from, ::raft_message& message);
  outcome on_append(const raft_note& note);
  outcome on_appended(const raft_note& note);
  outcome on_ask_vote(const raft_note& note);
  outcome on_vote(const raft_note& note);
  void resume_candidacy() noexcept;
  [[nodiscard]] std::optional<unsigned> progress_of(store_id other) const noexcept;

  std::unique_ptr<::raft, closer> raft_;
  std::chrono::milliseconds now_{0};
  // The votes for this candidate in its current term, including its own. Empty unless it has asked for them.
  std::set<std::uint64_t> votes_;
};

}  // namespace posthorn::cluster
