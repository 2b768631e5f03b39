// A cluster that was made of one node remembers which messages of the former cluster it has had, so that those of the other nodes
// are brought in once. The note is a global parameter. Without it, more is doubled, and nothing is lost.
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
  // `cluster` is the former one's id, as GET /api/cluster has shown it.
  recovery_note(std::string cluster, const boost::json::value& content);
  // It is empty if the node has none.
  [[nodiscard]] static result<recovery_note> fetch(const node_access& from, const std::string& cluster);
  [[nodiscard]] result<void> put(const node_access& to) const;

  // The cluster has had what was left of the group's entries up to this index.
  [[nodiscard]] std::uint64_t index_of(group_id group) const;
  [[nodiscard]] sequence_set taken_of(const std::string& mailbox) const;
  void add(const std::string& mailbox, const sequence_set& taken);

private:
  std::string cluster_;
  boost::json::object groups_, queues_;
};

}  // namespace posthorn
