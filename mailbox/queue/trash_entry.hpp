// A trash entry lists the messages that one operator action removed from a queue. They stay in the store,
// under their mailbox and sequences, until the action is undone or the entry is erased
// (docs/internals/adr/0012-the-bin.md).
//
// Threads   plain values.
#pragma once

#include "mailbox/message/ids.hpp"
#include "mailbox/queue/sequence_set.hpp"

#include <cstdint>
#include <map>
#include <string>
#include <vector>

namespace posthorn {

using trash_id = strong_id<struct bin_tag>;

// These values are stored on disk.
enum class trash_reason : std::uint8_t { emptied = 0, moved = 1, deleted = 2 };

// The definitions needed to declare and bind a deleted queue again.
struct deleted_queue {
  struct binding {
    std::string exchange, routing_key, arguments;
  };
  bool durable = true, auto_delete = false;
  std::string arguments;  // a field table, without its length
  std::vector<binding> bindings;
};

struct trash_entry {
  trash_id id{};
  mailbox_id mailbox{};
  std::string vhost, queue, user;
  trash_reason why = trash_reason::emptied;
  std::int64_t since = 0;             // by the node's clock, in milliseconds
  sequence_set sequences;             // may name messages that are gone
  std::uint64_t count = 0, size = 0;  // messages, and bytes of their bodies; recounted at startup
  // The queues to which a move sent copies. In each, the copies have this sequence or a later one.
  std::map<std::string, sequence> targets;
  deleted_queue definition;
  std::uint32_t vhost_identity = 0;  // the low bits of `vhost_entry::identity`

  // A move is added to the trash in parts, each in its own transaction.
  void add(const trash_entry& part) {
    sequences.add(part.sequences);
    count += part.count;
    size += part.size;
    targets.insert(part.targets.begin(), part.targets.end());
  }
};

}  // namespace posthorn
