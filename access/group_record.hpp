// A Raft group of a cluster. It is a record of the access registry, so that every node has it in its own
// store.
//
// Threads   a plain value.
#pragma once

#include "access/recovery_record.hpp"
#include "access/shard_rule.hpp"
#include "base/result.hpp"
#include "mailbox/message/ids.hpp"

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn {

struct group_record {
  // These never change: cluster/groups/group_definition.hpp explains them.
  group_id id{};
  node_number home{};
  unsigned size = 0;
  std::vector<std::uint64_t> founders{};
  bool adopts = false;

  bool is_only_at_home = false;       // no other node can ever have voted in it
  std::vector<std::string> kinds{};   // a group has kinds of durable actors or queues, never both
  std::vector<std::string> chosen{};  // the nodes on which an operator wants the replicas

  // Both maps are keyed by the ids that the mailboxes of recovered queues had before the recovery.
  std::map<mailbox_id, open_recovery> recoveries{};  // former mailboxes of this group
  std::map<mailbox_id, filled_mailbox> fills{};      // former mailboxes of `filled_from`; immutable
  group_id filled_from{};

  // A shard holds only those actors of its kinds whose keys hash into its range.
  std::string service{};
  shard_range range{};
  std::map<std::string, shard_key> keys{};  // one for each kind

  // A group of actors that is split or recovered is replaced by successors (ADR 28).
  std::vector<group_id> ancestors{};      // the groups that it has replaced, the oldest first
  std::vector<std::uint64_t> learners{};  // standbys that have its content from the start, like the founders
  std::uint32_t pieces = 0;               // if not 0, it is to be split into this many
  std::optional<node_number> survivor{};  // if set, it has stopped, and is to be recovered from this replica
  std::vector<node_number> ready{};       // these nodes have its final content in their stores

  bool has_partitions = false;  // It holds the streams of Kafka topics, and no other queues.

  [[nodiscard]] bool is_being_replaced() const noexcept { return pieces != 0 || survivor; }
  [[nodiscard]] bool is_shard() const noexcept { return !service.empty(); }
  [[nodiscard]] std::string name() const;
  [[nodiscard]] std::string text() const;
  [[nodiscard]] static result<group_record> of_text(std::string_view text);
};

class access_registry;

// Follows a queue's mailbox through its recoveries to its current id. Returns `id` if it was never recovered.
[[nodiscard]] mailbox_id latest_mailbox(const access_registry& access, mailbox_id id);
// Returns true if the queue that had this mailbox now has another one. The queue still exists, so callers
// must not treat it as deleted.
[[nodiscard]] bool is_replaced(const access_registry& access, mailbox_id id);

}  // namespace posthorn
