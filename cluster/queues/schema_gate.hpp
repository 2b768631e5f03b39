// Traffic carries the metadata log index that its sender knew, and waits here until this node has reached
// that index. The traffic from one node keeps its order.
//
// Threads   the cluster's.
#pragma once

#include "cluster/links/links.hpp"
#include "cluster/queues/traffic.hpp"

#include <deque>
#include <functional>
#include <map>

namespace posthorn::cluster {

class shared_schema;

class schema_gate {
public:
  using taker = std::function<void(node_number from, traffic& come)>;

  schema_gate(links& network, shared_schema& schema, taker take);
  schema_gate(const schema_gate&) = delete;
  schema_gate& operator=(const schema_gate&) = delete;

  // Sets the index in traffic that is about to be sent, if its meaning depends on the schema.
  void name_index(traffic& out) const;
  void on_frame(node_number from, const frame& come);
  // Lets through everything that the node has sent: its acknowledgements and confirms are still valid.
  void on_down(node_number node);
  [[nodiscard]] bool holds_back(node_number node) const {
    const auto found = early_.find(node);
    return found != early_.end() && !found->second.empty();
  }

private:
  void take_early();
  [[nodiscard]] bool waits(const traffic& come);

  links& network_;
  shared_schema& schema_;
  const taker take_;
  std::map<node_number, std::deque<traffic>> early_;  // the first of each node waits for the schema
  std::uint64_t awaited_index_ = 0;                   // a timer is set for it
  // Waiting for it timed out: no frame waits until the node reaches it.
  std::uint64_t overdue_index_ = 0;
};

}  // namespace posthorn::cluster
