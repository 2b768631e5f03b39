// Handles requests for a virtual host's topology in a cluster. Requests that change nothing are answered from
// the snapshot, so that a node without a majority keeps serving them. The others are proposed to the cluster
// metadata (broker/interfaces/metadata_log.hpp).
//
// Threads   none: it belongs to the virtual host's actor.
#pragma once

#include "broker/interfaces/metadata_log.hpp"
#include "broker/node_context.hpp"

#include <cstddef>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <variant>
#include <vector>

namespace posthorn {

class topology_proposer {
public:
  topology_proposer(node_context& node, vhost_port& port) : node_{node}, port_{port} {}

  void on(topology_request asked);
  void on(queue_removal asked);
  // `has_queues`: the snapshot shows exclusive queues of the connection.
  void on(release_owner asked, bool has_queues);
  void on(import_topology asked);
  void on(const proposal_answered& answered);

  // A handler has thrown. Returns the request that it was answering, which is to be handled anew, if there is one.
  [[nodiscard]] std::optional<vhost_message> take_interrupted();

  // For a queue that is being removed, returns the trash entry with which this node requested the removal, or
  // null.
  [[nodiscard]] std::shared_ptr<const trash_entry> take_bin_entry(mailbox_id queue);

private:
  using outcomes = result<std::vector<command_outcome>>;

  struct running_import {
    import_topology what;
    std::size_t next = 0;                 // the commands before this index have been looked at
    std::vector<std::size_t> proposed{};  // the open proposal holds the commands of these indices
    std::vector<std::string> refused{};
  };
  // The release of these connections has failed, and is tried again.
  struct late_release {
    std::vector<connection_id> owners;
  };
  // The request changes nothing, but it may repeat a declaration that has not reached every node yet.
  struct repeated_request {
    topology_request what;
  };
  using open_proposal = std::variant<topology_request, queue_removal, release_owner, running_import,
                                     late_release, repeated_request>;

  void propose(topology_proposal what, open_proposal waiting);
  void finish(topology_request& asked, const outcomes& decided);
  void finish(queue_removal& asked, const outcomes& decided);
  void finish(release_owner& asked, const outcomes& decided);
  void finish(running_import& import, const outcomes& decided);
  void finish(late_release& late, const outcomes& decided);
  void finish(repeated_request& asked, const outcomes& decided);
  void go_on(running_import& import);
  void release_again();
  void answer(const topology_request& asked, const command_outcome& outcome);

  [[nodiscard]] queue_ptr actor_named(const std::string& name) const;
  // Adds what the cluster metadata cannot choose or know: a topic id, and whether a name is that of an actor.
  void complete(topology_command& command) const;
  // Says what the command would do to the snapshot.
  [[nodiscard]] command_outcome try_out(const topology_command& command) const;
  [[nodiscard]] bool is_about_a_leaving_queue(const topology_command& command) const;

  node_context& node_;
  vhost_port& port_;

  std::deque<open_proposal> open_;        // the oldest is answered first
  std::optional<open_proposal> in_hand_;  // a handler works on it
  // These three have an element for each open proposal of their kind.
  std::multiset<connection_actor> askers_;
  std::multiset<mailbox_id> leaving_;
  std::multiset<connection_id> releasing_;
  // An entry stays when its proposal fails, since the queue may be removed all the same.
  std::map<mailbox_id, std::shared_ptr<const trash_entry>> bin_entries_;
  std::vector<connection_id> unreleased_;  // they wait for the next `late_release`
  bool is_releasing_again_ = false;
};

}  // namespace posthorn
