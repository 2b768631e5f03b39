// Gives each message of a durable actor its idempotency key (ADR 39).
//
// A mailbox and a sequence name a message only until the store loses its latest part, as in a crash or a restore.
// So each start of a node, and each leader of a Raft group, begins an *epoch* with a random salt. Its messages get
// higher sequences than all that wait. The journal stores the epoch before these messages, so turns write nothing
// for their keys. Messages from before the first epoch keep the keys of version 0.3.
//
// A call of an activity instead carries an id from its caller, which survives a move to another mailbox.
// Any other message gets its key as a header when it is dead-lettered or parked. That header counts only for the same
// actor and the same body, so an edited or redirected message is another one. Clients can set any header, so it also
// counts only on a dead letter that this actor has given up.
//
// Threads   any: the epochs do not change after `begin_key_epoch`.
#pragma once

#include "mailbox/queue/delivery.hpp"

#include <cstdint>
#include <memory>
#include <string>
#include <string_view>
#include <vector>

namespace posthorn {

class journal;
struct node_context;

struct key_epochs {
  struct epoch {
    sequence after{};  // its messages have higher sequences
    std::string salt{};
  };

  std::vector<epoch> all{};  // in order
  // When this node took over waiting messages from another leader, by the wall clock; 0 if it did not.
  std::int64_t taken_over_at = 0;
  // When this standalone node started with waiting messages, by the wall clock; 0 if it did not.
  std::int64_t restarted_at = 0;
  std::int64_t stop_by = 0;  // for the attempts of earlier epochs: see stop_times.hpp

  // New messages must get higher sequences than this.
  [[nodiscard]] sequence used() const noexcept { return all.empty() ? sequence{} : all.back().after; }
  [[nodiscard]] std::string key_of(const std::string& path, mailbox_id mailbox,
                                   const delivery& message) const;
};

// Each message passes one of these before it becomes a dead letter of the actor with this path. The first sets
// `requests::turn_key_header`, and the second removes that header unless the actor has set it.
[[nodiscard]] envelope_ptr with_turn_key(const envelope_ptr& message, std::string_view key,
                                         std::string_view path);
[[nodiscard]] envelope_ptr without_foreign_turn_key(const envelope_ptr& message, std::string_view path);

// Call one of these before the first actor wakes in the journal. `waiting` covers the sequences of all stored
// messages of actors.
[[nodiscard]] std::shared_ptr<const key_epochs> begin_key_epoch(node_context& node, sequence_range waiting);
[[nodiscard]] std::shared_ptr<const key_epochs> begin_key_epoch(node_context& node, journal& lead);

// Like `random_id`, with one system call for many ids. Only turns may call it, because a fork would copy the unused ids.
[[nodiscard]] std::uint64_t random_id_in_turn(node_context& node);
// On a test node, these two follow from the seed.
[[nodiscard]] std::uint64_t random_id(node_context& node);
[[nodiscard]] std::string random_key(node_context& node);

}  // namespace posthorn
