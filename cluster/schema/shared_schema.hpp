// The schema of a cluster on one node: changes that its clients ask for go into the group's log, and the broker follows what
// comes out of it.
//
// Threads   the cluster's, unless a function says otherwise.
#pragma once

#include "cluster/consensus/schema_group.hpp"
#include "cluster/groups/group_definition.hpp"

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

namespace posthorn {

class broker;
class schema_log;

namespace cluster {

struct recovery_change;

class shared_schema : public state_machine {
public:
  // Both are called before the cluster's thread starts.
  static std::unique_ptr<shared_schema> make(links& network, logger log, const cluster_settings& settings);
  // No change waits for a node of which `is_heard` says false.
  virtual void use(schema_group& group, std::function<bool(node_number)> is_heard) = 0;

  // The broker's actors ask for changes here, from any thread and from their start on.
  [[nodiscard]] virtual schema_log& for_actors() noexcept = 0;
  // The broker runs. `on_current` is called once, when it has the cluster's schema.
  virtual void attach(broker& running, std::function<void()> on_current) = 0;
  // The node is about to stop: it gives up its lease, so that no declaration waits for it.
  virtual void release_lease() = 0;
  // The cluster's thread has stopped, and the broker is about to: every handle of an actor is let go. On the caller's thread.
  virtual void detach() = 0;

  // `protocol()` of the state machine is the member protocol that all members know for good, and may be called
  // from any thread. It is 0 until the log says 4 or more.

  // No client of this node has seen a change behind this index.
  [[nodiscard]] virtual std::uint64_t known_index() const noexcept = 0;
  // The broker's snapshots show every change up to this index. Any thread.
  [[nodiscard]] virtual std::uint64_t followed_index() const noexcept = 0;
  // `told` is called whenever that has grown.
  virtual void on_followed(std::function<void()> told) = 0;
  // `told` gets all journal groups that the broker has durably: within `attach`, and after each change. A new group comes before
  // its queues, and one that adopts comes after them. There may be several listeners, from before `attach`.
  virtual void on_groups(std::function<void(std::vector<group_definition>)> told) = 0;
  // The groups that live only on this node are about to move, so their queues must not go when it is removed.
  virtual void let_groups_move(std::function<void(const result<void>&)> done) = 0;
  // `done` hears whether the step has changed anything. `refused`: a member is too old for it.
  virtual void recover(recovery_change step, std::function<void(const result<bool>&)> done) = 0;
  // These nodes are home to no new queue while another can be.
  virtual void avoid(std::vector<node_number> drained) = 0;
  // The groups are to have their replicas on the nodes with these names; with none, wherever the cluster likes.
  virtual void choose_replicas(std::map<group_id, std::vector<std::string>> chosen,
                               std::function<void(const result<void>&)> done) = 0;
  [[nodiscard]] virtual std::size_t queue_count(group_id group) const = 0;
  // The ids belong to queues or exchanges, never to actors. Gives those that are certainly deleted; it looks at every queue.
  [[nodiscard]] virtual std::vector<mailbox_id> deleted_among(std::vector<mailbox_id> ids) const = 0;
  // Maps the former ids of queues and exchanges to their present ones.
  [[nodiscard]] virtual std::map<mailbox_id, mailbox_id> successors() const = 0;
  // Says whether the other running nodes have followed up to this index, or are not worth more than has been `waited`.
  [[nodiscard]] virtual bool have_others_followed(std::uint64_t index, std::chrono::milliseconds waited) = 0;
};

}  // namespace cluster
}  // namespace posthorn
