// The leader of the schema's group decides here which requests become entries: starts, new members, votes for those that have
// caught up, removals and batches. Every node has a desk, so that a new leader knows at once who waits.
#pragma once

#include "cluster/consensus/consensus.hpp"
#include "cluster/consensus/member_table.hpp"

#include <map>

namespace posthorn::cluster {

class leader_admission {
public:
  using time = std::chrono::milliseconds;
  // The table has all that the group has committed.
  struct view {
    consensus& group;
    const member_table& table;
    const std::map<store_id, node_identity>& peers;
    time now;
    std::uint16_t protocol_min = 0;  // a new member needs at least this protocol
  };
  struct refusal {
    store_id to{};
    std::string why;
  };

  explicit leader_admission(time down_after) : down_after_(down_after) {}

  void on_start(member_start start, time now);
  void on_down(store_id store) { starts_.erase(store); }
  void on_batch(const proposal_batch& batch, const view& at);
  // It returns why the member cannot go. Otherwise the asker repeats its request until it is gone.
  [[nodiscard]] std::optional<std::string> on_remove(node_number who, const view& at);
  // Does what can be done now for those that wait to start, to join or to vote.
  [[nodiscard]] std::vector<refusal> work(const view& at);

private:
  struct request {
    member_start start;
    time since{0};
    std::uint64_t submitted_in = 0;  // the log has it in this term
  };

  [[nodiscard]] bool is_open(const view& at);
  [[nodiscard]] std::optional<std::string> admit(const request& asked, const view& at) const;

  time down_after_;
  std::map<store_id, request> starts_;
  // These hold for one term as the leader.
  std::uint64_t term_ = 0;
  time leads_since_{0};
  std::map<store_id, std::pair<std::uint64_t, std::uint64_t>> batches_;  // the run and number of the last one
};

}  // namespace posthorn::cluster
