// The actor that writes to the store, and the journal of a node that stands alone, behind which it works. It makes the changes
// of mailboxes, virtual hosts and users durable, many at a time (group commit).
//
// Owns      the right to write to the store. Nobody else begins a write transaction.
// Runs      on a thread of its own, because a commit waits for the disk.
// Started   by the root of the tree, before any vhost. A successor writes the batches that a killed one had not written:
//           writing a batch twice is as good as once.
// Receives  write_batch     from a mailbox -> journal_written when all of it is on disk; journal_unwritten with the part
//                                             that found no room there
//           write_topology  from a vhost   -> topology_written
//           write_access    from the access registry -> access_written
//           write_replicas  from the cluster: it is run at once
//           finish_committer from its supervisor: commits everything that came before, then ends
//           record_event    from the broker: an event of the tree, kept in the store with the next commit
// Stops     the process when the store cannot be trusted any more.
//
// Everything that came while the last commit ran is in the next one, as far as commit_share.hpp allows.
#pragma once

#include "actors/supervisor.hpp"
#include "broker/interfaces/journal.hpp"
#include "broker/node_context.hpp"

#include <vector>

namespace posthorn {

class local_journal final : public journal {
public:
  explicit local_journal(node_context& node) noexcept : node_{node} {}

  void write(write_batch batch) override;
  // Less while others write, too: then a batch is about a millisecond of a commit.
  [[nodiscard]] batch_limits batch_max() const noexcept override;
  // A message that a crash takes back was confirmed to nobody, and its consumers are gone with the node.
  [[nodiscard]] bool hands_out_unwritten() const noexcept override { return true; }
  [[nodiscard]] result<std::vector<loaded_message>> load(mailbox_id mailbox,
                                                         const load_request& request) const override;
  [[nodiscard]] result<recovered_mailbox> survey(mailbox_id mailbox, recovered_mailbox empty) const override;

private:
  node_context& node_;
};

[[nodiscard]] child_definition committer_child(node_context& node);

}  // namespace posthorn
