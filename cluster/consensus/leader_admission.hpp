// Decides, on the leader of the metadata group, which requests become log entries: node starts, new members,
// promotion to voter of members that have caught up, removals and batches. Every node has an instance, so
// that a new leader knows at once which nodes are waiting.
#pragma once

#include "cluster/consensus/consensus.hpp"
#include "cluster/consensus/member_table.hpp"

#include <map>

namespace posthorn::cluster {

class leader_admission {
public:
  using time = std::chrono::milliseconds;
  // `table` reflects everything that the group has committed.
  struct view {
    consensus& group;
    const member_table& table;
    const std::map<store_id, node_identity>& peers;
    time now;
    std::optional<std::uint32_t> master_key{};  // a new member needs the master key with this id
  };
  struct refusal {
    store_id to{};
    std::string why;
  };

  explicit leader_admission(time down_after) : down_after_(down_after) {}

  void on_start(member_start start, time now);
  void on_down(store_id store) { starts_.erase(store); }
  void on_batch(const proposal_batch& batch, const view& at);
  // Returns the reason if the member cannot be removed. Otherwise the requester repeats its request until the
  // member is gone.
  [[nodiscard]] std::optional<std::string> on_remove(node_number who, const view& at);
  // Does whatever is possible now for the nodes that wait to start, to join or to become voters.
  [[nodiscard]] std::vector<refusal> work(const view& at);

private:
  struct request {
    member_start start;
    time since{0};
    std::uint64_t submitted_in = 0;  // the term in which it was appended to the log
  };

  [[nodiscard]] bool is_open(const view& at);
  [[nodiscard]] std::optional<std::string> admit(const request& asked, const view& at) const;

  time down_after_;
  std::map<store_id, request> starts_;
  // The following fields are valid for one term as leader.
  std::uint64_t term_ = 0;
  time leads_since_{0};
  std::map<store_id, std::pair<std::uint64_t, std::uint64_t>> batches_;  // run and number of the last batch
};

}  // namespace posthorn::cluster
