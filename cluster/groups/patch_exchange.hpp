// Exchanges bytes of segments between the replicas of a group that has no intact leader to copy from
// (persist/replicas/segment_patch.hpp).
//
// Threads   the cluster's.
#pragma once

#include "cluster/groups/group_context.hpp"

#include <chrono>
#include <memory>
#include <optional>
#include <set>

namespace posthorn::cluster {

class patch_exchange : public std::enable_shared_from_this<patch_exchange> {
public:
  patch_exchange(group_context& node, group_id group) : node_{node}, group_{group} {}

  // `replicas` is empty unless the node has the group's content.
  void on_tick(const replica_set& replicas, store_id leader);
  void on_request(store_id from, std::uint64_t serial, const patch_request& wanted);
  void on_response(std::uint64_t serial, patch_response response);

private:
  using time = std::chrono::milliseconds;

  void step(std::string received);
  void on_step(const patch_progress& progress);

  group_context& node_;
  group_id group_;
  std::vector<store_id> sources_;
  std::set<store_id> served_;     // The store is reading for these.
  replica_store::patcher patch_;  // null unless a repair runs
  bool is_stepping_ = false;
  std::optional<std::uint64_t> serial_;  // of the open request
  std::optional<time> due_at_;           // of the next step, by `awake_time`; nullopt if no repair is needed
};

}  // namespace posthorn::cluster
