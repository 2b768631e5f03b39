// The content of one transaction of the store: see store::commit.
#pragma once

#include "mailbox/message/envelope.hpp"
#include "mailbox/message/ids.hpp"
#include "mailbox/queue/mailbox_effects.hpp"
#include "mailbox/routing/topology.hpp"
#include "persist/tables/access_table.hpp"
#include "persist/tables/actor_records.hpp"
#include "persist/tables/tree_events.hpp"

#include <cstdint>
#include <span>
#include <string>

namespace posthorn {

// The changes of one mailbox. The batch stays its own: it is given back if it cannot be written.
struct mailbox_write {
  mailbox_id mailbox{};
  journal_batch* batch = nullptr;  // null: nothing but `with`
  // The turn of an actor. It is written in the same transaction as the batch, both whole or not at all.
  const atomic_writes* with = nullptr;
  // All parts of all of its messages are in the store already (see part_write).
  bool parts_are_there = false;
  // All of the batch is written but its new messages, for which there is no room.
  bool without_appends = false;
  // The result of `store::write_ahead`, if the appends of `with->logs` are synced in their files already.
  std::span<const std::uint64_t> log_checksums{};
  // The partition or coordinator was deleted, so its logs and records are left out.
  bool is_removed = false;
  // `store::relieve` writes it in one transaction with the write before it.
  bool joins_previous = false;
};

// The changes of one virtual host.
struct topology_write {
  std::string vhost;
  std::span<const topology_change> changes;
  // In order: mailboxes that are removed here, and whose messages stay until a later batch erases them.
  std::span<const mailbox_id> erased_later{};
};

// Some parts of a message that is larger than a commit should be, ahead of the message: see put_parts.
struct part_write {
  mailbox_id mailbox{};
  sequence at{};
  const envelope* message = nullptr;
  std::uint32_t first = 1, count = 0;
};

// The spans belong to the caller, who keeps them until the commit has returned.
struct commit_request {
  std::span<const mailbox_write> mailboxes{};
  std::span<const topology_write> topologies{};
  std::span<const tree_event> events{};
  std::span<const part_write> parts{};
  std::span<const access_record> access{};
};

}  // namespace posthorn
