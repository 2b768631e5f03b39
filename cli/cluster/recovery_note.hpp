// A cluster that was rebuilt from one node records which messages of the former cluster it has already had,
// so that those of the other nodes are imported only once. The note is a global parameter. Without it there
// are more duplicates, but nothing is lost.
//
//   {"groups": {"GROUP": INDEX}, "queues": {"MAILBOX": [[FIRST, LAST], …]}}
#pragma once

#include "cli/http_client.hpp"
#include "mailbox/queue/sequence_set.hpp"

#include <boost/json/object.hpp>

#include <string>

namespace posthorn {

class recovery_note {
public:
  // `cluster` is the id of the former cluster, as GET /api/cluster showed it.
  recovery_note(std::string cluster, const boost::json::value& content);
  // Returns an empty note if the node has none.
  [[nodiscard]] static result<recovery_note> fetch(const node_access& from, const std::string& cluster);
  [[nodiscard]] result<void> put(const node_access& to) const;

  // Returns the log index of the group up to which the cluster has already received the remaining messages.
  [[nodiscard]] std::uint64_t index_of(group_id group) const;
  [[nodiscard]] sequence_set taken_of(const std::string& mailbox) const;
  void add(const std::string& mailbox, const sequence_set& taken);

private:
  std::string cluster_;
  boost::json::object groups_, queues_;
};

}  // namespace posthorn
