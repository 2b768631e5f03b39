// The durable state of a node as it starts: the answer of store::recover.
#pragma once

#include "mailbox/message/ids.hpp"
#include "mailbox/queue/deduplication.hpp"
#include "mailbox/queue/mailbox.hpp"
#include "mailbox/routing/delayed.hpp"
#include "mailbox/routing/topology.hpp"
#include "persist/tables/access_table.hpp"

#include <algorithm>
#include <cstdint>
#include <map>
#include <string>
#include <vector>

namespace posthorn {

// How far a store is read at the start: records of messages. The total counts those that are to be erased, too.
struct recovery_progress {
  std::uint64_t read = 0, total = 0;
};

// The durable definitions of one virtual host.
struct recovered_vhost {
  std::vector<exchange_definition> exchanges;
  std::vector<queue_definition> queues;
  std::vector<binding_definition> bindings;
};

// The state of an exchange that delays messages or remembers them.
struct recovered_exchange {
  std::vector<delayed_id> waiting;          // messages; their sequences grow
  std::vector<seen_messages::change> seen;  // the oldest first
};

struct recovered_store {
  std::map<std::string, recovered_vhost> vhosts;
  // Durable queues, exchanges that have a state, and the actors that have messages.
  std::map<mailbox_id, recovered_mailbox> mailboxes;
  std::map<mailbox_id, recovered_exchange> stateful_exchanges;
  // The paths of the actors that have messages, up to `store_settings::actors_read_at_start_max`.
  std::map<mailbox_id, std::string> actors;
  // Of the actors from this mailbox on, the start has only read the keys of messages. It is 0 if there are none.
  mailbox_id first_unread_actor{};
  // The messages of all actors, on a standalone node, lie in this range. Its end is 0 if there are none.
  sequence_range actor_messages{sequence_end, {}};
  std::vector<trash_entry> bin;       // in the order of their mailboxes
  std::vector<access_record> access;  // users and virtual hosts, by name
  mailbox_id last_mailbox{};          // no new mailbox may have this id or a lower one
  std::uint64_t mailbox_count = 0;    // the highest count in an id that a node has counted itself
  binding_id last_binding{};
  std::uint64_t last_event = 0;  // the number of the last event of the tree of actors; 0: there is none
  std::uint64_t message_count = 0;
  bool is_restored = false;  // This is the first start of a backup.

  [[nodiscard]] bool may_be_unread_actor(mailbox_id id) const {
    return first_unread_actor != mailbox_id{} && first_unread_actor <= id && !mailboxes.contains(id);
  }
  // The store has something under this id.
  void count_in(mailbox_id id) noexcept {
    if (source_of(id) == id_source::outbox) return;
    last_mailbox = std::max(last_mailbox, id);
    if (source_of(id) == id_source::node && home_of(id).value <= node_number_max)
      mailbox_count = std::max(mailbox_count, id.value & mailbox_count_max);
  }
};

}  // namespace posthorn
