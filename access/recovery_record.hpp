// A queue that was recovered from one replica, as the records of its old and its new journal group have it (ADR 22).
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

// The old group keeps the queue's former mailbox, which no topology has, until every member has looked at its replica of it.
struct open_recovery {
  std::string vhost{}, name{};
  std::set<node_number> awaited{};  // these have not reported yet
  group_id filling{};               // this new group is being filled from the mailbox; 0: none is
  // Another queue has, or has had, the committed messages of these sequences, and all that is left of the entries up to this index.
  sequence_set taken{};
  std::uint64_t taken_index = 0;

  [[nodiscard]] boost::json::value as_json() const;
  // It throws as Boost.JSON does.
  [[nodiscard]] static open_recovery of_json(const boost::json::value& from);
};

// The queue that keeps what a recovered one lacks is called so. The number counts from 1, for names that are in use.
[[nodiscard]] std::string keeping_name(const std::string& queue, unsigned number);

// A mailbox of a new group begins with the messages that its founder has of a former mailbox.
struct filled_mailbox {
  mailbox_id id{};
  // A successor has the former one's name and bindings. Any other keeps what that successor lacked.
  bool is_successor = false;
};

}  // namespace posthorn
