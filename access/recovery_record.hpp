// A queue that was recovered from one replica, as recorded for its old and its new Raft group (ADR 22).
//
// Threads   plain values.
#pragma once

#include "mailbox/message/ids.hpp"
#include "mailbox/queue/sequence_set.hpp"

#include <boost/json/value.hpp>

#include <cstdint>
#include <set>
#include <string>

namespace posthorn {

// The old group keeps the queue's former mailbox, which is in no topology, until every member has inspected
// its replica of it.
struct open_recovery {
  std::string vhost{}, name{};
  std::set<node_number> awaited{};  // these have not reported yet
  group_id filling{};               // the new group that is being filled from the mailbox; 0 if none
  // Messages that another queue has taken over: the committed ones with these sequences, and all that
  // remains of the log entries up to this index.
  sequence_set taken{};
  std::uint64_t taken_index = 0;

  [[nodiscard]] boost::json::value as_json() const;
  // Throws Boost.JSON's exceptions.
  [[nodiscard]] static open_recovery of_json(const boost::json::value& from);
};

// Returns the name of the queue that keeps the messages that a recovered queue lacks. `number` counts from 1,
// to avoid names that are in use.
[[nodiscard]] std::string keeping_name(const std::string& queue, unsigned number);

// A mailbox of a new group, which starts with the messages in the founder's replica of a former mailbox.
struct filled_mailbox {
  mailbox_id id{};
  // A successor takes over the former mailbox's name and bindings. Any other mailbox keeps the messages that
  // the successor lacked.
  bool is_successor = false;
};

}  // namespace posthorn
