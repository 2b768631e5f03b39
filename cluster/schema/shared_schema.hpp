// The cluster metadata (the *schema*) on one node. Changes that the node's clients request are proposed to
// the metadata group's log, and committed changes are applied to the broker.
//
// Threads   the cluster's, unless a function says otherwise.
#pragma once

#include "cluster/consensus/schema_group.hpp"
#include "cluster/groups/group_definition.hpp"
#include "mailbox/routing/topology.hpp"

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

namespace posthorn {

class broker;
class key_ring;
class metadata_log;

namespace cluster {

struct recovery_change;
struct succession_change;

class shared_schema : public state_machine {
public:
  // Call `make` and `use` before the cluster thread starts.
  static std::unique_ptr<shared_schema> make(links& network, logger log, const cluster_settings& settings,
                                             const key_ring* keys = nullptr);
  // No change waits for a node for which `is_heard` returns false.
  virtual void use(schema_group& group, std::function<bool(node_number)> is_heard) = 0;

  // The broker's actors ask for changes here, from any thread and from their start on.
  [[nodiscard]] virtual metadata_log& for_actors() noexcept = 0;
  // Call it when the broker is running. `on_current` is called once, when the broker has the cluster's
  // schema.
  virtual void attach(broker& running, std::function<void()> on_current) = 0;
  // The node is about to stop: it gives up its lease, so that no declaration waits for it.
  virtual void release_lease() = 0;
  // Releases all actor handles. Call it after the cluster thread has stopped and before the broker stops; it
  // runs on the caller's thread.
  virtual void detach() = 0;

  // No client of this node has seen a change after this index.
  [[nodiscard]] virtual std::uint64_t known_index() const noexcept = 0;
  // The broker's snapshots show every change up to this index. Any thread.
  [[nodiscard]] virtual std::uint64_t followed_index() const noexcept = 0;
  // `told` is called whenever `followed_index` has grown.
  virtual void on_followed(std::function<void()> told) = 0;
  // `told` gets all journal groups that the broker has stored durably: within `attach`, and after each
  // change. A new group is reported before its queues exist, and an adopting group after them. There may be
  // several listeners; add them before `attach`.
  virtual void on_groups(std::function<void(std::vector<group_definition>)> told) = 0;
  // The groups that live only on this node are about to move, so their queues must not go when it is removed.
  virtual void let_groups_move(std::function<void(const result<void>&)> done) = 0;
  // `done` gets whether the step has changed anything, or `refused` if a member's version is too old for it.
  virtual void recover(recovery_change step, std::function<void(const result<bool>&)> done) = 0;
  // The same for a step of a split, or of a recovery of actors.
  virtual void succeed(succession_change step, std::function<void(const result<bool>&)> done) = 0;
  // Returns this node's queues that have one replica and would get more if they were new, by virtual host. Some
  // may have been deleted since.
  [[nodiscard]] virtual const std::map<std::string, std::vector<queue_ptr>>& convertible_queues() = 0;
  // Has new groups adopt some of them. `done` is called when the broker shows that. After an error, it may still happen.
  virtual void convert(std::vector<mailbox_id> queues, std::function<void(const result<void>&)> done) = 0;
  // These nodes become the owner of no new queue as long as another node can.
  virtual void avoid(std::vector<node_number> drained) = 0;
  // Places the replicas of each group on the named nodes. An empty list restores automatic placement.
  virtual void choose_replicas(std::map<group_id, std::vector<std::string>> chosen,
                               std::function<void(const result<void>&)> done) = 0;
  [[nodiscard]] virtual std::size_t queue_count(group_id group) const = 0;
  // Returns those of the ids that are certainly deleted; it scans every queue. The ids must belong to queues
  // or exchanges, never to actors.
  [[nodiscard]] virtual std::vector<mailbox_id> deleted_among(std::vector<mailbox_id> ids) const = 0;
  // Maps the former ids of queues and exchanges to their present ones.
  [[nodiscard]] virtual std::map<mailbox_id, mailbox_id> successors() const = 0;
  // Returns true if the other running nodes have applied the log up to this index, or are not worth waiting
  // for longer than `waited`.
  [[nodiscard]] virtual bool have_others_followed(std::uint64_t index, std::chrono::milliseconds waited) = 0;
};

}  // namespace cluster
}  // namespace posthorn
